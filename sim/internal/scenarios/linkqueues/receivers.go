package linkqueues

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
	"weir/transport/mqttwire"
)

//go:generate go tool stringer -type=receiverKind -output=enum_string.go

// receiver is a subscriber or a stream, as the rules see it.
type receiver struct {
	name  string
	place *place
	kind  receiverKind
	// filters are those of MQTT, without the wildcard #.
	filters []string
	// fills is set for a stream that is full until the end of each round.
	fills bool
	// arrivals are those of the present round, in order.
	arrivals []*message
	// returned is when a subscriber last got a connection.
	returned time.Duration
}

type receiverKind int

const (
	cleanSession receiverKind = iota
	lastingSession
	plainStream
	// sourcingStream has a source at the site whose messages it captures.
	sourcingStream
)

func (v *receiver) isStream() bool { return v.kind == plainStream || v.kind == sourcingStream }

func (v *receiver) selects(m *message) bool {
	return slices.ContainsFunc(v.filters, func(filter string) bool {
		return slices.EqualFunc(strings.Split(filter, "/"), strings.Split(m.topic, "/"), func(f, level string) bool { return f == "+" || f == level })
	})
}

// identify returns the message with a payload. It returns nil for a removal, and if nobody has sent such a message.
func (r *run) identify(v *receiver, payload []byte) *message {
	m := r.byPayload[strings.TrimSuffix(string(payload), r.padding)]
	if m == nil && len(payload) > 0 {
		r.Fail("mqtt-invented", "%s got %q, which nobody has sent", v.name, payload)
	}
	if m != nil && m.isDenied(v.place) {
		r.Fail("mqtt-denied", "%s got %s, which a rule of a link denies", v.name, m.payload)
	}
	return m
}

// subscriber acknowledges each delivery at once.
type subscriber struct {
	*device
	receiver
	qos        uint8
	subscribed bool
	// deliveries are those that it has seen. A session repeats a delivery with its packet id, so another id means another copy.
	deliveries map[delivery]bool
	// retained has the messages that its subscriptions have found, by topic.
	retained map[string]*message
}

type delivery struct {
	*message
	id uint16
}

func (r *run) newSubscriber(p *place, session sessionKind, filters ...string) *subscriber {
	s := r.newUnjudgedSubscriber(p, session, filters...)
	r.subscribers = append(r.subscribers, s)
	return s
}

func (r *run) newUnjudgedSubscriber(p *place, session sessionKind, filters ...string) *subscriber {
	s := &subscriber{qos: uint8(r.rand.Between(1, 2)), deliveries: map[delivery]bool{}, retained: map[string]*message{}}
	s.device = r.newDevice(p, fmt.Sprint("subscriber", len(r.devices)), session, s)
	s.receiver = receiver{place: p, kind: cleanSession, filters: filters}
	s.name = fmt.Sprintf("the clean session %s at the %s", s.id, p.Name)
	if session == lasting {
		s.kind, s.name = lastingSession, fmt.Sprintf("the lasting session %s at the %s", s.id, p.Name)
	}
	return s
}

func (s *subscriber) connecting(*mqttwire.Packet) {}

func (s *subscriber) disconnected() { s.subscribed = s.subscribed && s.session == lasting }

func (s *subscriber) received(p *mqttwire.Packet) {
	switch p.Type {
	case mqttwire.CONNACK:
		s.returned = s.run.Now()
		s.subscribe()
	case mqttwire.SUBACK:
		s.subscribed = true
	case mqttwire.PUBREL:
		s.send(&mqttwire.Packet{Type: mqttwire.PUBCOMP, ID: p.ID})
	case mqttwire.PUBLISH:
		s.delivered(p)
		s.send(&mqttwire.Packet{Type: []mqttwire.Type{1: mqttwire.PUBACK, 2: mqttwire.PUBREC}[p.QoS], ID: p.ID})
	}
}

func (s *subscriber) subscribe() {
	if s.subscribed {
		return
	}
	p := &mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1}
	for _, filter := range s.filters {
		p.Filters = append(p.Filters, mqttwire.Filter{Topic: []byte(filter), QoS: s.qos})
	}
	s.send(p)
}

func (s *subscriber) delivered(p *mqttwire.Packet) {
	r := s.run
	switch m := r.identify(&s.receiver, p.Payload); {
	case m == nil:
	case m.topic != string(p.Topic) || p.QoS != min(m.qos, s.qos):
		r.Fail("mqtt-invented", "%s got %s on %s at QoS %d", s.name, m.payload, p.Topic, p.QoS)
	case p.Retain:
		s.retained[m.topic] = m
	case !p.Dup || !s.deliveries[delivery{m, p.ID}]:
		s.deliveries[delivery{m, p.ID}] = true
		s.arrivals = append(s.arrivals, m)
		m.see(s.receiver.place, r.Now())
	}
}

// stream captures messages of other sites. It is emptied after each round.
type stream struct {
	receiver
	config streamConfig
}

type streamConfig struct {
	Name     string          `json:"name"`
	Subjects []string        `json:"subjects"`
	Replicas int             `json:"num_replicas"`
	Discard  string          `json:"discard"`
	MaxMsgs  int             `json:"max_msgs"`
	Sources  json.RawMessage `json:"sources,omitempty"`
}

// The values of max_msgs. A small stream is full for most of a round.
const small, unlimited = 5, -1

// createStreams gives most sites a stream for the readings, secrets and wills of some others. One site may also follow the recipe of
// capturing meters where they are published, and of copying them with a source.
func (r *run) createStreams() {
	for _, p := range r.places {
		var filters []string
		for _, other := range r.places {
			if other != p && other.hasDevices && r.rand.Chance(650) {
				filters = append(filters, other.Name+"/+/"+readings, other.Name+"/+/"+secrets, other.Name+"/+/"+wills)
			}
		}

		// max_queued also bounds what waits for a full stream.
		config := streamConfig{Name: "ALL", MaxMsgs: unlimited}
		if r.maxQueued == 0 && r.rand.Chance(350) {
			config.MaxMsgs = small
		}
		if len(filters) > 0 {
			r.streams = append(r.streams, p.createStream(plainStream, config, filters...))
		}
	}

	l := keyed.Pick(r.rand, r.links...)
	if origin := keyed.Pick(r.rand, l.leaf, l.leaf, l.hub); r.rand.Chance(500) {
		filter := origin.Name + "/+/" + meters
		origin.createStream(plainStream, streamConfig{Name: "METERS", MaxMsgs: unlimited}, filter)
		sources := fmt.Appendf(nil, `[{"name":"METERS","external":{"api":"$JS.%s.API"}}]`, origin.Name)
		config := streamConfig{Name: "COPY", MaxMsgs: unlimited, Sources: sources}
		r.streams = append(r.streams, l.otherEnd(origin).createStream(sourcingStream, config, filter))
	}
}

var toSubject = strings.NewReplacer("/", ".", "+", "*")

func (p *place) createStream(kind receiverKind, config streamConfig, filters ...string) *stream {
	config.Replicas, config.Discard = p.Machines(), "new"
	for _, filter := range filters {
		config.Subjects = append(config.Subjects, toSubject.Replace(filter))
	}

	s := &stream{config: config}
	s.receiver = receiver{name: fmt.Sprintf("the stream %s at the %s", config.Name, p.Name), place: p, kind: kind, filters: filters}
	s.fills = config.MaxMsgs == small
	s.declare("CREATE", config.MaxMsgs)
	return s
}

func (s *stream) declare(verb string, maxMsgs int) {
	config := s.config
	config.MaxMsgs = maxMsgs
	body, _ := json.Marshal(config) // it has no member that could fail
	s.place.admin().API("$JS.API.STREAM."+verb+"."+config.Name, string(body), nil)
}

// read makes the messages that a stream has captured its arrivals, and then empties the stream. What a source has copied is left out.
func (r *run) read(s *stream) {
	const noMessage = 10037
	for seq := uint64(1); !r.Failed(); {
		var got struct {
			Error   *response.Error
			Message struct {
				Seq        uint64
				Hdrs, Data []byte
			}
		}
		answer := s.place.admin().Request("$JS.API.STREAM.MSG.GET."+s.config.Name, fmt.Appendf(nil, `{"seq":%d,"next_by_subj":">"}`, seq), quietTime)
		switch {
		case answer == nil || json.Unmarshal(answer.Payload, &got) != nil || got.Error != nil && got.Error.ErrCode != noMessage:
			r.Fail(sites.NoProgress, "%s cannot be read: %v", s.name, answer)
		case got.Error != nil:
			s.place.admin().API("$JS.API.STREAM.PURGE."+s.config.Name, "", nil)
			return
		case !bytes.Contains(got.Message.Hdrs, []byte("Nats-Stream-Source")):
			if m := r.identify(&s.receiver, got.Message.Data); m != nil {
				s.arrivals = append(s.arrivals, m)
			}
		}
		seq = got.Message.Seq + 1
	}
}
