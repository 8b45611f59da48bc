package mqttspec

import (
	"fmt"
	"slices"
	"strconv"

	. "weir/transport/mqttwire"
)

var publishChecks = []check{
	{"the lower QoS applies", "2.3.1-5 2.3.1-6 3.3.4-1 3.8.4-6 4.3.1-1", "2.2.1-2 2.2.1-5 3.3.4-1 3.8.4-8 4.3.1-1 4.3.2-2 4.3.2-4 4.3.3-2 4.3.3-4 4.3.3-8 4.3.3-11", func(s *scene) {
		listeners := []*client{s.listener("0", "t", 0), s.listener("1", "t", 1), s.listener("2", "t", 2)}
		sender := s.connect("sender")
		for published := range 3 {
			sender.publish("t", "m", uint8(published))
			for granted, c := range listeners {
				c.receiveAll(fmt.Sprintf("t=m qos%d", min(published, granted)))
			}
		}
		sender.quiet()
	}},
	{"payloads are opaque", "-", "-", func(s *scene) {
		c, sender := s.listener("c", "t", 1), s.connect("sender")
		for _, payload := range []string{"", "\x00\xFF\r\n", "NATS/1.0\r\nA: b\r\n\r\n", string(make([]byte, 200_000))} {
			for qos := range uint8(2) {
				sender.publish("t", payload, qos)
				p := c.expect(PUBLISH)
				s.require(string(p.Payload) == payload, "%.40q at QoS %d became %.40q", payload, qos, p.Payload)
				c.acknowledge(p)
			}
		}
	}},
	{"messages in flight have distinct ids", "2.3.1-4", "2.2.1-4 4.3.2-1 4.3.3-1", func(s *scene) {
		c, sender := s.listener("c", "t", 2), s.connect("sender")
		used := map[uint16]bool{}
		for i := range 10 {
			sender.publish("t", "m", uint8(1+i%2), withID(7))
			p := c.expect(PUBLISH)
			s.require(!used[p.ID], "id %d is in use", p.ID)
			used[p.ID] = true
		}
	}},
	{"after PUBACK an id means a new message", "3.3.1-3 4.3.2-2", "3.3.1-3 4.3.2-5", func(s *scene) {
		c, sender := s.listener("c", "t", 1), s.connect("sender")
		sender.publish("t", "m", 1, withID(7))
		sender.publish("t", "m", 1, withID(7), duplicate)
		c.receiveAll("t=m qos1", "t=m qos1")
	}},
	{"QoS 2 is taken once until PUBREL", "4.3.3-2", "4.3.3-10 4.3.3-12", func(s *scene) {
		c, sender := s.listener("c", "t", 2), s.connect("sender", durable)
		first, again := message("t", "1", 2, withID(7)), message("t", "1", 2, withID(7), duplicate)
		sender.send(first, again)
		sender.expectID(PUBREC, 7)
		sender.expectID(PUBREC, 7)
		sender.drop()
		sender = s.resume("sender")
		sender.send(again)
		sender.expectID(PUBREC, 7)
		sender.release(7)
		sender.publish("t", "2", 2, withID(7))
		c.receiveAll("t=1 qos2", "t=2 qos2")
	}},
	{"PUBREL is answered also when it is repeated", "4.3.3-2", "4.3.3-11", func(s *scene) {
		sender := s.connect("sender", durable)
		sender.publish("t", "m", 2, withID(7))
		sender.drop()
		sender = s.resume("sender")
		sender.send(Packet{Type: PUBREL, ID: 7})
		s.require(sender.expect(PUBCOMP).ID == 7, "PUBCOMP has another id")
	}},
	{"what is unacknowledged comes again with its id", "2.3.1-3 2.3.1-4 3.3.1-1 4.3.2-1 4.4.0-1 4.6.0-1", "3.3.1-1 4.3.2-3 4.3.3-3 4.4.0-1", func(s *scene) {
		c, sender := s.listener("c", "t", 2, durable), s.connect("sender")
		var sent []Packet
		for i, qos := range []uint8{1, 1, 2, 1, 2} {
			sender.publish("t", strconv.Itoa(i), qos)
			sent = append(sent, c.expect(PUBLISH))
		}
		c.acknowledge(sent[0])
		c.quiet()
		c.drop()
		sender.publish("t", "new", 1)
		c = s.resume("c")
		for _, p := range sent[1:] {
			again := c.peek(show(p) + " dup")
			s.require(again.ID == p.ID, "%s had id %d and has %d", show(p), p.ID, again.ID)
		}
		c.peek("t=new qos1")
		c.quiet()
	}},
	{"after PUBREC only PUBREL comes again", "4.3.3-1 4.4.0-1", "4.3.3-5 4.3.3-6 4.4.0-1", func(s *scene) {
		c := s.listener("c", "t", 2, durable)
		s.connect("sender").publish("t", "m", 2)
		id := c.peek("t=m qos2").ID
		c.send(Packet{Type: PUBREC, ID: id})
		for range 2 {
			c.expectID(PUBREL, id)
			c.quiet()
			c.drop()
			c = s.resume("c")
		}
		c.expectID(PUBREL, id)
		c.send(Packet{Type: PUBCOMP, ID: id})
		c.disconnect()
		s.resume("c").quiet()
	}},
	// 4.6.0-6 of 3.1.1 extends the rules for clients to a server that delivers.
	{"PUBREL keeps the order of PUBREC", "4.6.0-4 4.6.0-6", "-", func(s *scene) {
		c, sender := s.listener("c", "t", 2, durable), s.connect("sender")
		var received []Packet
		for range 4 {
			sender.publish("t", "m", 2)
			received = append(received, Packet{Type: PUBREC, ID: c.expect(PUBLISH).ID})
		}
		c.send(received...)
		for range 2 {
			for _, p := range received {
				c.expectID(PUBREL, p.ID)
			}
			c.drop()
			c = s.resume("c")
		}
	}},
	{"a refused message counts as acknowledged", "", "4.4.0-2", func(s *scene) {
		c, sender := s.listener("c", "t", 2, durable), s.connect("sender")
		sender.publish("t", "m", 1)
		c.send(Packet{Type: PUBACK, ID: c.peek("t=m qos1").ID, Reason: UnspecifiedError})
		sender.publish("t", "m", 2)
		c.send(Packet{Type: PUBREC, ID: c.peek("t=m qos2").ID, Reason: UnspecifiedError})
		c.quiet()
		c.drop()
		s.resume("c").quiet()
	}},
	{"messages and their answers keep their order", "4.6.0-2 4.6.0-3 4.6.0-5 4.6.0-6", "4.6.0-5 4.6.0-6", func(s *scene) {
		c, sender := s.listener("c", "t", 2), s.connect("sender")
		for qos := range uint8(3) {
			var burst []Packet
			for i := range uint16(15) {
				burst = append(burst, message("t", strconv.Itoa(int(i)), qos, withID(100-i)))
			}
			sender.send(burst...)
			for _, p := range burst {
				switch qos {
				case 1:
					sender.expectID(PUBACK, p.ID)
				case 2:
					sender.expectID(PUBREC, p.ID)
					sender.release(p.ID)
				}
			}
			got := showAll(c.collect())
			s.require(slices.Equal(got, showAll(burst)), "at QoS %d: %q", qos, got)
		}
	}},
	{"receive maximum holds messages back", "", "3.3.4-9 3.3.4-10 4.9.0-1 4.9.0-2 4.9.0-3", func(s *scene) {
		c, sender := s.listener("c", "t", 2, number(ReceiveMaximum, 2)), s.connect("sender")
		for i, qos := range []uint8{2, 1, 1, 1} {
			sender.publish("t", strconv.Itoa(i), qos)
		}
		first, second := c.peek("t=0 qos2"), c.peek("t=1 qos1")
		c.ping()
		c.subscribe("other", 0)
		c.publish("elsewhere", "m", 2)
		c.send(Packet{Type: PUBREC, ID: first.ID})
		c.expectID(PUBREL, first.ID)
		c.quiet()
		c.send(Packet{Type: PUBCOMP, ID: first.ID})
		c.peek("t=2 qos1")
		c.quiet()
		c.acknowledge(second)
		c.peek("t=3 qos1")
	}},
	{"receive maximum holds for what comes again", "", "3.3.4-9 4.9.0-1", func(s *scene) {
		c, sender := s.listener("c", "t", 1, durable), s.connect("sender")
		for _, payload := range []string{"1", "2"} {
			sender.publish("t", payload, 1)
			c.expect(PUBLISH)
		}
		c.drop()
		c = s.resume("c", number(ReceiveMaximum, 1))
		first := c.peek("t=1 qos1 dup")
		c.quiet()
		c.acknowledge(first)
		c.peek("t=2 qos1 dup")
	}},
}

var retainChecks = []check{
	{"the last retained message waits for subscribers", "3.1.2-7 3.3.1-5 3.3.1-6 3.3.1-7 3.3.1-8", "3.3.1-5 3.3.1-9", func(s *scene) {
		sender := s.connect("sender")
		for qos := range uint8(3) {
			topic := fmt.Sprint("t/", qos)
			sender.publish(topic, "old", 1, retain)
			sender.publish(topic, "new", qos, retain)
		}
		sender.publish("other", "m", 1, retain)
		sender.disconnect()
		s.listener("all", "t/#", 2).receiveAll("t/0=new qos0 retain", "t/1=new qos1 retain", "t/2=new qos2 retain")
		s.listener("low", "t/+", 0).receiveAll("t/0=new qos0 retain", "t/1=new qos0 retain", "t/2=new qos0 retain")
		s.listener("one", "t/2", 1).receiveAll("t/2=new qos1 retain")
	}},
	{"live messages lose the retain flag", "3.3.1-9", "3.3.1-12", func(s *scene) {
		c, sender := s.listener("c", "t", 1), s.connect("sender")
		sender.publish("t", "m", 0, retain)
		sender.publish("t", "m", 1, retain)
		c.receiveAll("t=m qos0", "t=m qos1")
	}},
	{"retain as published keeps the flag", "", "3.3.1-13", func(s *scene) {
		c, sender := s.connect("c"), s.connect("sender")
		c.subscribe("t", 1, retainAsPublished)
		for qos := range uint8(2) {
			sender.publish("t", "m", qos, retain)
			sender.publish("t", "m", qos)
		}
		c.receiveAll("t=m qos0 retain", "t=m qos0", "t=m qos1 retain", "t=m qos1")
	}},
	{"an empty payload clears and is delivered", "3.3.1-10 3.3.1-11", "3.3.1-6 3.3.1-7", func(s *scene) {
		c, sender := s.listener("c", "t", 1), s.connect("sender")
		for qos := range uint8(2) {
			sender.publish("t", "m", 1, retain)
			sender.publish("t", "", qos, retain)
			c.receiveAll("t=m qos1", fmt.Sprint("t= qos", qos))
			s.listener(fmt.Sprint("late", qos), "t", 1).quiet()
		}
	}},
	{"other messages leave the retained one alone", "3.3.1-12", "3.3.1-8", func(s *scene) {
		sender := s.connect("sender")
		sender.publish("t", "kept", 1, retain)
		sender.publish("t", "passing", 1)
		sender.publish("t", "", 1)
		s.listener("c", "t", 1).receiveAll("t=kept qos1 retain")
	}},
	{"retain handling", "", "3.3.1-10 3.3.1-11", func(s *scene) {
		s.connect("sender").publish("t", "m", 1, retain)
		c := s.connect("c")
		c.subscribe("t", 1, handling(SendRetainedIfNew))
		c.receiveAll("t=m qos1 retain")
		c.subscribe("t", 1, handling(SendRetainedIfNew))
		c.subscribe("+", 1, handling(SendNoRetained))
		c.quiet()
	}},
}
