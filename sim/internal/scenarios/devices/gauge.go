package devices

import (
	"strconv"

	"weir/sim/internal/keyed"
	"weir/transport/mqttwire"
)

// gauge publishes rising values with any QoS and retain flag, and repeats none. Faults may lose those at QoS 0, or delay them on a route.
// But nothing may overtake a value at QoS 1, and once the faults are over a display has to reach the last value.
type gauge struct {
	*device
	// connections has the connection of each value.
	connections []int
	display     *display
}

// display subscribes to the gauge on each connection, with a window so small that it falls behind.
type display struct {
	*device
	gauge *gauge
	// shown is the last value that it has got, and highest the highest on this connection for each one of the gauge.
	shown   int
	highest map[int]int
}

func newGauge(f *Fleet) *gauge {
	g := &gauge{}
	g.device = newDevice(f, "gauge", g)
	g.connect()

	g.display = &display{gauge: g, shown: -1}
	g.display.device = newDevice(f, "display", g.display)
	g.display.connect()
	return g
}

func (g *gauge) connecting(*mqttwire.Packet) {}
func (g *gauge) connected()                  {}
func (g *gauge) received(*mqttwire.Packet)   {}

func (g *gauge) step(r *keyed.Rand) {
	if r.Chance(100) {
		g.display.drop()
	}
	for range r.Below(4) {
		g.publish(uint8(r.Below(2)), r.Chance(250))
	}
}

func (g *gauge) publish(qos uint8, retain bool) {
	if g.open {
		value := []byte(digits(len(g.connections)))
		g.connections = append(g.connections, g.dials)
		g.send(&mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: qos, Retain: retain, ID: g.nextID(), Topic: []byte("gauge"), Payload: value})
	}
}

// conclude publishes plain values until the display shows one of them.
func (g *gauge) conclude() {
	f, first := g.fleet, len(g.connections)
	limit := f.client.Now() + int64(deliveryTime)
	f.await(func() bool {
		g.publish(0, false)
		return g.display.shown >= first || f.client.Now() > limit
	})
	f.expect(g.display.shown >= first, "mqtt-last-value", "the display stays at %d, and the gauge is at %d", g.display.shown, len(g.connections)-1)
}

func (d *display) connecting(p *mqttwire.Packet) {
	p.Properties = p.Properties.AppendInt(mqttwire.ReceiveMaximum, 1)
}

func (d *display) connected() {
	d.highest = map[int]int{}
	d.send(&mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: d.nextID(), Filters: []mqttwire.Filter{{Topic: []byte("gauge"), QoS: 1}}})
}

func (d *display) received(p *mqttwire.Packet) {
	if p.Type != mqttwire.PUBLISH {
		return
	}
	value, err := strconv.Atoi(string(p.Payload))
	if err != nil || value >= len(d.gauge.connections) {
		d.fleet.expect(false, "mqtt-invented", "the display got %q, which the gauge has not sent", p.Payload)
		return
	}

	from := d.gauge.connections[value]
	if p.QoS > 0 {
		inOrder := value >= d.highest[from]
		d.fleet.expect(inOrder, "mqtt-last-value", "the display goes back from %d to %d of the same connection", d.highest[from], value)

		ack := &mqttwire.Packet{Type: mqttwire.PUBACK, ID: p.ID}
		d.later(answerTime, func() { d.send(ack) })
	}
	d.shown, d.highest[from] = value, max(d.highest[from], value)
}
