// Package fastcopy is the scenario in which a mirror or source copies beside a publisher that stores a megabyte with each sync.
//
// The copy keeps up, loses nothing to a power failure while it is behind, and reports a gap if it has one and only then.
package fastcopy

import (
	"fmt"
	"time"

	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
)

// Row is the scenario.
var Row = scenario.Row{Name: "fast-mirrors", PerMille: 15, Epilogue: true, OwnServers: true, Draw: draw, Start: start}

// The places of the copy. The origin is on the first server of the hub.
const (
	sameServer = iota
	behindRoute
	behindLeaf
	// besideReplica gives the origin three replicas instead, and puts the copy on a server that does not lead it.
	besideReplica
)

const (
	// The publisher sends a burst, and waits for its PubAcks before the next.
	burstBytes = 1 << 20
	bursts     = 14
	// lagBursts is how far the copy may be behind after the last one.
	lagBursts = 6
)

func draw(d *scenario.Draw) {
	r := d.Rand
	d.Values["place"] = keyed.Pick[int64](r, sameServer, behindRoute, behindLeaf, besideReplica)
	d.Values["source"] = keyed.Pick[int64](r, 0, 1)
	d.Values["burst_messages"] = keyed.Pick[int64](r, 8, 64)
	d.Values["power_fails_micros"] = int64(r.Between(0, 2000))
}

// run is the scenario under way.
type run struct {
	*sites.Pair
	place         int64
	burstMessages int
	// The copy is on that server of that site.
	site   *sites.Site
	server int

	publisher, reader *sites.Client
	published         int
}

func start(e *scenario.Env) scenario.Running {
	v := e.Values
	r := &run{place: v["place"], burstMessages: int(max(v["burst_messages"], 8))}
	r.setUp(e, v["source"] != 0)

	for range bursts {
		r.publish(r.burstMessages, burstBytes/r.burstMessages)
	}
	if held := r.held(); held < r.published-lagBursts*r.burstMessages {
		r.Fail("copy-lags", "the copy holds %d of %d messages when the publisher ends", held, r.published)
	}

	r.Sleep(time.Duration(v["power_fails_micros"]) * time.Microsecond)
	r.expectNoGap()
	r.site.PowerOff(r.server, time.Second)
	r.Sleep(time.Second)
	r.Expect("the restart", func() bool { return r.site.Responds(r.server) })
	r.Sleep(time.Second) // a server admits clients only once it has recovered its disk
	r.connect()
	r.expectHeld(r.published)
	r.expectNoGap()

	// The origin keeps only the last message of each sync now.
	r.put(r.publisher, 0, "UPDATE", "ORIGIN", `"max_msgs":1`)
	r.publish(100, 1)
	r.Sleep(10 * time.Second)
	if lacks := r.held() < r.published; lacks != (r.gaps() > 0) {
		r.Fail("copy-gap", "the copy holds %d of %d messages, and has reported %d gaps", r.held(), r.published, r.gaps())
	}
	return r.Report()
}

// setUp starts the servers, and returns when the copy has the first message of its origin.
func (r *run) setUp(e *scenario.Env, source bool) {
	config := sites.Config{Key: keyed.Key(e.Plan.Seed), HubServers: 1, EdgeServers: 1}
	if r.place == behindRoute || r.place == besideReplica {
		r.server = 1
		config.HubServers = 3
		config.Configure = func(server int, c *engine.Config) { c.Cluster.Tags = []string{fmt.Sprint("server", server)} }
	}
	r.Pair = sites.Start(e.World, config).For(e)

	r.site = r.Hub
	origin := `{"name":"ORIGIN"}`
	if r.place == behindLeaf {
		r.site = r.Edge
		origin = `{"name":"ORIGIN","external":{"api":"$JS.hub.API"}}`
	}
	copies := `"mirror":` + origin
	if source {
		copies = `"sources":[` + origin + `]`
	}

	r.connect()
	r.put(r.publisher, 0, "CREATE", "ORIGIN", `"max_msgs":-1`)
	if r.place == besideReplica && r.originLeader() == "hub-2" {
		r.server = 2
	}
	r.put(r.reader, r.server, "CREATE", "COPY", copies)
	r.publish(1, 1)
	r.expectHeld(1)
}

func (r *run) connect() {
	r.publisher = r.Hub.Connect(0)
	r.reader = r.site.Connect(r.server)
}

// put creates or updates a stream, in a cluster on the given server.
func (r *run) put(c *sites.Client, server int, verb, name, fields string) {
	switch {
	case r.place == besideReplica && name == "ORIGIN":
		fields += `,"num_replicas":3`
	case r.place == besideReplica, r.place == behindRoute:
		fields += fmt.Sprintf(`,"placement":{"tags":["server%d"]}`, server)
	}
	c.API("$JS.API.STREAM."+verb+"."+name, fmt.Sprintf(`{"name":%q,%s}`, name, fields), nil)
}

// publish sends messages at once, and waits until all are stored.
func (r *run) publish(messages, size int) {
	payload, want := make([]byte, size), r.published+messages
	for range messages {
		r.publisher.RequestAsync("ORIGIN", payload, func(m *sites.Message) {
			if m.Succeeded() {
				r.published++
			}
		})
	}
	r.Expect("the last PubAck", func() bool { return r.published == want })
}

func (r *run) originLeader() string {
	var info struct{ Cluster struct{ Leader string } }
	r.publisher.API("$JS.API.STREAM.INFO.ORIGIN", "", &info)
	return info.Cluster.Leader
}

// held returns the number of messages in the copy.
func (r *run) held() int {
	var info struct{ State struct{ Messages int } }
	r.reader.API("$JS.API.STREAM.INFO.COPY", "", &info)
	return info.State.Messages
}

func (r *run) expectHeld(want int) {
	for end := r.Now() + 30*time.Second; r.held() < want && r.Now() < end && !r.Failed(); {
		r.Sleep(time.Second / 2)
	}
	if held := r.held(); held != want {
		r.Fail("copy-differs", "the copy holds %d messages, and its origin %d", held, want)
	}
}

func (r *run) gaps() uint64 {
	if r.Failed() {
		return 0 // the server may be down
	}
	return r.site.TimesReached(r.server, "origin_retention")
}

func (r *run) expectNoGap() {
	if gaps := r.gaps(); gaps > 0 {
		r.Fail("copy-gap", "the copy has reported %d gaps, although its origin has removed nothing", gaps)
	}
}
