package subs

import (
	"fmt"
	"runtime"
	"testing"
)

// routeAll hands out a message of a client, or of the server, to the end.
func routeAll(table *Table, to string, ofClient bool) {
	m := &Message{Payload: []byte("x")}
	if !ofClient {
		table.Send([]byte(to), m)
		for table.Drain() {
		}
		return
	}
	_, rest := table.RouteInParts([]byte(to), m)
	for rest != nil && rest.Continue() {
	}
}

func TestLargeQueueGroupCostsOneDelivery(t *testing.T) {
	for _, members := range []int{cachedResultMax + 1, GroupsMax - 1, GroupsMax, 3 * GroupsMax} {
		table, _, l := pacedTable()
		l.subscribe(table, 1, "jobs.>", "")
		for i := range members {
			table.Subscribe(&Sub{Conn: 1, Receiver: l, Pattern: "jobs.*.run", Queue: "q", Sid: fmt.Append(nil, i)})
		}
		for range asksBeforeCaching + 1 {
			routeAll(table, "jobs.first.run", true)
		}

		const messages = 200
		before := table.Work()
		l.got, l.deliveries = map[string]string{}, 0
		for i := range messages {
			l.subscribe(table, 1, fmt.Sprint("inbox.", i, ".*"), "") // it has nothing to do with the result
			routeAll(table, fmt.Sprint("jobs.", i, ".run"), i%2 == 0)
		}
		if work := table.Work() - before; work > messages*cachedResultMax/10 {
			t.Errorf("%d members: %d messages take %d units of work", members, messages, work)
		}
		if l.deliveries != 2*messages || len(l.got) < messages/2 {
			t.Errorf("%d members: %d deliveries to %d subscriptions", members, l.deliveries, len(l.got))
		}
	}
}

func TestGroupThatKeepsChangingIsNotCached(t *testing.T) {
	table, _, l := pacedTable()
	join := func() { table.Subscribe(&Sub{Conn: 1, Receiver: l, Pattern: "a", Queue: "q"}) }
	for range 2 * cachedResultMax {
		join()
	}
	for range 2 * largeSlots {
		join()
		for range 3 {
			routeAll(table, "a", true)
		}
	}
	for i, e := range table.index.large.entries {
		if e.result != nil {
			t.Errorf("entry %d holds a result that was asked for only three times", i)
		}
	}
	if l.deliveries != 3*2*largeSlots {
		t.Errorf("%d deliveries for %d messages", l.deliveries, 3*2*largeSlots)
	}
}

// A group may change right after it has been cached, so caching must cost little.
func TestCachingAGroupAllocatesItsMembersOnce(t *testing.T) {
	const members, rounds, pointerBytes = 3000, 20, 8
	table, _, l := pacedTable()
	join := func() { table.Subscribe(&Sub{Conn: 1, Receiver: l, Pattern: "a", Queue: "q"}) }
	for range members {
		join()
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range rounds {
		join()
		for range asksBeforeCaching + 1 {
			table.Match([]byte("a"))
		}
	}
	runtime.ReadMemStats(&after)
	// The race detector doubles what slices.Grow allocates.
	if bytes := (after.TotalAlloc - before.TotalAlloc) / rounds; bytes > 3*members*pointerBytes {
		t.Errorf("caching %d members allocates %d bytes", members, bytes)
	}
}

func TestCachedLargeGroupFollowsItsMembers(t *testing.T) {
	for _, members := range []int{2 * cachedResultMax, 2 * GroupsMax} {
		c, p := meshedCluster(2, 1), &picky{}
		c.slow = map[int]bool{}
		table := c.servers[1].table
		table.EnableBacklog(&stepper{})
		for range members {
			table.Subscribe(&Sub{Conn: 1, Receiver: p, Pattern: "a", Queue: "q"})
		}
		for round := range 3 {
			p.takes, p.copies = &Sub{Conn: 1, Receiver: p, Pattern: "a", Queue: "q"}, 0
			table.Subscribe(p.takes)
			const repeats = asksBeforeCaching/3 + 2 // the last messages find the result in the cache
			for range repeats {
				routeAll(table, "a", true)
				routeAll(table, "a", false)
				routeAll(c.servers[0].table, "a", true)
				for table.Drain() {
				}
			}
			table.Unsubscribe(p.takes)
			routeAll(table, "a", true)
			if p.copies != 3*repeats {
				t.Errorf("%d members, round %d: the only willing member gets %d of %d messages", members, round, p.copies, 3*repeats)
			}
		}
	}
}

func TestCachedWideSubjectReachesEverySubscription(t *testing.T) {
	const subscriptions, messages = 2*FanoutMax + 1, 8
	table, _, l := pacedTable()
	l.subscribe(table, subscriptions, "a", "")
	for i := range messages {
		routeAll(table, "a", i%2 == 0)
	}
	if l.deliveries != subscriptions*messages || len(l.got) != subscriptions {
		t.Errorf("%d deliveries to %d subscriptions", l.deliveries, len(l.got))
	}
}
