package subs

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func meshedCluster(servers int, seed uint64) *cluster {
	c := newCluster(servers, seed)
	for a := range servers {
		for b := range a {
			c.link(a, b, true)
		}
	}
	return c
}

// TestSpokeClusterSurvivesLostLinks connects and disconnects the servers of a spoke cluster at random. As long as any is linked, exactly
// one announces the streams, and a response of any server reaches the hub exactly once.
func TestSpokeClusterSurvivesLostLinks(t *testing.T) {
	c, random := meshedCluster(3, 1), rand.New(rand.NewPCG(1, 1))
	links, inboxes := map[int]*recorder{}, map[int]*Sub{}
	for _, s := range c.servers {
		s.subscribe("stream", "", true)
	}
	for step := range 300 {
		i := random.IntN(3)
		if s := c.servers[i]; links[i] != nil {
			s.table.Leafs.Unlink(&links[i].link)
			s.table.Unsubscribe(inboxes[i])
			delete(links, i)
		} else {
			links[i] = newRecorder(9, true)
			links[i].link.Self = id(i)
			s.table.Leafs.Link(&links[i].link)
			s.table.Leafs.AnnounceInitial(&links[i].link, 100)
			inboxes[i] = &Sub{Conn: 9, Receiver: s, Pattern: "inbox", Link: true, Upstream: true, Home: true, Origin: "9"}
			s.table.Subscribe(inboxes[i])
		}
		announced, delivered := "", 0
		c.publish(random.IntN(3), "inbox")
		for i, s := range c.servers {
			if delivered += len(s.got); links[i] != nil {
				announced += strings.Trim(shownKeys(links[i].known), "[]")
			}
		}
		if want := min(len(links), 1); delivered != want || announced != strings.Repeat("stream  home 1", want) {
			t.Fatalf("step %d, %d links: %d deliveries, announced %q", step, len(links), delivered, announced)
		}
	}
}

func TestQueueMembersBehindLinksAreEquallyLikely(t *testing.T) {
	c := meshedCluster(3, 1)
	for i, s := range c.servers {
		sub := &Sub{Conn: 9, Receiver: s, Pattern: "a", Queue: "q", Link: true, Members: 2, Origin: fmt.Sprint("spoke", i)}
		s.table.Subscribe(sub)
		s.table.SetLag(sub, Behind)
		s.table.SetMembers(sub, []uint32{1, 3, 6}[i])
	}
	for origin, want := range map[string][]int{"": {400, 1200, 2400}, "spoke2": {1000, 3000, 0}} {
		c.publish(0, "nothing") // clears what the servers got
		for range 4000 {
			c.servers[0].table.Route([]byte("a"), &Message{From: 1, Origin: []byte(origin)})
		}
		for i, s := range c.servers {
			if got := len(s.got); got < want[i]*85/100 || got > want[i]*115/100 {
				t.Errorf("from %q: spoke %d gets %d messages, want about %d", origin, i, got, want[i])
			}
		}
	}
}
