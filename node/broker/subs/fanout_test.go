package subs

import (
	"fmt"
	"testing"

	"weir/spec/gate"
)

// TestVeryManyQueueGroupsAreServedInParts has groups with members on the publisher's server, on another, and on both.
func TestVeryManyQueueGroupsAreServedInParts(t *testing.T) {
	gate.Only(t, "builds a large state")

	const groups = 2 * GroupsMax
	c := meshedCluster(2, 1)
	c.slow = map[int]bool{}
	here, there := c.servers[0], c.servers[1]
	there.table.EnableBacklog(&stepper{})
	join := func(s *server, queue string) *Sub {
		sub := &Sub{Conn: 1, Receiver: s, Pattern: "a", Queue: queue}
		s.table.Subscribe(sub)
		return sub
	}
	for i := range groups {
		if i%3 != 0 {
			join(here, fmt.Sprint("q", i))
		}
		if i%3 != 1 {
			join(there, fmt.Sprint("q", i))
		}
	}
	join(there, "")
	leaves := join(here, "leaves")
	here.table.Subscribe(&Sub{Conn: 9, Receiver: here, Pattern: "a", Queue: "linked", Link: true, Origin: "spoke"})

	_, rest := here.table.RouteInParts([]byte("a"), &Message{Subject: []byte("a")})
	if rest == nil || len(here.got) > 0 {
		t.Fatalf("%d local subscriptions are served in the step that sorts them", len(here.got))
	}
	here.table.Unsubscribe(leaves)
	got := map[string]int{}
	for more := true; more; {
		more = rest.Continue()
		more = there.table.Drain() || more
		if n := len(here.got) + len(there.got); n > GroupsMax {
			t.Fatalf("%d groups are served in one step", n)
		}
		for _, s := range append(here.got, there.got...) {
			if got[s.Queue]++; got[s.Queue] > 1 || s == leaves {
				t.Fatalf("group %q got the message %d times", s.Queue, got[s.Queue])
			}
		}
		here.got, there.got = nil, nil
	}
	if len(got) != groups+2 {
		t.Errorf("%d groups and subscriptions got the message, want %d", len(got), groups+2)
	}
}

// oneCopy is a link, which sends a message once for all subscriptions that take it.
type oneCopy struct {
	deferred      Deferred
	taken, copies int
}

func (l *oneCopy) Deliver(_ *Sub, m *Message) bool {
	if l.taken++; l.deferred.Run == nil {
		l.deferred.Run = func() { l.copies, l.deferred.Run = l.copies+1, nil }
		m.Defer(&l.deferred)
	}
	return true
}

func TestLinkSendsOneCopyOfAMessageInParts(t *testing.T) {
	gate.Only(t, "builds a large state")

	const groups = selectedMax
	for linked := range 2 { // at the publisher's server, and at the other
		c, link := meshedCluster(2, 1), &oneCopy{}
		c.slow = map[int]bool{}
		for i := range groups + 1 {
			s := &Sub{Conn: 9, Receiver: link, Pattern: "a", Link: true, Origin: "spoke"}
			if i > 0 {
				s.Queue = fmt.Sprint("q", i)
			}
			c.servers[linked].table.Subscribe(s)
		}
		there := c.servers[1].table
		there.EnableBacklog(&stepper{})
		_, rest := c.servers[0].table.RouteInParts([]byte("a"), &Message{})
		for _, slice := range []func() bool{rest.Continue, there.Drain} {
			for more := true; more; {
				before := link.taken
				if more = slice(); link.taken-before > GroupsMax {
					t.Fatalf("%d groups are served in one step", link.taken-before)
				}
			}
		}
		if link.copies != 1 || link.taken != groups+1 {
			t.Errorf("server %d: %d copies for %d subscriptions", linked, link.copies, link.taken)
		}
	}
}

// picky refuses messages for all subscriptions but one.
type picky struct {
	takes           *Sub
	offered, copies int
}

func (p *picky) Deliver(s *Sub, _ *Message) bool {
	if p.offered++; s == p.takes {
		p.copies++
	}
	return s == p.takes
}

func TestLargeQueueGroupIsOfferedAMessageInParts(t *testing.T) {
	gate.Only(t, "builds a large state")

	const members = 3 * GroupsMax
	for _, taker := range []string{"nobody", "client", "server", "link"} {
		c, p := meshedCluster(2, 1), &picky{}
		c.slow = map[int]bool{}
		here, there := c.servers[0].table, c.servers[1]
		for i := range 2 * members {
			s := &Sub{Conn: 1, Receiver: p, Pattern: "a", Queue: "q"}
			if i >= members {
				s.Link, s.Origin = true, "spoke"
			}
			if here.Subscribe(s); taker == "client" && i == 7 || taker == "link" && i == members+7 {
				p.takes = s
			}
		}
		if taker == "client" || taker == "server" {
			there.subscribe("a", "q", false)
		}
		_, rest := here.RouteInParts([]byte("a"), &Message{})
		untaken, offered := 0, p.offered
		rest.Untaken = func() { untaken++ }
		for more := true; more; offered += p.offered {
			p.offered = 0
			if more = rest.Continue(); p.offered > GroupsMax {
				t.Fatalf("%s: %d members are asked in one step", taker, p.offered)
			}
		}
		if p.copies+len(there.got)+untaken != 1 || (untaken == 1) != (taker == "nobody") || (len(there.got) == 1) != (taker == "server") {
			t.Errorf("%s: taken %d times here and %d times there, reported as untaken %d times", taker, p.copies, len(there.got), untaken)
		}
		if taker == "nobody" && offered != 2*members {
			t.Errorf("%d members were asked, want %d", offered, 2*members)
		}
	}
}
