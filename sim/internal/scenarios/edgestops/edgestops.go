// Package edgestops is the scenario in which a leaf node stops gracefully, with or without lame duck mode, while its clients publish.
//
// The hub gets every acknowledged reading and every will once, and no will before its delay. A dead hub delays the stop only once,
// and gets the wills of a single server after the restart.
package edgestops

import (
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
)

// Row is the scenario.
var Row = scenario.Row{Name: "edge-stops", PerMille: 15, Epilogue: true, OwnServers: true, Draw: draw, Start: start}

const (
	// readingInterval is the time between two readings of a client.
	readingInterval = 20 * time.Millisecond
	// The downtime is longer than the delay of a will, so that the delay could end while the server is down.
	willDelay = 3 * time.Second
	downtime  = 4 * time.Second
	// longestShutdown holds even if the hub is dead. Only a single server takes longer, by up to willsWait, if its wills wait for that hub.
	longestShutdown = 2 * time.Second
	willsWait       = 5 * time.Second
)

func draw(d *scenario.Draw) {
	r := d.Rand
	d.Values["hub_servers"] = keyed.Pick[int64](r, 1, 1, 3)
	d.Values["edge_servers"] = keyed.Pick[int64](r, 1, 3)
	d.Values["server"] = int64(r.Below(3))
	d.Values["devices"] = int64(r.Between(2, 6))
	d.Values["lame_duck"] = keyed.Pick[int64](r, 0, 1)
	d.Values["dead_hub"] = keyed.Pick[int64](r, 0, 0, 0, 1)
	d.Values["link_delay_millis"] = keyed.Pick[int64](r, 1, 20, 150)
	d.Values["stop_micros"] = int64(r.Between(0, 3000))
}

// run is the scenario under way. Every reading and every will has a payload of its own.
type run struct {
	*sites.Pair
	// server is the one that stops. All clients of the edge are connected to it.
	server    int
	devices   []*device
	publisher *sites.Client

	readings     int
	nextReading  time.Duration
	acknowledged []string
	// arrivals holds the times at which the hub has received each payload.
	arrivals map[string][]time.Duration
}

func start(e *scenario.Env) scenario.Running {
	v := e.Values
	r := setUp(e)
	r.work(5*readingInterval+time.Duration(v["stop_micros"])*time.Microsecond, func() bool { return false })
	if len(r.acknowledged) == 0 {
		r.Fail(sites.NoProgress, "the edge has acknowledged no reading")
	}
	if r.Failed() {
		return r.Report()
	}

	deadHub := v["dead_hub"] != 0
	if deadHub {
		r.Reshape(network.Shape{Silent: true})
	}
	stopping := r.Edge.BeginStop(r.server, r.work)
	stopping.HubIsDead = deadHub

	// The other servers of a cluster publish a will at once, whether or not the hub can be reached.
	keepsWills := v["edge_servers"] <= 1
	limit := longestShutdown
	switch {
	case v["lame_duck"] != 0:
		stopping.LameDuck(2 * readingInterval) // the wills have their time here, and get none in the shutdown
	case deadHub && keepsWills:
		limit += willsWait
	}

	begin := r.Now()
	stopping.Shutdown(downtime)
	if took := r.Now() - begin; took > limit {
		r.Fail("slow-stop", "the shutdown has taken %v", took)
	}

	switch {
	case !deadHub:
		r.checkHub()
	case keepsWills:
		r.checkReturningHub()
	}
	return r.Report()
}

// setUp starts the servers, and connects the clients.
func setUp(e *scenario.Env) *run {
	v := e.Values
	config := sites.Config{
		Key: e.World.Key(), HubServers: int(max(v["hub_servers"], 1)), EdgeServers: int(max(v["edge_servers"], 1)),
		Shape: network.Shape{Delay: time.Duration(v["link_delay_millis"]) * time.Millisecond},
	}
	r := &run{Pair: sites.Start(e.World, config).For(e), server: int(v["server"]) % config.EdgeServers, arrivals: map[string][]time.Duration{}}

	r.Hub.Connect(0).Subscribe("site.>", "", func(m *sites.Message) {
		r.arrivals[string(m.Payload)] = append(r.arrivals[string(m.Payload)], r.Now())
	})
	r.publisher = r.Edge.Connect(r.server)
	r.publisher.API("$JS.API.STREAM.CREATE.METER", fmt.Sprintf(`{"name":"METER","subjects":["site.meter"],"num_replicas":%d}`, config.EdgeServers), nil)

	r.connectDevice(willDelay)
	for range v["devices"] {
		r.connectDevice(0)
	}
	r.Sleep(time.Second) // the hub's interest crosses the link
	return r
}

// work is Await, while the clients that are still connected publish their readings.
func (r *run) work(limit time.Duration, done func() bool) bool {
	for end := r.Now() + limit; r.Now() < end && !done() && !r.Failed(); {
		if r.Now() >= r.nextReading {
			r.nextReading = r.Now() + readingInterval
			r.publishReadings()
		}
		r.Await(min(end, r.nextReading)-r.Now(), done)
	}
	return done()
}

func (r *run) publishReadings() {
	r.readings++
	for _, d := range r.devices {
		d.publish(uint16(r.readings))
	}
	if r.publisher.Closed() {
		return
	}

	payload := fmt.Sprintf("reading %d of the NATS client", r.readings)
	r.publisher.RequestAsync("site.meter", []byte(payload), func(ack *sites.Message) {
		if ack.Succeeded() {
			r.acknowledged = append(r.acknowledged, payload)
		}
	})
}

// checkHub checks what the hub has while the server is down, and again when its restart has had time to repeat a will.
func (r *run) checkHub() {
	r.Sleep(time.Second)
	for _, payload := range r.acknowledged {
		r.expectOnce("edge-reading", payload)
	}
	for _, d := range r.devices {
		if d.willDelay == 0 {
			r.expectOnce("edge-will", d.will())
		}
	}

	r.Sleep(downtime + 10*time.Second)
	for _, d := range r.devices {
		r.expectOnce("edge-will", d.will())
		// The device notices the end of its connection a moment after the server.
		due := d.lostAt + d.willDelay - 10*time.Millisecond
		if slices.ContainsFunc(r.arrivals[d.will()], func(at time.Duration) bool { return at < due }) {
			r.Fail("edge-will", "%q has arrived at %v, but was not due before %v", d.will(), r.arrivals[d.will()], due)
		}
	}
}

// checkReturningHub ends the silence of the hub, and checks that it gets every will after the restart.
func (r *run) checkReturningHub() {
	r.Reshape(network.Shape{})
	r.Sleep(downtime + 11*time.Second)
	for _, d := range r.devices {
		if len(r.arrivals[d.will()]) == 0 {
			r.Fail("edge-will", "the hub, which was dead during the stop, has never received %q", d.will())
		}
	}
}

func (r *run) expectOnce(class, payload string) {
	if n := len(r.arrivals[payload]); n != 1 {
		r.Fail(class, "the hub has received %q %d times", payload, n)
	}
}
