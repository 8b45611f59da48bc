package subs

import (
	"fmt"
	"testing"

	"weir/spec/gate"
	"weir/spec/ident"
)

// bridge passes messages on to another table, as a service import does.
type bridge struct {
	to      *Table
	untaken int
}

func (b *bridge) Deliver(_ *Sub, m *Message) bool {
	crossed := *m
	taken, rest := b.to.Cross(m.To, &crossed)
	if rest != nil {
		rest.Untaken = func() { b.untaken++ }
	}
	return taken > 0
}

// cross adds a table that gets the messages of another on the subject a.
func cross(from *Table) *bridge {
	b := &bridge{}
	b.to, _, _ = pacedTable()
	from.Subscribe(&Sub{Receiver: b, Pattern: "a", Home: true})
	return b
}

func TestMessagesCrossTablesInSlicesAndInOrder(t *testing.T) {
	gate.Only(t, "builds a large state")

	const messages = "012"
	for _, c := range []struct {
		name          string
		tables, subs  int
		chain, client bool
	}{
		{"wide, from a client", 1, 3 * FanoutMax, false, true}, {"wide, from the server", 1, 3 * FanoutMax, false, false},
		{"many tables, from a client", 50, 1000, false, true}, {"many tables, from the server", 50, 1000, false, false},
		{"a chain, from a client", 10, 5000, true, true}, {"a chain, from the server", 10, 5000, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			root, owner, l := pacedTable()
			from := root
			for i := range c.tables {
				to := cross(from).to
				for j := range c.subs {
					to.Subscribe(&Sub{Conn: ident.Conn(j), Receiver: l, Pattern: "a", Sid: fmt.Append(nil, i, j)}) // the first is the server's
				}
				if c.chain {
					from = to
				}
			}
			step := func() {
				if owner.step++; l.deliveries > 2*FanoutMax {
					t.Fatalf("%d deliveries in step %d", l.deliveries, owner.step)
				}
				l.deliveries = 0
			}
			for i := range messages {
				m := &Message{Payload: []byte(messages[i : i+1])}
				if !c.client {
					root.Send([]byte("a"), m)
					clear(m.Payload)
					continue
				}
				_, rest := root.RouteInParts([]byte("a"), m)
				clear(m.Payload)
				for step(); rest.Continue(); {
					step()
				}
				step()
			}
			for step(); root.Drain(); {
				step()
			}
			if step(); len(l.got) != c.tables*c.subs {
				t.Fatalf("%d subscriptions got messages, want %d", len(l.got), c.tables*c.subs)
			}
			for sid, got := range l.got {
				if got != messages {
					t.Fatalf("%s got %q", sid, got)
				}
			}
		})
	}
}

func TestEveryCrossingLearnsWhetherItsMessageWasTaken(t *testing.T) {
	for _, taken := range []bool{false, true} {
		root, _, _ := pacedTable()
		near := cross(root)
		far, refused, p := cross(near.to), cross(near.to), &picky{}
		for range GroupsMax + 1 {
			s := &Sub{Conn: 1, Receiver: p, Pattern: "a"}
			if far.to.Subscribe(s); taken {
				p.takes = s
			}
			refused.to.Subscribe(&Sub{Conn: 1, Receiver: p, Pattern: "a"})
		}
		_, rest := root.RouteInParts([]byte("a"), &Message{})
		untaken, want := 0, 1-int(one(taken))
		for rest.Untaken = func() { untaken++ }; rest.Continue(); {
		}
		if untaken != want || near.untaken != want || far.untaken != want || refused.untaken != 1 {
			t.Errorf("taken: %t; reports: %d, near %d, far %d, refused %d", taken, untaken, near.untaken, far.untaken, refused.untaken)
		}
	}
}
