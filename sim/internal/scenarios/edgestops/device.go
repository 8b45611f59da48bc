package edgestops

import (
	"fmt"
	"time"

	"weir/sim/world"
	"weir/spec/assert"
	"weir/transport/mqttwire"
)

// firstDevice keeps the numbers of devices apart from those of NATS clients.
const firstDevice = 1000

// device is an MQTT client with a will. It does not reconnect.
type device struct {
	run       *run
	name      string
	willDelay time.Duration

	link     *world.Link
	parser   *mqttwire.Parser
	accepted bool
	lostAt   time.Duration
}

// connectDevice adds a device, and waits for its CONNACK.
func (r *run) connectDevice(willDelay time.Duration) {
	d := &device{run: r, name: fmt.Sprint("device", len(r.devices)), willDelay: willDelay}
	d.parser = mqttwire.NewClientParser(mqttwire.V5, mqttwire.Limits{})
	d.link = r.Edge.DialMQTT(firstDevice+len(r.devices), r.server, &world.Device{Receive: d.receive, Lost: func() { d.lostAt = r.Now() }})
	r.devices = append(r.devices, d)

	will := &mqttwire.Will{QoS: 1, Topic: []byte("site/state"), Payload: []byte(d.will())}
	will.Properties = will.Properties.AppendInt(mqttwire.WillDelayInterval, uint32(willDelay/time.Second))
	d.send(&mqttwire.Packet{
		Type:       mqttwire.CONNECT,
		Connect:    &mqttwire.Connect{Version: mqttwire.V5, ClientID: []byte(d.name), Will: will},
		Properties: mqttwire.Properties{}.AppendInt(mqttwire.SessionExpiryInterval, 3600),
	})
	r.Expect("the CONNACK of "+d.name, func() bool { return d.accepted })
}

func (d *device) will() string { return "will of " + d.name }

func (d *device) reading(id uint16) string { return fmt.Sprintf("reading %d of %s", id, d.name) }

func (d *device) publish(id uint16) {
	d.send(&mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, ID: id, Topic: []byte("site/reading"), Payload: []byte(d.reading(id))})
}

func (d *device) send(p *mqttwire.Packet) {
	if d.link.Open() {
		d.run.Edge.Send(d.link, mqttwire.Append(nil, mqttwire.V5, p))
	}
}

func (d *device) receive(data []byte) {
	for len(data) > 0 {
		packets, used, failure := d.parser.Feed(data, nil)
		assert.True(failure == nil, "the server speaks MQTT")
		data = data[used:]

		for _, p := range packets {
			switch {
			case p.Reason >= mqttwire.UnspecifiedError:
			case p.Type == mqttwire.CONNACK:
				d.accepted = true
			case p.Type == mqttwire.PUBACK:
				d.run.acknowledged = append(d.run.acknowledged, d.reading(p.ID))
			}
		}
	}
}
