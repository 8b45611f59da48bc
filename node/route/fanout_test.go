package route

import (
	"fmt"
	"testing"
)

// TestVeryManyQueueGroupsAreServedInParts has groups with members on the publisher's server, on another, and on both.
func TestVeryManyQueueGroupsAreServedInParts(t *testing.T) {
	const groups = 2 * GroupsMax
	c := meshedCluster(2, 1)
	c.slow = map[int]bool{}
	here, there := c.servers[0], c.servers[1]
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
	leaves, link := join(here, "leaves"), &Sub{Conn: 9, Receiver: here, Pattern: "a", Queue: "linked", Link: true, Origin: "spoke"}
	here.table.Subscribe(link)

	_, rest := here.table.RouteInParts([]byte("a"), &Message{Subject: []byte("a")})
	if rest == nil || len(here.got) != 1 || here.got[0] != link {
		t.Fatalf("%d local subscriptions are served in the first step, want only the link", len(here.got))
	}
	here.table.Unsubscribe(leaves)
	got := map[string]int{}
	for more := true; more; {
		more = rest.Continue()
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
