package hardreads

import (
	"fmt"

	"weir/sim/world"
	"weir/transport/mqttwire"
)

// mqtt reads messages that have waited for an offline session, or that are retained.
func (s *story) mqtt() {
	retained := s.rand.Chance(400)
	subscribe := &mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte(s.name + "/+"), QoS: 1}}}
	if !retained {
		d := s.connect("reader", nil)
		d.send(subscribe)
		d.await(mqttwire.SUBACK, 1)
		s.Hub.Hangup(d.link)
	}
	writer := s.connect("writer", nil)
	for seq := 1; seq <= messages; seq++ {
		topic := fmt.Appendf(nil, "%s/%02d", s.name, seq)
		writer.send(&mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, ID: uint16(seq), Retain: retained, Topic: topic, Payload: []byte(s.payload(seq))})
		writer.await(mqttwire.PUBACK, seq)
		s.awaitBlocks()
	}
	s.Hub.Hangup(writer.link)

	var got reading
	subscribed := !retained
	s.readCorrupt("an MQTT session", func() reading {
		d := s.connect("reader", func(payload []byte) { s.add(&got, payload) })
		if !subscribed {
			d.send(subscribe)
		}
		s.Await(patience, func() bool { return got.complete })
		subscribed = subscribed || d.received[mqttwire.SUBACK] > 0
		s.Hub.Hangup(d.link)
		return got
	})
}

// device is a connection of an MQTT client with a persistent session.
type device struct {
	story    *story
	link     *world.Link
	parser   *mqttwire.Parser
	each     func(payload []byte)
	received map[mqttwire.Type]int
}

// deviceNumber is the client number of all devices, above those of the NATS clients.
const deviceNumber = 1000

// connect sends CONNECT to any server. each gets the messages of the session, and may be nil if there will be none.
func (s *story) connect(id string, each func(payload []byte)) *device {
	d := &device{story: s, parser: mqttwire.NewClientParser(mqttwire.V311, mqttwire.Limits{}), each: each, received: map[mqttwire.Type]int{}}
	d.link = s.Hub.DialMQTT(deviceNumber, s.rand.Below(s.Hub.Machines()), &world.Device{Receive: d.receive, Lost: func() {}})
	d.send(&mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{Version: mqttwire.V311, ClientID: []byte(id)}})
	return d
}

func (d *device) send(p *mqttwire.Packet) {
	d.story.Hub.Send(d.link, mqttwire.Append(nil, mqttwire.V311, p))
}

// await waits until so many answers of a type have come.
func (d *device) await(answer mqttwire.Type, count int) {
	d.story.Expect("a "+answer.String(), func() bool { return d.received[answer] == count })
}

func (d *device) receive(data []byte) {
	for len(data) > 0 {
		packets, used, failure := d.parser.Feed(data, nil)
		if failure != nil {
			d.story.Fail("mqtt-malformed", "a client got a packet that no server may send: %s", failure.Text)
			return
		}
		data = data[used:]
		for i := range packets {
			p := &packets[i]
			d.received[p.Type]++
			if p.Type == mqttwire.PUBLISH {
				d.each(p.Payload)
				d.send(&mqttwire.Packet{Type: mqttwire.PUBACK, ID: p.ID})
			}
		}
	}
}
