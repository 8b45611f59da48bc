package linkqueues

import (
	"math"
	"time"

	"weir/sim/world"
	"weir/transport/mqttwire"
)

const (
	// firstClient is the client number of the first MQTT connection, above those of the NATS clients.
	firstClient = 1000
	// aftermath is for how long after a fault of its own site a server may close a connection, because its sessions have had no leader.
	aftermath = 10 * time.Second
)

// role is what a device does with its connections.
type role interface {
	// connecting may add to the CONNECT.
	connecting(*mqttwire.Packet)
	// received gets every packet but a refusal of the connection. The packet is valid during the call.
	received(*mqttwire.Packet)
	// disconnected is called once for each connection.
	disconnected()
}

// device is a client of MQTT 5 that stays connected to some server of its site while it is switched on.
type device struct {
	run     *run
	role    role
	place   *place
	id      string
	session sessionKind

	on bool
	// conn is nil between two connections, and accepted is set from the CONNACK on.
	conn     *world.Link
	accepted bool
	dials    uint64
	// watchedAt is when it last looked at its connection.
	watchedAt time.Duration
}

type sessionKind bool

const clean, lasting sessionKind = false, true

func (r *run) newDevice(p *place, id string, session sessionKind, role role) *device {
	d := &device{run: r, role: role, place: p, id: id, session: session}
	r.devices = append(r.devices, d)
	return d
}

func (d *device) switchOn() { d.on = true }

func (d *device) switchOff() {
	d.on = false
	d.hangUp()
}

// hangUp ends the connection without a DISCONNECT, so that its will is published.
func (d *device) hangUp() {
	if d.conn != nil {
		d.place.Hangup(d.conn)
		d.conn, d.accepted = nil, false
		d.role.disconnected()
	}
}

// watch replaces a connection that has ended.
func (d *device) watch() {
	if d.conn != nil && !d.conn.Alive() {
		since := max(d.watchedAt-aftermath, 1)
		if !d.place.disturbedSince(since) && d.conn.Disturbance(int64(since)) == "" {
			d.run.Fail("mqtt-closed", "the %s, whose servers are healthy, has closed the connection of %s", d.place.Name, d.id)
		}
		d.hangUp()
	}
	if d.on && d.conn == nil {
		d.connect()
	}
	d.watchedAt = d.run.Now()
}

func (d *device) connect() {
	d.dials++
	server := int(d.place.Key().Below(uint64(d.place.Machines()), d.id, d.dials))
	if !d.place.Responds(server) {
		return
	}

	parser := mqttwire.NewClientParser(mqttwire.V5, mqttwire.Limits{})
	receive := func(data []byte) {
		for len(data) > 0 && !d.run.Failed() {
			packets, used, failure := parser.Feed(data, nil)
			data = data[used:]
			for i := range packets {
				d.handle(&packets[i])
			}
			if failure != nil {
				d.run.Fail("mqtt-malformed", "%s got a packet that no server may send: %s", d.id, failure.Text)
			}
		}
	}
	d.conn = d.place.DialMQTT(firstClient+int(d.dials), server, &world.Device{Receive: receive, Lost: func() {}})

	p := &mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{ClientID: []byte(d.id), CleanStart: d.session == clean}}
	if d.session == lasting {
		p.Properties = p.Properties.AppendInt(mqttwire.SessionExpiryInterval, math.MaxUint32)
	}
	d.role.connecting(p)
	d.send(p)
}

func (d *device) handle(p *mqttwire.Packet) {
	if p.Type == mqttwire.CONNACK {
		d.accepted = !p.Reason.Failed()
	}
	if d.accepted {
		d.role.received(p)
	}
}

func (d *device) send(p *mqttwire.Packet) { d.place.Send(d.conn, mqttwire.Append(nil, mqttwire.V5, p)) }
