// Package laggards is the scenario in which MQTT subscribers that do not keep up are sent more than a server may store:
//
//   - Other topics, and the streams of another account, go on.
//   - A subscriber at QoS 0 stops no publisher, and a clean session stops them for a minute at most.
//   - Every other subscriber, and a clean session that only pauses, gets each message that was acknowledged.
//
// It has servers of its own, because their storage limit would hold for the streams of all other scenarios too.
package laggards

import (
	"fmt"
	"slices"
	"time"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
	"weir/spec/assert"
)

// Row is the scenario.
var Row = scenario.Row{Name: "laggards", PerMille: 40, Epilogue: true, OwnServers: true, AvoidsDamage: true, Draw: draw, Start: start}

// The values of "kind".
const (
	// stalledAtQoS0 does not read its socket. The next four read it, and acknowledge nothing.
	stalledAtQoS0 = iota
	stalledClean
	pausingClean
	pausingPersistent
	pausingMember
	// abandoned sessions have topics of their own, and fill their queues one after another.
	abandoned
	kinds
)

const (
	neighbour    = "shop"
	messageBytes = 16 << 10
	// unsentBytes is what a server sends to a client that does not read, before the client's queue begins to grow.
	unsentBytes = 1 << 20
	// The manual says that a clean session may have publishes refused for a minute.
	shortPause, longPause = 50 * time.Second, 70 * time.Second
	retryInterval         = 10 * time.Second
)

func draw(d *scenario.Draw) {
	d.Values["kind"] = int64(d.Rand.Below(kinds))
	d.Values["servers"] = keyed.Pick[int64](d.Rand, 1, 3)
	d.Values["store_bytes"] = int64(d.Rand.Between(512<<10, 1<<20))
	d.Values["abandoned"] = keyed.Pick[int64](d.Rand, 1, 12)
}

// run is the scenario under way.
type run struct {
	*sites.Pair
	random           *keyed.Rand
	kind, storeBytes int64
	devices          int

	shop *sites.Client
	// The camera publishes to the laggards, and the meter to the collector, which keeps up.
	camera, meter, collector *device
	laggards                 []*device
}

func start(e *scenario.Env) scenario.Running {
	r := setUp(e)
	for _, l := range r.laggards {
		r.flood(l)
	}
	r.checkNeighbours()

	switch first := r.laggards[0]; r.kind {
	case stalledAtQoS0: // flood has checked it
	case stalledClean:
		if !r.retryFor(longPause, first) {
			r.Fail("mqtt-refused", "a clean session still stops its publisher after %v", longPause)
		}
	case pausingClean:
		r.retryFor(shortPause, first)
		r.catchUp()
	default:
		r.retryFor(longPause, first)
		r.catchUp()
	}
	return r.Report()
}

// setUp starts the servers, and lets the clients subscribe.
func setUp(e *scenario.Env) *run {
	v := e.Values
	users, err := auth.New(auth.Config{Users: []auth.User{{Name: "app"}, {Name: neighbour, Password: neighbour, Account: neighbour}}, NoAuthUser: "app"})
	assert.True(err == nil, "the users are valid")

	r := &run{random: e.World.Key().Rand(e.Name), kind: v["kind"], storeBytes: max(v["store_bytes"], 512<<10)}
	servers := int(max(v["servers"], 1))
	r.Pair = sites.StartLone(e.World, world.SiteConfig{Name: e.Name, Servers: servers, Configure: func(_ int, c *engine.Config) {
		c.Auth, c.JetStream.Limits.ServerMaxStore = users, r.storeBytes
		c.Accounts = []engine.Account{{Name: neighbour, JetStream: new(jsapi.Unlimited())}, {Name: "$G", JetStream: new(jsapi.Unlimited())}}
	}}).For(e)
	r.Hub.ExpectFullSessions()
	r.Sleep(time.Second) // a server accepts clients only when it has started

	r.shop = r.Hub.ConnectAs(0, neighbour)
	r.shop.API("$JS.API.STREAM.CREATE.ORDERS", fmt.Sprintf(`{"name":"ORDERS","subjects":["orders"],"num_replicas":%d}`, servers), nil)
	r.camera, r.meter, r.collector = r.newDevice("camera", false), r.newDevice("meter", false), r.newDevice("collector", false)
	r.collector.subscribe("", 1)

	count := 1
	if r.kind == abandoned {
		count = int(max(v["abandoned"], 1))
	}
	for i := range count {
		r.laggards = append(r.laggards, r.newLaggard(fmt.Sprint("laggard", i)))
	}
	r.Sleep(time.Second) // the servers notice who has left
	return r
}

func (r *run) newLaggard(name string) *device {
	clean := r.kind == stalledClean || r.kind == pausingClean
	if r.kind == stalledAtQoS0 || r.kind == pausingMember {
		clean = r.random.Chance(500)
	}
	l := r.newDevice(name, !clean)
	l.mute = true

	switch r.kind {
	case stalledAtQoS0:
		l.subscribe("", 0)
		r.Hub.DelayReads(func(client int, _ int64) int64 {
			if client == l.number {
				return int64(longPause)
			}
			return 0
		})
	case pausingMember:
		l.subscribe("$share/viewers/", 1)
	default:
		l.subscribe("", 1)
	}

	if r.kind == abandoned {
		r.Hub.Hangup(l.link)
	}
	return l
}

// flood publishes to a laggard until that is refused, or more has been sent than a server may store.
func (r *run) flood(l *device) {
	bytes := r.storeBytes * 5 / 4
	if r.kind == stalledAtQoS0 {
		bytes += unsentBytes
	}

	for range bytes / messageBytes {
		if r.camera.publishTo(l) {
			continue
		}
		if r.kind == stalledAtQoS0 {
			r.Fail("mqtt-refused", "a subscriber at QoS 0 stops its publisher after %d messages", len(l.owed))
		}
		return
	}
}

// checkNeighbours publishes a few messages to another topic, and to the stream of another account.
func (r *run) checkNeighbours() {
	for range 3 {
		if !r.meter.publishTo(r.collector) {
			r.Fail("mqtt-neighbour-refused", "a publish is refused although its subscriber keeps up")
		}
		r.expectAll(r.collector)
		r.Sleep(time.Second) // for the acknowledgement of the collector

		if answer := r.shop.Request("orders", make([]byte, messageBytes), time.Second); !answer.Succeeded() {
			r.Fail("mqtt-neighbour-refused", "the stream of another account answers a publish with %s", answer)
		}
	}
}

// retryFor keeps publishing to a laggard for some time, and reports whether the last attempt is accepted.
func (r *run) retryFor(d time.Duration, l *device) (accepted bool) {
	for range d / retryInterval {
		r.Sleep(retryInterval)
		accepted = r.camera.publishTo(l)
	}
	return accepted
}

// catchUp lets the laggards acknowledge, and expects that they get all their messages and stop no publisher any more.
func (r *run) catchUp() {
	for _, l := range r.laggards {
		if r.kind == abandoned {
			l.connect()
		} else if !l.link.Open() {
			r.Fail("mqtt-closed-early", "%s was closed during its pause", l.name)
			return
		}
		l.unmute()
		r.expectAll(l)
	}

	r.Sleep(time.Second) // for their acknowledgements
	for _, l := range r.laggards {
		if !r.camera.publishTo(l) {
			r.Fail("mqtt-refused", "a publish is refused after %s has caught up", l.name)
		}
	}
}

// expectAll waits until a subscriber has got every message that was acknowledged to its publisher.
func (r *run) expectAll(d *device) {
	if !r.Await(retryInterval, func() bool { return slices.Equal(d.got, d.owed) }) {
		r.Fail("mqtt-queue-lost", "%s has got %v, and %v were acknowledged", d.name, d.got, d.owed)
	}
}
