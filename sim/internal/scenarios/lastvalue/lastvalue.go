// Package lastvalue is a scenario of MQTT sensors and dashboards on a hub and its edge. Sensors mix all QoS levels, retain flags and wills.
// Routes differ in speed and leaders change, but nothing breaks, so that even a message at QoS 0 has to arrive.
//
// Each dashboard gets every message once and in the order of its sensor, and ends on the last value of each topic. Absent sessions and
// retained messages are right on both sides of the link. Under random faults that holds for QoS 1 and 2.
// Without them a worker follows, whose jobs must hold up no other messages.
//
// In some runs without faults, the link has no leaf queues, as one to an older server, so that messages cross as session copies.
package lastvalue

import (
	"fmt"
	"time"

	"weir/sim/internal/excuse"
	"weir/sim/internal/keyed"
	"weir/sim/internal/network"
	"weir/sim/internal/scenario"
	"weir/sim/internal/sites"
)

// Row is the scenario's entry in the table.
var Row = scenario.Row{
	Name: "last-value", PerMille: 16, Nodes: 3, Alone: true, Start: start,
	UnderFaults: scenario.UnderFaults{Span: 20 * time.Second, KeepsClients: true, Progress: []string{sites.NoProgress}},
}

const (
	// slowestRoute is a delay with which the routes are still flushed in time.
	slowestRoute = 60 * time.Millisecond
	// quietTime lets interest and messages reach every server.
	quietTime = time.Second
	// drainTime is what the slowest dashboard gets for its queue.
	drainTime = 2 * time.Minute
	steps     = 40
)

type run struct {
	*sites.Pair
	rand       *keyed.Rand
	conns      int
	sensors    []*sensor
	dashboards []*dashboard
	// readings are in the order of publishing.
	readings  []*reading
	byPayload map[string]*reading
}

func start(e *scenario.Env) scenario.Running {
	r := &run{rand: e.World.Key().Rand("last-value"), byPayload: map[string]*reading{}}
	r.Pair = sites.Start(e.World, sites.Config{
		Key: e.World.Key(), HubServers: keyed.Pick(r.rand, 1, 3, 3), EdgeServers: keyed.Pick(r.rand, 1, 1, 3),
		Shape: network.Shape{Delay: time.Duration(r.rand.LogBetween(1, 100)) * time.Millisecond},
		// Nobody acknowledges a session copy, so a fault may lose it.
		WithoutQueues: !e.HasFaults() && e.World.Key().Rand("without queues").Chance(350),
	}).For(e)

	if r.HasFaults() {
		e.Trace.SwitchOff(excuse.LastValueUnderFaults)
	}

	absent := []*dashboard{r.setUp(r.Hub), r.setUp(r.Edge)}
	r.Sleep(quietTime)
	r.UnderFaults(func() {
		for range steps {
			r.step()
		}
	})
	r.conclude(absent)
	if !r.HasFaults() {
		r.runWorkshop(keyed.Pick(r.rand, r.Hub, r.Edge))
	}
	return r.Report()
}

// setUp gives a site its clients, and returns the dashboard that stays away until the end.
func (r *run) setUp(site *sites.Site) (absent *dashboard) {
	absent = r.newDashboard(site, 2)
	r.Expect("SUBACK", func() bool { return absent.subscribed })
	absent.leave()

	for i := range 2 {
		r.sensors = append(r.sensors, r.newSensor(site, fmt.Sprint(site.Name, i)))
	}
	for range keyed.Pick(r.rand, 0, 3) { // without any, only the session copies cross the link
		r.newDashboard(site, uint8(r.rand.Below(3)))
	}
	return absent
}

func (r *run) step() {
	s := keyed.Pick(r.rand, r.sensors...)
	switch r.rand.Below(12) {
	case 0, 1:
		s.reconnect()
	case 2, 3:
		r.newDashboard(keyed.Pick(r.rand, r.Hub, r.Edge), uint8(r.rand.Below(3)))
	case 4:
		s.site.Connect(0).RequestAsync("$JS.API.STREAM.LEADER.STEPDOWN.$MQTT_weir", nil, func(*sites.Message) {})
	}

	r.slowOneRoute(s.conn)
	for range r.rand.Between(2, 8) {
		s.publish(keyed.Pick(r.rand, "a", "b", "c"))
		r.Sleep(keyed.Pick(r.rand, 0, 0, time.Millisecond, 30*time.Millisecond, 2*slowestRoute))
	}
}

// slowOneRoute delays one of the two ways of a connection's messages: a route from its own server, or from another, which may lead.
func (r *run) slowOneRoute(c *conn) {
	servers := c.site.Machines()
	if servers == 1 {
		return
	}

	from := keyed.Pick(r.rand, c.server, r.rand.Below(servers))
	to := (from + r.rand.Between(1, servers-1)) % servers
	c.site.ShapeRoutes(network.Shape{Delay: time.Millisecond})
	c.site.Route(from, to).Reshape(network.Shape{Delay: slowestRoute})
}

func (r *run) conclude(absent []*dashboard) {
	for _, s := range r.sensors {
		s.awaitAnswers()
	}
	r.Sleep(3 * quietTime)

	for _, d := range absent {
		d.connect()
	}
	for _, d := range r.dashboards {
		r.Await(drainTime, func() bool { return d.missing() == nil })
	}
	newcomers := []*dashboard{r.newDashboard(r.Hub, 0), r.newDashboard(r.Edge, 0)}
	r.Sleep(quietTime)

	for _, d := range r.dashboards {
		d.judge()
	}
	for _, d := range newcomers {
		d.judgeRetained()
	}
}
