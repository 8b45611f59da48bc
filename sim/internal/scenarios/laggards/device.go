package laggards

import (
	"encoding/binary"
	"slices"

	"weir/sim/internal/keyed"
	"weir/sim/world"
	"weir/transport/mqttwire"
)

// firstDevice keeps the numbers of devices apart from those of NATS clients.
const firstDevice = 1000

// device is an MQTT client of either version, at any server. Its name is its client id, and the topic to which it subscribes.
type device struct {
	run        *run
	name       string
	number     int
	version    mqttwire.Version
	persistent bool

	link   *world.Link
	parser *mqttwire.Parser
	// answer is the last CONNACK, SUBACK or PUBACK, or nil while one is awaited.
	answer *mqttwire.Packet
	// published counts its messages, each of which begins with its number.
	published uint32

	// owed are the numbers of the messages for it that were acknowledged, and got those that it has received.
	owed, got []uint32
	// While it is mute, it keeps the packet ids of this connection in unacknowledged.
	mute           bool
	unacknowledged []uint16
}

func (r *run) newDevice(name string, persistent bool) *device {
	r.devices++
	d := &device{run: r, name: name, number: firstDevice + r.devices, persistent: persistent}
	d.version = keyed.Pick(r.random, mqttwire.V311, mqttwire.V5)
	d.connect()
	return d
}

func (d *device) connect() {
	site := d.run.Hub
	d.parser, d.unacknowledged = mqttwire.NewClientParser(d.version, mqttwire.Limits{}), nil
	d.link = site.DialMQTT(d.number, d.run.random.Below(site.Machines()), &world.Device{Receive: d.receive, Lost: func() {}})

	p := &mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{Version: d.version, ClientID: []byte(d.name), CleanStart: !d.persistent}}
	if d.persistent {
		p.Properties = p.Properties.AppendInt(mqttwire.SessionExpiryInterval, 3600)
	}
	if d.run.random.Chance(500) { // so that messages wait in the queue, and not only in the window
		p.Properties = p.Properties.AppendInt(mqttwire.ReceiveMaximum, 3)
	}
	if !d.ask(p) {
		d.run.Fail("mqtt-neighbour-refused", "%s cannot connect", d.name)
	}
}

// subscribe subscribes to the device's topic. prefix is empty, or makes the subscription a shared one.
func (d *device) subscribe(prefix string, qos uint8) {
	if !d.ask(&mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte(prefix + d.name), QoS: qos}}}) {
		d.run.Fail("mqtt-neighbour-refused", "%s cannot subscribe", d.name)
	}
}

// publishTo publishes a message at QoS 1 to the topic of a subscriber, and reports whether it is accepted.
func (d *device) publishTo(subscriber *device) bool {
	if !d.link.Open() { // as after each refusal in version 3.1.1
		d.connect()
	}

	d.published++
	payload := make([]byte, messageBytes)
	binary.BigEndian.PutUint32(payload, d.published)
	accepted := d.ask(&mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, ID: 1, Topic: []byte(subscriber.name), Payload: payload})
	if accepted {
		subscriber.owed = append(subscriber.owed, d.published)
	}
	return accepted
}

// ask sends a packet, waits for its answer or the end of the connection, and reports whether it has succeeded.
func (d *device) ask(p *mqttwire.Packet) bool {
	d.answer = nil
	d.send(p)
	d.run.Expect("the answer to a "+p.Type.String()+" of "+d.name, func() bool { return d.answer != nil || !d.link.Open() })
	return d.answer != nil && !d.answer.Reason.Failed() && !slices.ContainsFunc(d.answer.Reasons, mqttwire.Reason.Failed)
}

func (d *device) send(p *mqttwire.Packet) { d.run.Hub.Send(d.link, mqttwire.Append(nil, d.version, p)) }

// unmute acknowledges what the device has received, and all that follows.
func (d *device) unmute() {
	d.mute = false
	for _, id := range d.unacknowledged {
		d.send(&mqttwire.Packet{Type: mqttwire.PUBACK, ID: id})
	}
}

func (d *device) receive(data []byte) {
	for len(data) > 0 {
		packets, used, failure := d.parser.Feed(data, nil)
		if failure != nil {
			d.run.Fail("mqtt-malformed", "%s got a packet that no server may send: %s", d.name, failure.Text)
			return
		}
		data = data[used:]
		for i := range packets {
			d.handle(&packets[i])
		}
	}
}

func (d *device) handle(p *mqttwire.Packet) {
	switch p.Type {
	case mqttwire.CONNACK, mqttwire.SUBACK, mqttwire.PUBACK:
		d.answer = new(p.Clone())
	case mqttwire.PUBLISH:
		d.got = append(d.got, binary.BigEndian.Uint32(p.Payload))
		if d.mute {
			d.unacknowledged = append(d.unacknowledged, p.ID)
		} else {
			d.send(&mqttwire.Packet{Type: mqttwire.PUBACK, ID: p.ID})
		}
	}
}
