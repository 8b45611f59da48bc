// Package overload is the scenario in which a client publishes as fast as its server reads, into something slower: a route, the disks of
// a stream, or a leaf link. The sizes are those of production.
//
// The server slows the publisher down before much more than the threshold of that queue waits, and lets it go on as the queue drains.
// Every message arrives, once and in order. Nobody is slowed down for a line that it does not need (bystanders.go). A leaf link that
// moves to another server of the hub changes the order of no acknowledged message (movedlink.go).
package overload

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
	"weir/sim/world"
)

// Row is the scenario.
var Row = scenario.Row{
	Name: "overload", PerMille: 18, Nodes: 3, Alone: true, Draw: draw, Start: start,
	UnderFaults: scenario.UnderFaults{
		Span: 4 * time.Second, KeepsClients: true,
		Progress: []string{sites.NoProgress, "overload-lost", "overload-unbounded", "paused-by-listener", "link-stopped"},
	},
}

const (
	// The levels from which the queues slow their senders down.
	routeThresholdBytes, logThresholdBytes, leafThresholdBytes = 12 << 20, 8 << 20, 4 << 20
	// slackBytes may wait beyond a threshold: the allowance of a connection, and the buffers of the network.
	slackBytes = 2 << 20
	// sendTime is several times what the slowest load takes.
	sendTime = 30 * time.Second
)

// bottlenecks are what the load has to pass. Consecutive seeds take one each.
var bottlenecks = []func(*run){(*run).route, (*run).disks, (*run).leafLink, (*run).leafListener, (*run).routeListener, (*run).slowStream}

func draw(d *scenario.Draw) {
	d.Plan.HealMillis = 1000
	d.Values["bottleneck"] = int64(d.Plan.Seed % uint64(len(bottlenecks)))
	d.Values["message_bytes"] = keyed.Pick[int64](d.Rand, 16<<10, 100<<10, 300<<10)
	d.Values["bytes_per_second"] = int64(d.Rand.Between(2<<20, 6<<20))
	d.Values["observer"] = keyed.Pick[int64](d.Rand, 0, 0, 1)
	d.Values["service"] = keyed.Pick[int64](d.Rand, 0, 1, 1)
	d.Values["queue_group"] = keyed.Pick[int64](d.Rand, 0, 0, 1)
	d.Values["moved_link"] = keyed.Pick[int64](d.Rand, linkStays, linkStays, linkIsReset, linkIsHalfOpen)
}

// run is the scenario under way.
type run struct {
	*sites.Pair
	values    map[string]int64
	thin      network.Shape
	payload   []byte
	publisher *sites.Client
	// publish sends the message with a number, counted from 1.
	publish func(number int)

	// positions holds, by number, the place at which each message has arrived, or 0.
	positions []uint64
	arrived   int
}

func start(e *scenario.Env) scenario.Running {
	tag := func(server int, c *engine.Config) { c.Cluster.Tags = []string{fmt.Sprint("server", server)} }
	r := &run{
		Pair:    sites.Start(e.World, sites.Config{Key: e.World.Key(), HubServers: 3, EdgeServers: 1, Configure: tag}).For(e),
		values:  e.Values,
		thin:    network.Shape{BytesPerSecond: e.Values["bytes_per_second"], Delay: time.Millisecond},
		payload: make([]byte, min(max(e.Values["message_bytes"], 1<<10), 512<<10)),
	}
	if how := e.Values["moved_link"]; how != linkStays {
		r.moveLink(how)
	}
	bottlenecks[uint64(e.Values["bottleneck"])%uint64(len(bottlenecks))](r)
	r.judgeOrder(r.positions)
	return r.Report()
}

func (r *run) route() {
	r.Hub.Connect(1).Subscribe("flood", "", func(m *sites.Message) { r.arrive(int(binary.BigEndian.Uint32(m.Payload)), uint64(r.arrived+1)) })
	r.Hub.Route(0, 1).Reshape(r.thin)

	r.publisher = r.Hub.ConnectBounded(0)
	r.publish = func(number int) {
		binary.BigEndian.PutUint32(r.payload, uint32(number))
		r.publisher.Publish("flood", r.payload)
	}
	r.overload(routeThresholdBytes)
}

func (r *run) disks() {
	r.Hub.Connect(0).API("$JS.API.STREAM.CREATE.FLOOD", `{"name":"FLOOD","num_replicas":2,"max_msgs":4}`, nil)
	for server := range r.Hub.Machines() {
		r.Hub.SlowDisk(server, world.Slowdown{Until: int64(time.Hour), Calls: world.LogSyncs, Delay: 300 * time.Millisecond})
	}

	leader, _ := r.Hub.Invariants.StreamLeader("FLOOD")
	r.publisher, r.publish = r.Hub.ConnectBounded(leader), r.store
	r.overload(logThresholdBytes)
}

func (r *run) leafLink() {
	r.Hub.Connect(0).API("$JS.API.STREAM.CREATE.FLOOD", `{"name":"FLOOD","max_msgs":4}`, nil)
	if r.values["observer"] != 0 { // they must not be taken for the destination
		r.Edge.Connect(0).Subscribe(">", "", func(*sites.Message) {})
		r.Edge.Connect(0).Subscribe("FLOOD", "", func(*sites.Message) {})
	}

	r.Reshape(r.thin)
	r.publisher, r.publish = r.Edge.ConnectBounded(0), r.store
	r.overload(leafThresholdBytes)
}

func (r *run) overload(thresholdBytes int) {
	r.Sleep(time.Second) // interest spreads
	r.UnderFaults(func() { r.flood(thresholdBytes + slackBytes) })
}

// store publishes to the stream.
func (r *run) store(number int) {
	r.publisher.RequestAsync("FLOOD", r.payload, func(m *sites.Message) {
		var ack struct{ Seq uint64 }
		if m.Succeeded() && json.Unmarshal(m.Payload, &ack) == nil {
			r.arrive(number, ack.Seq)
		}
	})
}

func (r *run) arrive(number int, position uint64) {
	if r.positions[number] != 0 {
		r.Fail("overload-doubled", "message %d has arrived twice", number)
	}
	r.positions[number] = position
	r.arrived++
}

// flood sends enough to exceed a bound on the waiting bytes, if nothing slowed it down.
func (r *run) flood(boundBytes int) {
	messages := (boundBytes + slackBytes) / len(r.payload)
	r.positions = make([]uint64, messages+1)

	for number := 1; number <= messages && !r.Failed(); number++ {
		if waiting := (number - 1 - r.arrived) * len(r.payload); waiting > boundBytes {
			r.Fail("overload-unbounded", "the server still reads a publisher that has %d bytes under way", waiting)
		}
		r.publish(number)
		r.Expect("room for the publisher", func() bool { return !r.publisher.Blocked() })
	}
	r.awaitArrival()
}

func (r *run) allArrived() bool { return r.arrived == len(r.positions)-1 }

func (r *run) awaitArrival() {
	if !r.Await(sendTime, r.allArrived) {
		r.Fail("overload-lost", "%d of %d messages have arrived", r.arrived, len(r.positions)-1)
	}
}

// judgeOrder checks positions like those of run.
func (r *run) judgeOrder(positions []uint64) {
	var last uint64
	for number, position := range positions {
		if position == 0 {
			continue
		}
		if position <= last {
			r.Fail("overload-order", "message %d has arrived in place %d, and an earlier one in place %d", number, position, last)
		}
		last = position
	}
}
