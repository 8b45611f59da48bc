package mqttspec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	. "weir/transport/mqttwire"
)

// allProperties are those that a server forwards, with names and values that no NATS header could hold as they are.
var allProperties = []option{
	number(PayloadFormatIndicator, 1), text(ContentType, " text/plain; é "), text(ResponseTopic, "reply/to me.now"), text(CorrelationData, "\x00\xFF\r\n%41"),
	user("b", "1"), user("a", "2"), user("b", "3"), user("", ""), user("with: colon", " padded "), user("empty", ""), user("é", "a=b%20"),
	user("Content-Type", "own"), user("Nmqtt-Pub", "2"), user("Nats-Msg-Id", "same"), user("b", "1"),
}

// sameProperties checks that a message has the properties that the options set, and the user properties in their order.
func (s *scene) sameProperties(got Packet, options []option) {
	s.Helper()
	list := func(ps Properties) (shown []string) {
		for _, p := range slices.SortedStableFunc(ps.All(), func(a, b Property) int { return cmp.Compare(a.ID, b.ID) }) {
			shown = append(shown, fmt.Sprintf("%v %d %q %q", p.ID, p.Int, p.Name, p.Value))
		}
		return shown
	}
	has, want := list(got.Properties), list(build(Packet{}, options).Properties)
	s.require(slices.Equal(has, want), "%s has\n%s\nwant\n%s", show(got), strings.Join(has, "\n"), strings.Join(want, "\n"))
}

func (s *scene) expiryBetween(p Packet, lo, hi uint32) {
	s.Helper()
	left, _ := p.Properties.Int(MessageExpiryInterval)
	s.require(lo <= left && left <= hi, "%s expires in %d seconds, want %d to %d", show(p), left, lo, hi)
}

var propertyChecks = []check{
	{"properties are forwarded unaltered", "", "3.3.2-4 3.3.2-15 3.3.2-16 3.3.2-17 3.3.2-18 3.3.2-20", func(s *scene) {
		c, sender := s.listener("c", "t", 2), s.connect("sender")
		for _, options := range [][]option{allProperties, nil, {text(ResponseTopic, "r")}, {text(CorrelationData, "c")}} {
			for qos := range uint8(3) {
				sender.publish("t", "m", qos, options...)
				s.sameProperties(c.receive(fmt.Sprint("t=m qos", qos)), options)
			}
		}
		sender.publish("kept", "m", 1, append([]option{retain}, allProperties...)...)
		s.sameProperties(s.listener("late", "kept", 1).receive("kept=m qos1 retain"), allProperties)
	}},
	{"the versions talk to each other", "", "-", func(s *scene) {
		older := *s
		older.version = V311
		c3, c5 := older.listener("3", "to3", 1), s.listener("5", "to5", 1)
		for qos := range uint8(2) {
			c5.publish("to3", "m", qos, allProperties...)
			c3.receive(fmt.Sprint("to3=m qos", qos))
			c3.publish("to5", "m", qos)
			s.sameProperties(c5.receive(fmt.Sprint("to5=m qos", qos)), nil)
		}
	}},
	{"waiting messages expire", "", "3.3.2-5 3.3.2-6", func(s *scene) {
		s.listener("c", "t/+", 1, durable).disconnect()
		live, sender := s.listener("live", "now", 0), s.connect("sender")
		sender.publish("now", "m", 0, number(MessageExpiryInterval, 60))
		s.expiryBetween(live.receive("now=m qos0"), 59, 60)
		sender.publish("t/short", "m", 1, retain, number(MessageExpiryInterval, 1))
		sender.publish("t/long", "m", 1, retain, number(MessageExpiryInterval, 60))
		s.pass(3 * time.Second)
		c, late := s.resume("c"), s.listener("late", "t/+", 1)
		s.expiryBetween(c.receive("t/long=m qos1"), 56, 58)
		s.expiryBetween(late.receive("t/long=m qos1 retain"), 56, 58)
		c.quiet()
		late.quiet()
	}},
	{"an exchange at QoS 2 outlasts the expiry", "", "4.3.3-7 4.3.3-13", func(s *scene) {
		c, sender := s.listener("c", "t", 2, durable), s.connect("sender")
		sender.publish("t", "m", 2, number(MessageExpiryInterval, 1))
		c.peek("t=m qos2")
		c.drop()
		sender.send(message("other", "m", 2, withID(9), number(MessageExpiryInterval, 1)))
		sender.expectID(PUBREC, 9)
		s.pass(3 * time.Second)
		sender.release(9)
		s.resume("c").receiveAll("t=m qos2 dup")
	}},
	{"packets too large for a client are dropped", "", "3.1.2-24 3.1.2-25", func(s *scene) {
		const limit = 100
		c, sender := s.listener("c", "t", 1, number(MaximumPacketSize, limit), number(ReceiveMaximum, 1)), s.connect("sender")
		for qos := range uint8(2) {
			empty := message("t", "", qos)
			fits := strings.Repeat("x", limit-Size(V5, &empty))
			sender.publish("t", fits+"x", qos)
			sender.publish("t", fits, qos)
			c.receiveAll(fmt.Sprintf("t=%s qos%d", fits, qos))
		}
	}},
	{"answers carry no explanations that were declined", "",
		"3.1.2-29 3.2.2-19 3.2.2-20 3.4.2-2 3.4.2-3 3.5.2-2 3.5.2-3 3.6.2-2 3.6.2-3 3.7.2-2 3.7.2-3 3.9.2-1 3.9.2-2 3.11.2-1 3.11.2-2 3.14.2-3 3.14.2-4",
		func(s *scene) {
			const limit = 32
			for _, declines := range []option{number(RequestProblemInformation, 0), number(MaximumPacketSize, limit)} {
				c := s.listener("c", "t", 2, declines)
				c.publish("t", "m", 2)
				c.send(Packet{Type: PUBREC, ID: c.expect(PUBLISH).ID}, Packet{Type: PUBREL, ID: 9},
					message("nobody", "m", 1, withID(10)), message("nobody", "m", 2, withID(11)),
					build(Packet{Type: SUBSCRIBE, ID: 12}, []option{and("$MQTT/#", 1)}), build(Packet{Type: UNSUBSCRIBE, ID: 13}, []option{and("never", 0)}))
				answers := []Packet{c.connack}
				for _, t := range []Type{PUBREL, PUBCOMP, PUBACK, PUBREC, SUBACK, UNSUBACK} {
					answers = append(answers, c.expect(t))
				}
				c.send(hello("again"))
				c.drain()
				_, limited := hello("c", declines).Properties.Int(MaximumPacketSize)
				for _, p := range append(answers, c.inbox...) {
					s.require(!limited || Size(V5, &p) <= limit, "%v has %d bytes", p.Type, Size(V5, &p))
					s.require(limited || len(p.Properties) == 0 || p.Type == CONNACK || p.Type == DISCONNECT, "%v has properties", p.Type)
				}
			}
		}},
	{"the server's packet size is enforced", "", "3.2.2-15", func(s *scene) {
		c := s.connect("c")
		limit, announced := c.connack.Properties.Int(MaximumPacketSize)
		if !announced {
			s.require(!s.explains, "no maximum packet size is announced")
			return
		}
		const overhead = len("\x32...\x00\x01t\x00\x01\x00")
		c.publish("t", strings.Repeat("x", int(limit)-overhead), 1)
		c.send(message("t", strings.Repeat("x", 2*int(limit)), 1, withID(9)))
		c.closed(PacketTooLarge)
	}},
	{"topic aliases last for a connection", "", "3.1.2-27 3.3.2-7 3.3.2-12", func(s *scene) {
		c, sender := s.listener("c", "+", 1), s.connect("sender", durable)
		highest, _ := sender.connack.Properties.Int(TopicAliasMaximum)
		s.require(highest > 1, "topic alias maximum %d", highest)
		sender.publish("a", "1", 1, number(TopicAlias, 1))
		sender.publish("b", "2", 1, number(TopicAlias, highest))
		sender.publish("", "3", 1, number(TopicAlias, 1))
		sender.publish("c", "4", 1, number(TopicAlias, 1))
		sender.publish("", "5", 0, number(TopicAlias, 1))
		sender.publish("", "6", 1, number(TopicAlias, highest))
		for _, want := range []string{"a=1 qos1", "b=2 qos1", "a=3 qos1", "c=4 qos1", "c=5 qos0", "b=6 qos1"} {
			s.sameProperties(c.receive(want), nil)
		}
		sender.drop()
		sender = s.resume("sender")
		sender.send(message("", "7", 0, number(TopicAlias, 1)))
		sender.closed(ProtocolError, TopicAliasInvalid)
		c.quiet()
	}},
	{"the server keeps to a client's topic alias maximum", "", "3.1.2-26 3.3.2-11", func(s *scene) {
		c, sender := s.listener("c", "+", 1, number(TopicAliasMaximum, 1)), s.connect("sender")
		for i, topic := range []string{"a", "b", "b"} {
			sender.publish(topic, "m", 1, number(TopicAlias, uint32(2+i)))
			alias, _ := c.expect(PUBLISH).Properties.Int(TopicAlias)
			s.require(alias <= 1, "topic alias %d", alias)
		}
	}},
	{"a topic alias above the maximum is refused", "", "3.2.2-17 3.3.2-9", func(s *scene) {
		c := s.connect("c")
		highest, _ := c.connack.Properties.Int(TopicAliasMaximum)
		c.send(message("t", "m", 0, number(TopicAlias, highest+1)))
		c.closed(TopicAliasInvalid)
	}},
}
