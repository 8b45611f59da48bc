package mqttspec

import (
	"fmt"
	"slices"
	"strings"

	. "weir/transport/mqttwire"
)

// topics has the corners of the syntax, and all that means something in a NATS subject.
var topics = []string{
	"a", "A", "a/", "/a", "/", "//", "a/b", "a//b", "a/b/c", "a.b", "a/b.c", ".", "a b", " ", "a/*", "a/>", "*", ">", "a/20", "a/2A", "/20",
	"\uFEFFa", "\u00E9", "e\u0301", "$a", "$a/b", "a/$b", strings.Repeat("long/", 100) + "a",
}

// matches is the matching of the standard.
func matches(filter, topic string) bool {
	if topic[0] == '$' && (filter[0] == '+' || filter[0] == '#') {
		return false
	}
	levels := strings.Split(topic, "/")
	for _, want := range strings.Split(filter, "/") {
		if want == "#" {
			return true
		}
		if len(levels) == 0 || want != "+" && want != levels[0] {
			return false
		}
		levels = levels[1:]
	}
	return len(levels) == 0
}

// matching checks all filters against all topics, for live and for retained messages.
func matching(qos uint8) func(s *scene) {
	return func(s *scene) {
		filters := append([]string{"#", "+", "+/+", "/+", "+/", "/#", "a/#", "a/+", "a/+/b", "+/b/#", "+/#", "$a/#", "$a/+"}, topics...)
		var clients []*client
		for i, filter := range filters {
			clients = append(clients, s.listener(fmt.Sprint(i), filter, qos))
		}
		sender := s.connect("sender")
		for _, topic := range topics {
			sender.publish(topic, "live", qos)
		}
		verify := func(c *client, filter, suffix string) {
			var want []string
			for _, topic := range topics {
				if matches(filter, topic) {
					want = append(want, topic+suffix)
				}
			}
			s.Logf("filter %.20q", filter)
			c.receiveAll(want...)
		}
		for i, c := range clients {
			verify(c, filters[i], fmt.Sprint("=live qos", qos))
			c.ask(UNSUBSCRIBE, filters[i], 0)
		}
		for _, topic := range topics {
			sender.publish(topic, "kept", 1, retain)
		}
		for i, c := range clients {
			c.subscribe(filters[i], qos)
			verify(c, filters[i], fmt.Sprint("=kept qos", qos, " retain"))
		}
	}
}

// refuses checks that each filter either fails in SUBACK or closes the connection.
func (s *scene) refuses(filters ...string) {
	for _, filter := range filters {
		c := s.connect("c")
		c.send(build(Packet{Type: SUBSCRIBE, ID: 1}, []option{and(filter, 0)}))
		c.drain()
		refused := len(c.inbox) == 1 && c.inbox[0].Type == SUBACK && c.inbox[0].Reasons[0].Failed()
		closed := c.ended && !slices.ContainsFunc(c.inbox, func(p Packet) bool { return p.Type == SUBACK })
		s.require(refused || closed, "%q is accepted", filter)
		c.drop()
	}
}

var subscribeChecks = []check{
	{"filters match at QoS 0", "1.5.3-3 3.3.2-3 4.7.2-1 4.7.3-4", "1.5.4-3 3.3.2-3 4.7.2-1 4.7.3-4", matching(0)},
	{"filters match at QoS 1", "1.5.3-3 3.3.2-3 4.7.2-1 4.7.3-4", "1.5.4-3 3.3.2-3 4.7.2-1 4.7.3-4", matching(1)},
	{"wildcards fill whole levels", "4.7.1-2 4.7.1-3", "4.7.1-1 4.7.1-2", func(s *scene) {
		s.refuses("a#", "#/a", "a/#/", "a+", "+a/b", "a/++")
	}},
	{"one SUBSCRIBE can have many filters", "2.3.1-7 3.8.4-1 3.8.4-2 3.8.4-4 3.8.4-5 3.9.3-1", "2.2.1-6 3.8.4-1 3.8.4-2 3.8.4-5 3.8.4-6 3.8.4-7 3.9.3-1 3.9.3-2", func(s *scene) {
		c, sender := s.connect("c"), s.connect("sender")
		reasons := c.ask(SUBSCRIBE, "a", 2, withID(4711), and("b", 0), and("c", 1), and("a", 1))
		s.require(slices.Equal(reasons, []Reason{GrantedQoS2, Success, GrantedQoS1, GrantedQoS1}), "granted %v", reasons)
		for _, topic := range []string{"a", "b", "c"} {
			sender.publish(topic, "m", 2)
		}
		c.receiveAll("a=m qos1", "b=m qos0", "c=m qos1")
	}},
	{"the same filter replaces its subscription", "3.8.4-3", "3.8.4-3 3.8.4-4", func(s *scene) {
		c, sender := s.listener("c", "t/+", 1, number(ReceiveMaximum, 1)), s.connect("sender")
		sender.publish("t/kept", "m", 1, retain)
		sender.publish("t/waiting", "m", 1)
		c.subscribe("t/+", 2)
		c.receiveAll("t/kept=m qos1", "t/waiting=m qos1", "t/kept=m qos1 retain")
		sender.publish("t/new", "m", 2)
		sender.publish("t/new", "m", 0)
		c.receiveAll("t/new=m qos2", "t/new=m qos0")
	}},
	{"overlapping filters deliver at the highest QoS", "3.3.5-1", "3.3.4-2", func(s *scene) {
		c := s.listener("c", "t/+", 2)
		c.subscribe("t/#", 0)
		s.connect("sender").publish("t/a", "m", 2)
		got := showAll(c.collect())
		s.require(slices.Contains(got, "t/a=m qos2") && len(got) <= 2, "got %q", got)
	}},
	{"UNSUBSCRIBE removes exactly its filters", "2.3.1-7 3.10.4-1 3.10.4-2 3.10.4-4 3.10.4-5 3.10.4-6", "2.2.1-6 3.10.4-1 3.10.4-2 3.10.4-4 3.10.4-5 3.10.4-6 3.11.3-1 3.11.3-2", func(s *scene) {
		c, sender := s.connect("c", durable), s.connect("sender")
		c.ask(SUBSCRIBE, "a/#", 1, and("b", 1), and("c/1", 1))
		c.ask(UNSUBSCRIBE, "never", 0)
		reasons := c.ask(UNSUBSCRIBE, "a/#", 0, and("c/+", 0), and("b", 0))
		s.require(s.version == V311 || slices.Equal(reasons, []Reason{Success, NoSubscriptionExisted, Success}), "UNSUBACK says %v", reasons)
		for range 2 {
			for _, topic := range []string{"a", "a/1", "b", "c/1"} {
				sender.publish(topic, "m", 0)
				sender.publish(topic, "m", 1)
			}
			c.receiveAll("c/1=m qos0", "c/1=m qos1")
			c.disconnect()
			c = s.resume("c")
		}
	}},
	{"UNSUBSCRIBE lets deliveries finish", "3.10.4-3", "3.10.4-3", func(s *scene) {
		c := s.listener("c", "t", 2, durable)
		s.connect("sender").publish("t", "m", 2)
		c.peek("t=m qos2")
		c.ask(UNSUBSCRIBE, "t", 0)
		c.drop()
		s.resume("c").receiveAll("t=m qos2 dup")
	}},
	{"no local keeps a client's own messages away", "", "3.8.3-3", func(s *scene) {
		c, other := s.listener("c", "echo", 1), s.listener("other", "t", 1)
		c.subscribe("t", 1, noLocal)
		for qos := range uint8(2) {
			c.publish("t", "own", qos)
			c.publish("echo", "own", qos)
			other.publish("t", "foreign", qos)
		}
		c.receiveAll("echo=own qos0", "echo=own qos1", "t=foreign qos0", "t=foreign qos1")
		other.receiveAll("t=own qos0", "t=own qos1", "t=foreign qos0", "t=foreign qos1")
	}},
	{"a resumed session keeps the options of its subscriptions", "", "3.1.2-5 3.3.1-13 3.3.4-3 3.8.3-3", func(s *scene) {
		c := s.connect("c", durable)
		c.subscribe("t", 1, noLocal, retainAsPublished, number(SubscriptionIdentifier, 7))
		c.disconnect()
		c = s.resume("c")
		sender := s.connect("sender")
		for qos := range uint8(2) {
			c.publish("t", "own", qos)
			sender.publish("t", "m", qos)
			s.sameProperties(c.receive(fmt.Sprint("t=m qos", qos)), []option{number(SubscriptionIdentifier, 7)})
		}
		sender.publish("t", "m", 1, retain)
		c.receiveAll("t=m qos1 retain")
	}},
	{"messages carry the identifiers of their subscriptions", "", "3.3.4-3 3.3.4-4 3.3.4-5", func(s *scene) {
		c, sender := s.connect("c"), s.connect("sender")
		identifiers := func(want ...uint32) {
			s.Helper()
			var got []uint32
			for _, m := range c.collect() {
				for p := range m.Properties.All() {
					if p.ID == SubscriptionIdentifier {
						got = append(got, p.Int)
					}
				}
			}
			slices.Sort(got)
			s.require(slices.Equal(got, want), "identifiers %v, want %v", got, want)
		}
		sender.publish("t/a", "m", 1, retain)
		c.subscribe("t/+", 1, number(SubscriptionIdentifier, 1))
		c.subscribe("t/#", 1, number(SubscriptionIdentifier, VarintMax))
		identifiers(1, VarintMax)
		for qos := range uint8(2) {
			sender.publish("t/b", "m", qos)
			identifiers(1, VarintMax)
		}
		c.subscribe("t/#", 1, handling(SendNoRetained))
		sender.publish("t/b", "m", 1)
		identifiers(1)
	}},
}

var sharedChecks = []check{
	{"a share has a name and a filter", "", "4.8.2-1 4.8.2-2", func(s *scene) {
		s.refuses("$share//t", "$share/g", "$share/g/", "$share/+/t", "$share/#", "$share/g/a#")
	}},
	{"each share gets a message once", "", "4.8.2-3", func(s *scene) {
		sender := s.connect("sender")
		sender.publish("t/kept", "not for shares", 1, retain)
		members := []*client{s.listener("low", "$share/g/t/+", 0), s.listener("high", "$share/g/t/+", 1)}
		otherName, otherFilter := s.listener("name", "$share/h/t/+", 2), s.listener("filter", "$share/g/t/#", 2)
		for qos := range uint8(3) {
			var want, got []string
			for i := range 6 {
				sender.publish("t/a", fmt.Sprint(i), qos)
				want = append(want, fmt.Sprintf("t/a=%d qos%d", i, qos))
			}
			otherName.receiveAll(want...)
			otherFilter.receiveAll(want...)
			for granted, c := range members {
				for _, p := range c.collect() {
					s.require(p.QoS == min(qos, uint8(granted)), "published at %d, granted %d, delivered at %d", qos, granted, p.QoS)
					got = append(got, string(p.Payload))
				}
			}
			slices.Sort(got)
			s.require(strings.Join(got, "") == "012345", "at QoS %d the members got %q", qos, got)
		}
	}},
	{"a shared QoS 2 message stays with its member", "", "4.8.2-4 4.8.2-5", func(s *scene) {
		chosen := s.listener("chosen", "$share/g/t", 2, durable)
		s.connect("sender").publish("t", "m", 2)
		id := chosen.peek("t=m qos2").ID
		other := s.listener("other", "$share/g/t", 2)
		chosen.drop()
		other.quiet()
		chosen = s.resume("chosen")
		s.require(chosen.peek("t=m qos2 dup").ID == id, "the id has changed")
		s.connect("chosen")
		other.quiet()
	}},
	{"a refused shared message goes to nobody else", "", "4.8.2-6", func(s *scene) {
		chosen := s.listener("chosen", "$share/g/t", 1)
		s.connect("sender").publish("t", "m", 1)
		id := chosen.peek("t=m qos1").ID
		other := s.listener("other", "$share/g/t", 1)
		chosen.send(Packet{Type: PUBACK, ID: id, Reason: UnspecifiedError})
		chosen.disconnect()
		other.quiet()
	}},
}
