package mqttspec

import (
	"bytes"
	"time"

	. "weir/transport/mqttwire"
)

var connectChecks = []check{
	{"CONNECT with all fields is accepted", "3.1.3-1 3.1.3-5 3.1.4-4 3.12.4-1", "3.1.3-1 3.1.3-5 3.1.4-5 3.12.4-1", func(s *scene) {
		for _, id := range []string{"x", "0123456789abcdefghijXYZ"} {
			c := s.connect(id, will(1), func(p *Packet) {
				p.Connect.Username = []byte("user")
				p.Connect.Password = []byte("\x00\xFF")
			})
			c.ping()
			c.quiet()
		}
	}},
	{"client ids are compared exactly", "3.1.3-2", "3.1.3-2", func(s *scene) {
		var clients []*client
		for _, id := range []string{"a", "A", "a b", "a.b", "a/b", "a//b", "*", ">", "é"} {
			clients = append(clients, s.connect(id, durable))
		}
		for _, c := range clients {
			c.ping()
		}
	}},
	{"packets may follow CONNECT at once", "3.2.0-1", "3.2.0-1", func(s *scene) {
		c := s.dial()
		c.send(hello("c"), Packet{Type: PINGREQ}, build(Packet{Type: SUBSCRIBE, ID: 1}, []option{and("t", 1)}), message("t", "m", 1, withID(2)))
		c.expect(CONNACK)
		c.expect(PINGRESP)
		c.expectID(SUBACK, 1)
		c.expectID(PUBACK, 2)
		c.receive("t=m qos1")
	}},
	{"what precedes a close is published", "-", "-", func(s *scene) {
		witness := s.listener("witness", "#", 1)
		c := s.dial()
		c.send(hello("c", will(0)), message("a", "m", 0), message("b", "m", 1, withID(1)), Packet{Type: DISCONNECT})
		c.drain()
		c.drop()
		witness.receiveAll("a=m qos0", "b=m qos1")
	}},
	{"nothing after a refused CONNECT counts", "3.1.4-5", "3.1.4-6", func(s *scene) {
		witness := s.listener("witness", "#", 0)
		refused := hello("", durable, will(0), text(AuthenticationMethod, "unknown"))
		c := s.dial()
		c.send(refused, message("t", "m", 0))
		c.closed(ClientIdentifierNotValid, BadAuthenticationMethod)
		witness.quiet()
	}},
	{"a refused CONNECT leaves the session alone", "", "3.1.4-2 3.2.2-6", func(s *scene) {
		owner := s.listener("c", "t", 1, durable)
		for _, options := range [][]option{nil, {durable}} {
			c := s.dial()
			c.send(hello("c", append(options, text(AuthenticationMethod, "unknown"))...))
			c.closed(BadAuthenticationMethod)
		}
		s.connect("sender").publish("t", "m", 1)
		owner.receiveAll("t=m qos1")
	}},
	{"empty client ids get their own sessions", "3.1.3-6", "3.1.3-6 3.1.3-7 3.2.2-16", func(s *scene) {
		a, b := s.connect(""), s.connect("")
		a.ping()
		b.ping()
		if s.version == V311 {
			return
		}
		c := s.listener("", "t", 1, durable)
		idA, _ := a.connack.Properties.Bytes(AssignedClientIdentifier)
		id, _ := c.connack.Properties.Bytes(AssignedClientIdentifier)
		s.require(len(idA) > 0 && len(id) > 0 && !bytes.Equal(idA, id), "assigned %q and %q", idA, id)
		c.disconnect()
		a.publish("t", "m", 1)
		s.resume(string(id)).receive("t=m qos1")
	}},
	{"a second connection takes the session over", "3.1.4-2", "3.1.4-3", func(s *scene) {
		old := s.listener("c", "t", 1, durable)
		for range 4 {
			next := s.resume("c")
			old.closed(SessionTakenOver)
			old = next
		}
		s.connect("sender").publish("t", "m", 1)
		old.receiveAll("t=m qos1")
	}},
	{"a session outlives its connection", "3.1.2-4 3.1.2-5 3.1.4-3 3.2.2-2 3.2.2-3 4.1.0-1 4.5.0-1", "3.1.2-5 3.1.2-6 3.1.2-23 3.1.4-4 3.2.2-3 4.5.0-1", func(s *scene) {
		s.listener("c", "t/#", 2, durable).disconnect()
		sender := s.connect("sender")
		sender.publish("t/a", "1", 1)
		sender.publish("t/b", "2", 2)
		sender.publish("other", "3", 1)
		c := s.resume("c")
		c.receiveAll("t/a=1 qos1", "t/b=2 qos2")
		sender.publish("t", "4", 0)
		c.receive("t=4 qos0")
		c.drop()
		s.resume("c").quiet()
	}},
	{"a clean start discards the session", "3.1.2-6 3.2.2-1", "3.1.2-4 3.2.2-2", func(s *scene) {
		s.listener("c", "t", 1, durable).disconnect()
		sender := s.connect("sender")
		sender.publish("t", "queued", 1)
		c := s.connect("c")
		sender.publish("t", "live", 1)
		c.quiet()
		c.subscribe("t", 1)
		c.disconnect()
		sender.publish("t", "late", 1)
		s.connect("c", durable).quiet()
	}},
	{"a session expires after its connection", "", "4.1.0-1 4.1.0-2", func(s *scene) {
		c := s.listener("c", "t", 1, lasting(2))
		s.pass(4 * time.Second)
		sender := s.connect("sender")
		sender.publish("t", "m", 1)
		c.receive("t=m qos1")
		c.disconnect()
		s.accepted(true, hello("c", lasting(2))).disconnect()
		sender.publish("t", "lost", 1)
		s.pass(4 * time.Second)
		s.connect("c", durable).quiet()
	}},
	{"DISCONNECT changes the expiry", "", "-", func(s *scene) {
		s.connect("shorter", durable).disconnect(number(SessionExpiryInterval, 0))
		s.connect("longer", lasting(1)).disconnect(number(SessionExpiryInterval, 60))
		s.pass(3 * time.Second)
		s.connect("shorter", durable)
		s.resume("longer")
	}},
	{"silence ends a connection", "3.1.2-24", "3.1.2-22 3.2.2-22", func(s *scene) {
		witness := s.listener("witness", "will", 0)
		c := s.connect("c", keepAlive(2), will(0))
		_, overridden := c.connack.Properties.Int(ServerKeepAlive)
		s.require(!overridden, "the server chooses another keep alive")
		for range 2 {
			s.pass(2500 * time.Millisecond)
			c.publish("t", "any packet counts", 1)
		}
		s.pass(2500 * time.Millisecond)
		c.quiet()
		c.closed(KeepAliveTimeout)
		witness.receive("will=gone qos0")
	}},
	{"without a keep alive an idle connection stays as it is", "4.1.0-2", "4.1.0-1 4.4.0-1", func(s *scene) {
		c, sender := s.listener("c", "t", 1), s.connect("sender")
		sender.publish("t", "1", 1)
		first := c.peek("t=1 qos1")
		s.pass(35 * time.Second) // longer than the default of ack_wait
		c.quiet()
		c.acknowledge(first)
		sender.publish("t", "2", 1)
		c.receiveAll("t=2 qos1")
	}},
	{"CONNACK offers nothing that was not asked for", "", "3.1.2-28 4.12.0-6", func(s *scene) {
		c := s.connect("c", number(RequestResponseInformation, 0))
		for p := range c.connack.Properties.All() {
			s.require(p.ID != ResponseInformation && p.ID != AuthenticationMethod && p.ID != AssignedClientIdentifier, "CONNACK has %v", p.ID)
		}
		c.quiet()
	}},
}

var willChecks = []check{
	{"a broken connection publishes the will once", "3.1.2-8 3.1.2-10 3.1.2-16", "3.1.2-7 3.1.2-8 3.1.2-10 3.1.2-14", func(s *scene) {
		witness := s.listener("witness", "will", 2)
		for qos, want := range []string{"will=gone qos0", "will=gone qos1", "will=gone qos2"} {
			s.connect("c", will(uint8(qos))).drop()
			witness.receiveAll(want)
		}
		s.connect("c", durable, will(1)).drop()
		s.resume("c").drop()
		witness.receiveAll("will=gone qos1")
		s.listener("late", "will", 1).quiet()
	}},
	{"without a will nothing is published", "3.1.2-12", "-", func(s *scene) {
		witness := s.listener("witness", "#", 1)
		s.connect("c").drop()
		witness.quiet()
	}},
	{"DISCONNECT discards the will", "3.1.2-10 3.14.4-3", "3.1.2-10 3.14.4-3", func(s *scene) {
		witness := s.listener("witness", "will", 1)
		s.connect("c", durable, will(1)).disconnect()
		s.resume("c").drop()
		witness.quiet()
	}},
	{"DISCONNECT can ask for the will", "", "3.1.2-8", func(s *scene) {
		witness := s.listener("witness", "will", 1)
		s.connect("c", will(1)).disconnect(func(p *Packet) { p.Reason = DisconnectWithWill })
		witness.receiveAll("will=gone qos1")
	}},
	{"a takeover publishes the will", "3.1.2-8", "3.1.2-8", func(s *scene) {
		witness := s.listener("witness", "will", 1)
		s.connect("c", will(1))
		s.connect("c")
		witness.receiveAll("will=gone qos1")
	}},
	{"a will can be retained", "3.1.2-17", "3.1.2-15", func(s *scene) {
		s.connect("c", will(1, retain)).drop()
		s.listener("late", "will", 1).receiveAll("will=gone qos1 retain")
	}},
	{"a will waits for its delay", "", "3.1.2-8", func(s *scene) {
		witness := s.listener("witness", "will", 1)
		s.connect("c", durable, will(1, number(WillDelayInterval, 3))).drop()
		s.pass(time.Second)
		witness.quiet()
		s.pass(time.Second)
		witness.receive("will=gone qos1")
		witness.quiet()
	}},
	{"the end of the session ends the delay", "", "3.1.2-8", func(s *scene) {
		witness := s.listener("witness", "will", 1)
		late := will(1, number(WillDelayInterval, 1000))
		s.connect("ends at once", late).drop()
		witness.receive("will=gone qos1")
		s.connect("expires", lasting(1), late).drop()
		witness.receive("will=gone qos1")
		s.connect("starts clean", durable, late).drop()
		witness.quiet()
		s.connect("starts clean")
		witness.receiveAll("will=gone qos1")
	}},
	{"coming back in time cancels the will", "", "3.1.3-9", func(s *scene) {
		witness := s.listener("witness", "will", 1)
		delayed := will(1, number(WillDelayInterval, 2))
		s.connect("c", durable, delayed).drop()
		s.resume("c", delayed)
		s.resume("c")
		s.pass(4 * time.Second)
		witness.quiet()
	}},
	{"a will keeps its properties", "", "3.1.3-10", func(s *scene) {
		witness := s.listener("witness", "will", 1)
		s.connect("c", will(1, allProperties...)).drop()
		s.sameProperties(witness.receive("will=gone qos1"), allProperties)
	}},
}
