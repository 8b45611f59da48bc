package subs

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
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

// workers is a receiver whose subscriptions end after one message if they have a Max.
type workers struct {
	table      *Table
	deliveries int
}

func (w *workers) Deliver(s *Sub, _ *Message) bool {
	w.deliveries++
	if s.Max > 0 {
		w.table.Unsubscribe(s)
	}
	return true
}

func TestChangeOfALargeGroupCostsTheSameAtAnySize(t *testing.T) {
	const rounds, workMax = 200, 100
	for _, members := range []int{2 * cachedResultMax, 3 * GroupsMax} {
		table, _, _ := pacedTable()
		w := &workers{table: table}
		join := func(queue string, most uint64) *Sub {
			s := &Sub{Conn: 1, Receiver: w, Pattern: "a", Queue: queue, Max: most}
			table.Subscribe(s)
			return s
		}
		var group []*Sub
		for range members {
			group = append(group, join("q", 0))
		}
		replaceMember := func(i int) {
			table.Unsubscribe(group[i])
			group[i] = join("q", 0)
		}
		for i := range asksBeforeCaching + 1 { // the group is cached although it never rests
			replaceMember(i)
			routeAll(table, "a", true)
		}

		var visitor *Sub
		visit := func(queue string) func(int) {
			return func(i int) {
				if i%2 == 0 {
					visitor = join(queue, 0)
				} else {
					table.Unsubscribe(visitor)
				}
			}
		}
		for _, c := range []struct {
			name       string
			change     func(round int)
			deliveries int
		}{
			{name: "a member is replaced", change: replaceMember, deliveries: rounds},
			{name: "a plain subscription comes and goes", change: visit(""), deliveries: rounds + rounds/2},
			{name: "another group comes and goes", change: visit("r"), deliveries: rounds + rounds/2},
			{name: "a subscription ends during a delivery", change: func(int) { join("r", 1) }, deliveries: 2 * rounds},
		} {
			before := table.Work()
			w.deliveries = 0
			for i := range rounds {
				c.change(i)
				routeAll(table, "a", i%3 == 0)
			}
			if work := (table.Work() - before) / rounds; work > workMax || w.deliveries != c.deliveries {
				t.Errorf("%d members, %s: a round takes %d units of work; %d deliveries, want %d", members, c.name, work, w.deliveries, c.deliveries)
			}
		}
	}
}

func TestFirstMessagesSortALargeGroupOnce(t *testing.T) {
	const members, messages = 5 * GroupsMax, 10
	table, _, l := pacedTable()
	for range members {
		table.Subscribe(&Sub{Conn: 1, Receiver: l, Pattern: "a", Queue: "q"})
	}

	before := table.Work()
	for i := range messages {
		routeAll(table, "a", i%2 == 0)
	}
	if work := int(table.Work() - before); work > members*3/2 || l.deliveries != messages {
		t.Errorf("%d messages to %d members take %d units of work, and make %d deliveries", messages, members, work, l.deliveries)
	}
}

// places says in which list of a result each subscription is. It fails the test for an empty group, or a subscription that is listed twice.
func places(t *testing.T, r *Result) map[*Sub]string {
	all := map[*Sub]string{}
	note := func(place string, list []*Sub) {
		for _, s := range list {
			if all[s] != "" {
				t.Fatalf("a subscription is in %s and in %s", all[s], place)
			}
			all[s] = place
		}
	}
	note("Plain", r.Plain)
	note("Remotes", r.Remotes)
	for _, g := range r.Groups {
		if len(g.Members)+len(g.Links)+len(g.Remotes) == 0 {
			t.Fatalf("the group %q is empty", g.Name)
		}
		note("Members of "+g.Name, g.Members)
		note("Links of "+g.Name, g.Links)
		note("Remotes of "+g.Name, g.Remotes)
	}
	return all
}

func TestLargeResultEqualsTheMatchesAfterAnyChanges(t *testing.T) {
	for _, members := range []int{cachedResultMax + 100, 2*GroupsMax + 1} {
		random := rand.New(rand.NewPCG(uint64(members), 0))
		draw := func(choices ...string) string { return choices[random.IntN(len(choices))] }
		table, w := meshedCluster(2, 1).servers[0].table, &workers{}
		var all []*Sub
		for range members {
			all = append(all, &Sub{Conn: 1, Receiver: w, Pattern: "a.*", Queue: "q"})
			table.Subscribe(all[len(all)-1])
		}
		for range 12 {
			all = append(all, &Sub{Conn: 1, Receiver: w, Pattern: draw("a.*", "a.1", ">"), Queue: draw("", "q", "r", "s"), Link: random.IntN(4) == 0})
		}

		compared := 0
		for range 150 {
			table.index.depth = random.IntN(8) / 7 // sometimes the changes happen during a delivery
			for range random.IntN(6) {
				pool := all
				if random.IntN(2) == 0 {
					pool = all[members:]
				}
				switch s := pool[random.IntN(len(pool))]; {
				case random.IntN(5) == 0:
					table.SetInterest(2, &Interest{Pattern: "a.*", Queue: draw("", "q", "r"), Count: random.Uint64N(2)})
				case s.Active():
					table.Unsubscribe(s)
				case table.index.depth == 0:
					table.Subscribe(s)
				}
			}
			table.index.depth *= random.IntN(2)

			to := []byte(draw("a.1", "a.2"))
			found, _ := table.subs.Find(to, math.MaxInt)
			got, _ := table.largeResult(to, found)
			if got == nil {
				continue
			}
			compared++
			var want Result
			want.set(table.AppendMatches(nil, to))
			if !maps.Equal(places(t, got), places(t, &want)) || len(got.Peers) != len(want.Peers) {
				t.Fatalf("%d members: the cached result differs from the matches", members)
			}
		}
		if compared < 50 {
			t.Errorf("%d members: only %d lookups had a cached result", members, compared)
		}
	}
}

func TestResultThatAFanoutStillReadsDoesNotChange(t *testing.T) {
	table, _, l := pacedTable()
	l.subscribe(table, 2*GroupsMax-2, "a", "q")
	for range 4 {
		routeAll(table, "a", true)
	}

	l.deliveries = 0
	_, rest := table.RouteInParts([]byte("a"), &Message{})
	if rest == nil || rest.source == nil {
		t.Fatal("the message is not being handed out from a cached result")
	}
	before := places(t, rest.source)
	table.Unsubscribe(rest.cached[0].Members[0])
	table.Subscribe(&Sub{Conn: 1, Receiver: l, Pattern: "a", Queue: rest.cached[0].Name})
	if !maps.Equal(places(t, rest.source), before) {
		t.Error("the result has changed")
	}
	for rest.Continue() {
	}
	if l.deliveries != GroupsMax-1 {
		t.Errorf("%d of %d groups get the message", l.deliveries, GroupsMax-1)
	}
}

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
