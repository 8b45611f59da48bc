package devices

import (
	"fmt"
	"slices"
	"strings"

	"weir/model/mqtt"
	"weir/node"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/transport/mqttwire"
)

// SessionsRow is about what is stored for devices that are away:
//
//   - A session that stays away is sent more than the stream may hold. With max_queued, publishes go on, and no other session pays.
//     Without it, publishes are refused until the session returns after all, and gets each message that was acknowledged.
//   - The members of a shared subscription come and go, and one leaves for good. The others get all jobs.
//   - After the faults the stream is backed up, deleted and restored. A sleeper then gets its queue, and a newcomer the retained messages.
var SessionsRow = scenario.Row{
	Name: "sessions", PerMille: 100,
	Buggify:  buggifySites,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout, func(p *plan.Plan) bool { return p.MQTT != nil }},
	Draw: func(d *scenario.Draw) {
		d.Script = d.Spread(d.Rand.Between(15, 30))
		d.Values["max_queued"] = keyed.Pick[int64](d.Rand, 0, 1000) // more than is ever sent
	},
	Prepare: func(e *scenario.Env) {
		e.World.Configure(func(_ int, c *node.Config) { c.Engine.MQTT.MaxQueued = int(e.Values["max_queued"]) })
	},
	Start: startSessions,
}

const (
	sessionStreamBytes = 48 << 10
	// So many videos of this size are more than that.
	videos     = 24
	videoBytes = 3 << 10

	jobFilter = "$share/workers/jobs/#"
)

// household is the clients of SessionsRow.
type household struct {
	*Fleet
	env     *scenario.Env
	sender  *sender
	workers []*listener
	// deserter is a worker that acknowledges nothing.
	deserter, sleeper, forgotten *listener
	videos                       int
}

func startSessions(e *scenario.Env) scenario.Running {
	h := &household{env: e, Fleet: &Fleet{client: e.Connect(""), dial: dialer(e.World), plan: e.Plan, messages: map[string]*message{}}}
	if e.Values["max_queued"] == 0 {
		e.World.ExpectFullSessions()
	}
	e.Go(h.story)
	return scenario.Running{Done: h.Done}
}

func (h *household) story() {
	const config = `{"name":%q,"subjects":["$MQTT.weir.>"],"num_replicas":%d,"max_bytes":%d}`
	h.call("STREAM.CREATE."+mqtt.StreamName, fmt.Sprintf(config, mqtt.StreamName, h.plan.SafeReplicas(), sessionStreamBytes))
	h.subscribe()
	for r := range h.env.PacedSteps() {
		h.step(r)
	}

	h.await(h.client.Steady)
	h.fill()
	h.restoreSessions()

	h.sleeper.comeBack()
	newcomer := newListener(h.Fleet, "newcomer", "settings/#")
	h.expectAll("notes/", "mqtt-queue-lost", h.sleeper)
	h.expectAll("settings/", "mqtt-retained-lost", newcomer)
	h.retireAll()
	h.finished = true
}

func (h *household) subscribe() {
	h.workers = []*listener{newListener(h.Fleet, "worker-a", jobFilter), newListener(h.Fleet, "worker-b", jobFilter)}
	h.deserter = newListener(h.Fleet, "deserter", jobFilter)
	h.deserter.mute = true
	h.sleeper = newListener(h.Fleet, "sleeper", "notes/#")
	h.forgotten = newListener(h.Fleet, "forgotten", "videos/#")

	all := append([]*listener{h.deserter, h.sleeper, h.forgotten}, h.workers...)
	h.await(func() bool { return !slices.ContainsFunc(all, func(l *listener) bool { return !l.subscribed }) })
	h.sleeper.retire()
	h.forgotten.retire()
	h.sender = newSender(h.Fleet)

	// Until its connection has ended for the servers too, a session is not absent, and what it is sent is in flight.
	h.awaitAbsence(h.forgotten.id)
}

func (h *household) step(r *keyed.Rand) {
	h.sender.add("jobs/")
	h.sender.add(keyed.Pick(r, "jobs/", "notes/", "settings/"))
	h.addVideo()

	switch r.Below(8) {
	case 0, 1:
		keyed.Pick(r, h.workers...).retire()
	case 2, 3:
		keyed.Pick(r, h.workers...).comeBack()
	case 4:
		h.deserter.retire()
	}
}

func (h *household) addVideo() {
	if h.videos < videos {
		h.videos++
		h.sender.add("videos/")
	}
}

// fill publishes the remaining videos, and has one worker finish the jobs.
func (h *household) fill() {
	for range videos {
		h.addVideo()
	}
	h.deserter.retire()
	h.workers[0].comeBack()
	h.workers[1].retire()

	accepted := func() bool { return len(h.sender.waiting) == 0 }
	keeps := h.env.Values["max_queued"] == 0
	if keeps {
		// The faults are over, so only a full stream makes the sender repeat a message.
		repeats := h.sender.repeats
		h.awaitDeliveries(func() bool { return accepted() || h.sender.repeats >= repeats+2 })
		h.forgotten.comeBack()
	}

	h.awaitDeliveries(accepted)
	h.expect(accepted(), "mqtt-refused", "%d messages are not accepted, although the session with the videos may give way or has returned",
		len(h.sender.waiting))
	if keeps {
		h.expectAll("videos/", "mqtt-queue-lost", h.forgotten)
	}
	h.expectAll("jobs/", "mqtt-shared-lost", h.workers...)
}

// expectAll waits until each acknowledged message under a prefix has reached one of the listeners, and reports one that does not.
func (h *household) expectAll(prefix, class string, listeners ...*listener) {
	missing := func(m *message) bool {
		return m.due && strings.HasPrefix(m.topic, prefix) && !slices.ContainsFunc(listeners, func(l *listener) bool { return l.got[m.topic] })
	}

	h.awaitDeliveries(func() bool { return !slices.ContainsFunc(h.sent, missing) })
	if at := slices.IndexFunc(h.sent, missing); at >= 0 {
		h.expect(false, class, "%s was acknowledged, and has not arrived for %s", h.sent[at].topic, listeners[0].filter)
	}
}

// listener is a durable session with one filter at QoS 1.
type listener struct {
	*device
	filter           string
	subscribed, mute bool
	// got has the topics of its messages.
	got map[string]bool
}

func newListener(f *Fleet, id, filter string) *listener {
	l := &listener{filter: filter, got: map[string]bool{}}
	l.device = newDevice(f, id, l)
	l.durable = true
	l.connect()
	return l
}

func (l *listener) connecting(p *mqttwire.Packet) {
	p.Properties = p.Properties.AppendInt(mqttwire.ReceiveMaximum, 3) // so that messages wait, in version 5
}

func (l *listener) connected() {
	if !l.subscribed {
		l.send(&mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: l.nextID(), Filters: []mqttwire.Filter{{Topic: []byte(l.filter), QoS: 1}}})
	}
}

func (l *listener) received(p *mqttwire.Packet) {
	switch {
	case p.Type == mqttwire.SUBACK:
		l.subscribed = true
	case p.Type == mqttwire.PUBLISH && !l.mute:
		l.got[string(p.Topic)] = true
		l.send(&mqttwire.Packet{Type: mqttwire.PUBACK, ID: p.ID})
	}
}

// sender publishes one message at a time at QoS 1, each on a topic of its own, and repeats it until it is accepted.
type sender struct {
	*device
	waiting []*message
	// repeats counts its refusals and its connections.
	repeats int
}

func newSender(f *Fleet) *sender {
	s := &sender{}
	s.device = newDevice(f, "sender", s)
	s.durable = true // so that a refusal in version 3.1.1 is followed by a grace period
	s.connect()
	return s
}

func (s *sender) add(prefix string) {
	s.waiting = append(s.waiting, s.fleet.newMessage(prefix+digits(len(s.fleet.sent)), 1))
	if s.open && len(s.waiting) == 1 {
		s.transmit()
	}
}

func (s *sender) transmit() {
	if len(s.waiting) == 0 {
		return
	}

	m := s.waiting[0]
	p := m.packet(s.nextID())
	p.Retain = strings.HasPrefix(m.topic, "settings/")
	if strings.HasPrefix(m.topic, "videos/") {
		p.Payload = make([]byte, videoBytes)
	}
	s.send(p)
}

func (s *sender) connecting(*mqttwire.Packet) {}

func (s *sender) connected() {
	s.repeats++
	s.transmit()
}

func (s *sender) received(p *mqttwire.Packet) {
	if p.Reason.Failed() {
		s.repeats++
		s.later(pollEvery, s.transmit)
		return
	}

	s.waiting[0].due = true
	s.waiting = s.waiting[1:]
	s.transmit()
}
