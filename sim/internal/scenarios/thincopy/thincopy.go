// Package thincopy is the scenario in which mirrors and sources catch up over a thin leaf link or route, which may pause.
//
// Most bytes that cross the link are stored, the link stays busy, the copies share it with each other and with requests, and their info
// shows an error when the link is silent and only then.
package thincopy

import (
	"fmt"
	"slices"
	"time"

	"weir/model/jsapi"
	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "thin-mirrors", PerMille: 21, Nodes: 3, Alone: true, Draw: draw, Start: start,
	UnderFaults: scenario.UnderFaults{
		Span:     40 * time.Second,
		Progress: []string{sites.NoProgress, "copy-wasteful", "copy-unfair", "copy-stalled", "copy-info"},
	},
}

const (
	// backlogSeconds is how long the messages of one origin take when they have the link to themselves.
	backlogSeconds = 40
	// noticedAfter is the silence after which every copy must show an error.
	noticedAfter = 12 * time.Second
	// queueLimit is how long a request may wait behind small messages.
	queueLimit = 12 * time.Second
)

func draw(d *scenario.Draw) {
	r := d.Rand
	d.Plan.HealMillis = 1000
	d.Values["route"] = keyed.Pick[int64](r, 0, 0, 0, 1)
	d.Values["work_queue"] = keyed.Pick[int64](r, 0, 0, 1)
	d.Values["copies"] = int64(r.Between(1, 3))
	d.Values["bytes_per_second"] = int64(r.Between(32_000, 50_000))
	d.Values["delay_ms"] = int64(r.LogBetween(1, 300))
	d.Values["message_ms"] = keyed.Pick[int64](r, 100, 400, 10_000, 20_000)
	d.Values["pause_seconds"] = keyed.Pick[int64](r, 0, 8, 15)
}

// run is the scenario under way.
type run struct {
	*sites.Pair
	// origins and copies are clients at the two ends of the link, and line is its direction towards the copies.
	origins, copies *sites.Client
	line            *network.Line
	shape           network.Shape
	overRoute       bool

	messageTime time.Duration
	// messages is the number of messages in each origin, and stored that in each copy.
	messages int
	stored   []int
}

func start(e *scenario.Env) scenario.Running {
	v := e.Values
	r := &run{
		shape:       network.Shape{BytesPerSecond: v["bytes_per_second"], Delay: time.Duration(v["delay_ms"]) * time.Millisecond},
		overRoute:   v["route"] != 0,
		messageTime: time.Duration(max(v["message_ms"], 1)) * time.Millisecond,
		stored:      make([]int, max(v["copies"], 1)),
	}
	r.messages = int(backlogSeconds * time.Second / r.messageTime)

	r.connect(e)
	size := r.shape.BytesPerSecond * r.messageTime.Milliseconds() / 1000
	r.createOrigins(v["work_queue"] != 0)
	r.line.Reshape(r.shape)
	before := r.line.Carried()
	if r.overRoute {
		// The response to a creation may take the route, too, and would time out behind a large message.
		r.createCopies()
		r.fillOrigins(size)
	} else {
		r.fillOrigins(size)
		r.createCopies()
	}

	r.UnderFaults(func() { r.watch(time.Duration(v["pause_seconds"]) * time.Second) })
	stored, crossed := int64(len(r.stored)*r.messages)*size, r.line.Carried()-before
	if stored < crossed/2 {
		r.Fail("copy-wasteful", "%d bytes have crossed the link to store %d", crossed, stored)
	}
	return r.Report()
}

// connect starts the servers. The origins are on the first one of the hub, and the copies on its second or at the edge.
func (r *run) connect(e *scenario.Env) {
	config := sites.Config{Key: keyed.Key(e.Plan.Seed), HubServers: 1, EdgeServers: 1}
	if r.overRoute {
		config.HubServers = 3
		config.Configure = func(server int, c *engine.Config) { c.Cluster.Tags = []string{fmt.Sprint("server", server)} }
	}
	r.Pair = sites.Start(e.World, config).For(e)

	r.origins = r.Hub.Connect(0)
	if r.overRoute {
		r.copies, r.line = r.Hub.Connect(1), r.Hub.Route(0, 1)
	} else {
		r.copies, r.line = r.Edge.Connect(0), r.Uplinks[0].Down[0]
	}
}

// create creates a stream with further fields of its configuration, in a cluster on the given server.
func (r *run) create(c *sites.Client, server int, name, fields string) {
	if r.overRoute {
		fields += fmt.Sprintf(`,"placement":{"tags":["server%d"]}`, server)
	}
	c.API("$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,%s}`, name, fields), nil)
}

func (r *run) createOrigins(workQueue bool) {
	retention := `"retention":"limits"`
	if workQueue {
		retention = `"retention":"workqueue"`
	}

	for i := range r.stored {
		r.create(r.origins, 0, fmt.Sprint("ORIGIN", i), retention)
	}
}

func (r *run) fillOrigins(size int64) {
	payload := make([]byte, size)
	for i := range r.stored {
		name := fmt.Sprint("ORIGIN", i)
		for range r.messages {
			if !r.origins.Request(name, payload, 5*time.Second).Succeeded() {
				r.Fail(sites.NoProgress, "a publish to %s has failed", name)
			}
		}
	}
}

// createCopies creates mirrors and sources in turn.
func (r *run) createCopies() {
	for i := range r.stored {
		origin := fmt.Sprintf(`{"name":"ORIGIN%d","external":{"api":"$JS.hub.API"}}`, i)
		if r.overRoute {
			origin = fmt.Sprintf(`{"name":"ORIGIN%d"}`, i)
		}

		fields := `"mirror":` + origin
		if i%2 == 1 {
			fields = `"sources":[` + origin + `]`
		}
		r.create(r.copies, 1, fmt.Sprint("COPY", i), fields)
		r.Sleep(2 * time.Second)
	}
}

// watch follows the copies until they are complete.
func (r *run) watch(pause time.Duration) {
	needed := time.Duration(len(r.stored)) * backlogSeconds * time.Second
	limit := r.Now() + needed*3/2 + pause + 20*time.Second
	small := r.messageTime < time.Second

	r.Sleep(10 * time.Second)
	if small && r.copies.Request("$JS.hub.API.STREAM.INFO.ORIGIN0", nil, queueLimit) == nil {
		r.Fail("copy-unfair", "a request has waited behind the copies for %v", queueLimit)
	}
	r.pause(pause)

	for ; slices.Min(r.stored) < r.messages && !r.Failed(); r.Sleep(2 * time.Second) {
		errs := r.poll()
		switch {
		case r.Now() > limit:
			r.Fail("copy-stalled", "the copies hold %v of %d messages after %v, and the link needs %v", r.stored, r.messages, r.Now(), needed)
			return
		case small && slices.Max(r.stored) == r.messages && slices.Min(r.stored) < r.messages/5:
			r.Fail("copy-unfair", "the copies hold %v of %d messages", r.stored, r.messages)
		case len(errs) > 0 && pause == 0:
			r.Fail("copy-info", "while bytes arrive, a copy reports: %s", errs[0].Description)
		}
	}
	if errs := r.poll(); len(errs) > 0 {
		r.Fail("copy-info", "a complete copy reports: %s", errs[0].Description)
	}
}

// pause makes the link silent for a time.
func (r *run) pause(d time.Duration) {
	silent := r.shape
	silent.Silent = true
	r.line.Reshape(silent)
	r.Sleep(d)

	// A server that a fault restarts behind the silent route does not answer before the pause ends.
	if d >= noticedAfter && !r.HasFaults() && len(r.poll()) < len(r.stored) {
		r.Fail("copy-info", "after %v of silence a copy reports no error", d)
	}
	r.line.Reshape(r.shape)
}

// poll updates stored, and returns the errors that the copies show.
func (r *run) poll() (errs []*jsapi.Error) {
	type progress struct{ Error *jsapi.Error }
	for i := range r.stored {
		var info struct {
			State struct {
				Messages int
				LastSeq  int `json:"last_seq"`
			}
			Mirror  progress
			Sources []progress
		}
		r.copies.API(fmt.Sprint("$JS.API.STREAM.INFO.COPY", i), "", &info)

		if state := info.State; state.Messages < max(r.stored[i], state.LastSeq) {
			r.Fail("copy-loses", "COPY%d holds %d messages up to sequence %d, and has held %d", i, state.Messages, state.LastSeq, r.stored[i])
		}
		r.stored[i] = info.State.Messages
		if r.stored[i] > r.messages {
			r.Fail("copy-doubles", "COPY%d holds %d messages of %d", i, r.stored[i], r.messages)
		}
		for _, p := range append(info.Sources, info.Mirror) {
			if p.Error != nil {
				errs = append(errs, p.Error)
			}
		}
	}
	return errs
}
