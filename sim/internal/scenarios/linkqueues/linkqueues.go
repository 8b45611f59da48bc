// Package linkqueues is the scenario in which MQTT messages cross leaf links that break. Its promises are in rules.go.
//
// Two to four sites form a tree. The story has a few rounds. In each, sensors publish while links fall silent or are cut, and while servers
// lose power. Then everything heals, and what has arrived is judged. Between two rounds, a site may be restored from a backup.
//
// It is a scenario of its own because it needs restores, chains of sites, and power cuts that are aimed at a sync. The property of
// deployments has none of these, and the clients of last-value must never lose a connection.
package linkqueues

import (
	"slices"
	"strings"
	"time"

	"weir/disk/memfs"
	"weir/model/mqtt"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
)

// Row is the scenario's entry in the table. As the scenario of the latest release, it gets a tenth of all seeds. The rows before it leave
// it 68 in 100.
var Row = scenario.Row{
	Name: "link-queues", PerMille: 148, Nodes: 3, Alone: true, Draw: draw, Start: start,
	UnderFaults: scenario.UnderFaults{Span: 40 * time.Second},
}

const (
	rounds, stepsPerRound = 3, 12
	// tick is how often devices look for a broken connection.
	tick = 100 * time.Millisecond
	// quietTime lets a new subscription reach every site while all links are up.
	quietTime = 3 * time.Second
	// settleTime lets servers restart, links return, and all queues drain over three hops.
	settleTime = 45 * time.Second
	// longOutage outlasts the duplicate window of a stream.
	longOutage = 150 * time.Second
)

func draw(d *scenario.Draw) {
	d.Values["shape"] = int64(d.Plan.Seed % uint64(len(shapes)))
	d.Values["max_queued"] = keyed.Pick[int64](d.Rand, 0, 0, 0, 0, 15, 30)
	d.Values["padding"] = keyed.Pick[int64](d.Rand, 0, 500, 2000)
	d.Script = d.Spread(rounds * stepsPerRound)
	d.Values["isolates"] = keyed.Pick[int64](d.Rand, 0, 0, 1)
	d.Values["posts"] = keyed.Pick[int64](d.Rand, 0, 1)
}

type run struct {
	*sites.Pair
	// rand is that of the present step, so that shrinking changes no other step.
	rand *keyed.Rand
	// maxQueued is the option of all servers. With 0, no queue comes near its bound.
	maxQueued int
	// padding follows each payload. With enough of it, a backlog needs several round trips, and newer messages can overtake it.
	padding string
	// isolates is isolate_leafnode_interest of all servers.
	isolates bool

	places      []*place
	links       []*link
	devices     []*device
	sensors     []*sensor
	services    []*sensor
	subscribers []*subscriber
	streams     []*stream

	round *round
	// messages are those of all rounds, in the order of sending.
	messages  []*message
	byPayload map[string]*message
}

// round is a part of the story. It begins and ends with empty queues, except for the saved queues of a restored site.
type round struct {
	messages []*message
	// calm is set if nothing breaks.
	calm bool
	// restored is the site that was restored just before the round, from a backup of the round before, or nil.
	restored *place
	previous *round
}

func start(e *scenario.Env) scenario.Running {
	r := &run{rand: e.World.Key().Rand(e.Name), maxQueued: int(e.Values["max_queued"]), byPayload: map[string]*message{}}
	r.padding = strings.Repeat(" ", int(e.Values["padding"]))
	r.isolates = e.Values["isolates"] != 0
	r.startSites(e, shapes[e.Values["shape"]])
	r.populate()
	if e.Values["posts"] != 0 {
		r.addServices()
	}

	var saved *backup
	for steps := range slices.Chunk(e.Steps, stepsPerRound) {
		r.rand = keyed.Key(steps[0]).Rand("round")
		r.beginRound(saved)
		r.UnderFaults(func() {
			for _, key := range steps {
				r.rand = keyed.Key(key).Rand("step")
				r.step()
			}
		})
		saved = r.endRound()
	}
	r.judgeRetained(true)
	return r.Report()
}

// populate gives the sites their clients and streams. Some sites get no MQTT client, so that they only pass messages on, or store them.
func (r *run) populate() {
	for _, p := range r.places {
		if p.hasDevices = p == r.places[len(r.places)-1] || r.rand.Chance(750); p.hasDevices {
			r.newSensor(p)
			r.newSensor(p)
			r.newSubscriber(p, clean, r.sensorTopics()...)
		}
	}
	r.createStreams()
}

func (r *run) beginRound(saved *backup) {
	r.round = &round{previous: r.round}
	if saved != nil {
		r.restore(saved)
	} else {
		r.round.calm = !r.HasFaults() && r.rand.Chance(150)
		r.addLastingSessions()
	}

	for _, d := range r.devices {
		d.switchOn()
	}
	r.pass(quietTime)
	for _, p := range r.places {
		p.droppedBefore = p.dropped()
	}
}

// addLastingSessions gives some sites another lasting session. Its filter is often one that the site has not had so far.
func (r *run) addLastingSessions() {
	for _, p := range r.places {
		if p.hasDevices && r.rand.Chance(650) {
			from := keyed.Pick(r.rand, "+", "+", keyed.Pick(r.rand, r.places...).Name)
			r.newSubscriber(p, lasting, from+"/+/"+keyed.Pick(r.rand, readings, readings, readings, meters, secrets), "+/+/"+wills)
		}
	}
}

// step lets something go wrong or heal, and then lets sensors publish.
func (r *run) step() {
	l := keyed.Pick(r.rand, r.links...)
	switch action := r.rand.Below(16); {
	case r.round.calm:
	case action < 3:
		l.cut()
		r.pass(keyed.Pick(r.rand, 0, noticeTime, noticeTime))
	case action < 6:
		l.fallSilent()
	case action < 9:
		l.heal()
		r.pass(keyed.Pick(r.rand, 0, time.Second, 6*time.Second))
	case action < 11:
		r.cutPower(l)
	case action < 12:
		r.stepDown(keyed.Pick(r.rand, r.places...))
	case action < 13:
		keyed.Pick(r.rand, r.sensors...).hangUp()
	case action < 14 && r.maxQueued == 0:
		keyed.Pick(r.rand, r.subscribers...).switchOff()
	default:
		r.pass(keyed.Pick(r.rand, 5*time.Second, 20*time.Second, 20*time.Second, longOutage))
	}

	r.publishBurst(keyed.Pick(r.rand, r.sensors...))
	r.publishBurst(keyed.Pick(r.rand, r.sensors...))
	if len(r.services) > 0 {
		keyed.Pick(r.rand, r.services...).post()
	}
}

func (r *run) publishBurst(s *sensor) {
	for range r.rand.Between(1, 8) {
		s.publish()
		r.pass(keyed.Pick(r.rand, 0, 0, time.Millisecond, 30*time.Millisecond))
	}
}

// cutPower switches off servers at one end of a link while messages from the other end arrive. Their disks are slow, so that they have
// probably read messages that they have not synced.
func (r *run) cutPower(l *link) {
	victim := keyed.Pick(r.rand, l.hub, l.leaf)
	const everyServer = 0b111
	victim.Inject(plan.Fault{Kind: plan.FaultSlow, Nodes: everyServer, N: 100, DurMillis: 500})
	for _, s := range r.sensors {
		if s.place == l.otherEnd(victim) {
			r.publishBurst(s)
		}
	}
	r.pass(l.delay + time.Duration(r.rand.LogBetween(1, 50))*time.Millisecond)

	victim.Inject(plan.Fault{
		Kind: plan.FaultCrash, Nodes: keyed.Pick[uint64](r.rand, everyServer, 1<<r.rand.Below(3)), Disk: memfs.LoseAll.String(),
		DurMillis: int64(r.rand.LogBetween(100, 8000)),
	})
}

// stepDown changes the leader of a site's sessions, if the site is a cluster.
func (r *run) stepDown(p *place) {
	if !p.disturbedSince(r.Now()) {
		p.admin().RequestAsync("$JS.API.STREAM.LEADER.STEPDOWN."+mqtt.StreamName, nil, func(*sites.Message) {})
	}
}

// endRound heals everything, and judges what has arrived. It may return a backup, which it takes while the links are still broken.
func (r *run) endRound() (saved *backup) {
	r.pass(plan.RecoveryTime)
	r.judgeSensors()
	if !r.round.calm && r.rand.Chance(500) {
		saved = r.backUp(keyed.Pick(r.rand, r.places...))
	}

	for _, l := range r.links {
		l.heal()
	}
	for _, s := range r.sensors {
		r.publishBurst(s) // beside the backlog, and beyond the backup
	}
	r.pass(quietTime)
	r.judgeSensors()
	for _, s := range r.sensors {
		s.switchOff()
	}
	for _, s := range r.subscribers {
		s.switchOn()
	}
	r.pass(settleTime)

	// A full stream must hold up nobody else, so it gets room only after the others are judged.
	r.judgeDrops()
	for _, s := range r.subscribers {
		r.judge(&s.receiver)
	}
	r.judgeStreams()
	r.judgeRetained(false)
	return saved
}

// pass lets time pass, while devices that have lost their connections connect again.
func (r *run) pass(d time.Duration) {
	for end := r.Now() + d; r.Now() < end && !r.Failed(); {
		r.Sleep(min(tick, end-r.Now()))
		for _, d := range r.devices {
			d.watch()
		}
	}
}
