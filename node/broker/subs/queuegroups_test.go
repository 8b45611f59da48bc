package subs

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/spec/ident"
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
				// Each server says that the pattern is a stream's, which attracts no message.
				keys, isStored := strings.CutPrefix(strings.Trim(shownKeys(links[i].known), "[]"), StoredPrefix+"stream ")
				if !isStored {
					t.Fatalf("step %d: server %d announces only %q", step, i, keys)
				}
				announced += strings.TrimRight(strings.TrimLeft(keys, " "), "0123456789") // without the weight
			}
		}
		if want := min(len(links), 1); delivered != want || announced != strings.Repeat("stream  home ", want) {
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

// shares sends 250 copies of a message on "a" from the first server, and returns the share of each server, rounded to a multiple of 20%.
func (c *cluster) shares(m Message) string {
	c.publish(0, "nothing") // clears what the servers got
	for range 250 {
		_, remainder := c.servers[0].table.RouteInParts([]byte("a"), &m)
		for remainder != nil && remainder.Continue() {
		}
	}

	var percent []int
	for _, s := range c.servers {
		percent = append(percent, (len(s.got)+25)/50*20)
	}
	return fmt.Sprint(percent)
}

func TestQueueMembersInAClusterAreEquallyLikely(t *testing.T) {
	for _, c := range []struct {
		name    string
		members []int
		message Message
		full    ident.Server // the route to it
		want    string
	}{
		{"a client", []int{1, 3, 1}, Message{From: 7}, 0, "[20 60 20]"},
		{"the server", []int{3, 1, 1}, Message{}, 0, "[60 20 20]"},
		{"no local member", []int{0, 4, 1}, Message{From: 7}, 0, "[0 80 20]"},
		{"more than a slice", []int{GroupsMax, 3 * GroupsMax, GroupsMax}, Message{From: 7}, 0, "[20 60 20]"},
		{"a hub has chosen the server", []int{1, 3, 1}, Message{From: 7, Near: true}, 0, "[100 0 0]"},
		{"the members that it has chosen have left", []int{0, 4, 1}, Message{From: 7, Near: true, Chosen: true, Groups: []byte("q")}, 0, "[0 100 0]"},
		{"it has not chosen the group here", []int{0, 4, 1}, Message{From: 7, Near: true, Chosen: true}, 0, "[0 0 0]"},
		{"a client waits for a full route", []int{1, 3, 1}, Message{From: 7}, id(1), "[20 60 20]"},
		{"the server avoids it", []int{2, 5, 3}, Message{}, id(1), "[40 0 60]"},
	} {
		cluster := meshedCluster(3, 1)
		cluster.servers[0].table.Cluster.RouteKeepsUp = func(to ident.Server) bool { return to != c.full }
		for i, s := range cluster.servers {
			if i == 0 {
				for range c.members[i] {
					s.subscribe("a", "q", false)
				}
			} else {
				s.table.SetMembers(s.subscribe("a", "q", false), uint32(c.members[i]))
			}
		}
		if got := cluster.shares(c.message); got != c.want {
			t.Errorf("%s: shares of %s%%, want %s", c.name, got, c.want)
		}
	}
}

// forbidden is a client that may not have any message.
type forbidden struct{}

func (forbidden) Deliver(*Sub, *Message) bool { return false }

func TestRefusedMessageGoesRoundTheServersOnce(t *testing.T) {
	c := meshedCluster(5, 1)
	for _, s := range c.servers {
		s.table.Subscribe(&Sub{Conn: 1, Receiver: forbidden{}, Pattern: "a", Queue: "q"})
	}
	if c.publish(0, "a"); c.frames != 5 {
		t.Errorf("a message that nobody takes needs %d frames, want 5", c.frames)
	}

	for _, s := range c.servers {
		willing := s.subscribe("a", "q", false)
		if c.shares(Message{From: 7}); len(s.got) != 250 {
			t.Errorf("the only willing member, on server %d, gets %d of 250 messages", s.number, len(s.got))
		}
		s.table.Unsubscribe(willing)
	}
}

func TestSuccessorOutweighsASilentPrimary(t *testing.T) {
	spoke := meshedCluster(2, 1)
	var links []*recorder
	for i, s := range spoke.servers {
		links = append(links, newRecorder(9, true))
		links[i].link.Self = id(i)
		s.table.Leafs.Link(&links[i].link)
		s.table.Subscribe(&Sub{Conn: 9, Receiver: s, Pattern: "inbox", Link: true, Upstream: true, Home: true, Origin: "9"})
		s.subscribe("a", "", true)
	}
	expect := func(when, want string) {
		hub := meshedCluster(2, 1)
		for i, s := range hub.servers {
			if weight := links[i].known["a "+HomeGroup]; weight > 0 {
				s.table.Subscribe(&Sub{Conn: 9, Receiver: s, Pattern: "a", Queue: SpokeGroupPrefix + "x", Link: true, Members: uint32(weight), Origin: "x"})
			}
		}
		if got := hub.shares(Message{From: 7}); got != want {
			t.Errorf("%s: shares of %s%%, want %s", when, got, want)
		}
	}

	expect("at first", "[100 0]")
	spoke.link(0, 1, false)
	expect("without the primary", "[0 100]")
	spoke.servers[1].table.Leafs.SetMinority(true)
	expect("with the successor in a minority", "[100 0]")
}

func silentAre(servers ...ident.Server) func(ident.Server) bool {
	return func(server ident.Server) bool { return slices.Contains(servers, server) }
}

func TestMembersOnSilentServersComeLast(t *testing.T) {
	second, both := silentAre(id(1)), silentAre(id(1), id(2))
	for _, c := range []struct {
		name           string
		clients, links [3]uint32 // members on each server
		queue          string
		silent         func(ident.Server) bool
		want           string
	}{
		{name: "the others share its work", clients: [3]uint32{2, 5, 3}, silent: second, want: "[40 0 60]"},
		{name: "only a remote member is left", clients: [3]uint32{0, 4, 1}, silent: second, want: "[0 0 100]"},
		{name: "only a local member is left", clients: [3]uint32{1, 4, 4}, silent: both, want: "[100 0 0]"},
		{name: "all members are silent", clients: [3]uint32{0, 4, 1}, silent: both, want: "[0 80 20]"},
		{name: "a local link is left", clients: [3]uint32{0, 1, 0}, links: [3]uint32{1, 0, 0}, silent: second, want: "[100 0 0]"},
		{name: "a remote link is left", clients: [3]uint32{0, 1, 0}, links: [3]uint32{0, 3, 1}, silent: second, want: "[0 0 100]"},
		{name: "a link is silent too", clients: [3]uint32{0, 1, 0}, links: [3]uint32{0, 0, 1}, silent: both, want: "[0 100 0]"},
		{name: "the other links share its work", links: [3]uint32{2, 5, 3}, silent: second, want: "[40 0 60]"},
		{name: "all links are silent", links: [3]uint32{0, 4, 1}, silent: both, want: "[0 80 20]"},
		{name: "a spoke keeps its primary", links: [3]uint32{0, 4, 1}, queue: SpokeGroupPrefix + "x", silent: second, want: "[0 100 0]"},
	} {
		cluster, queue := meshedCluster(3, 1), cmp.Or(c.queue, "q")
		for i, s := range cluster.servers {
			for range c.clients[i] {
				s.subscribe("a", queue, false)
			}
			if c.links[i] > 0 {
				s.table.Subscribe(&Sub{Conn: 9, Receiver: s, Pattern: "a", Queue: queue, Link: true, Members: c.links[i], Origin: fmt.Sprint("spoke", i)})
			}
		}

		cluster.servers[0].table.Cluster.RouteSilent = c.silent
		for _, m := range []Message{{From: 7}, {}} {
			if got := cluster.shares(m); got != c.want {
				t.Errorf("%s, from connection %d: shares of %s%%, want %s", c.name, m.From, got, c.want)
			}
		}
	}
}

func TestRefusedMessageGoesRoundASilentServer(t *testing.T) {
	c := meshedCluster(4, 1)
	for _, s := range c.servers[:2] {
		s.table.Subscribe(&Sub{Conn: 1, Receiver: forbidden{}, Pattern: "a", Queue: "q"})
		s.table.Cluster.RouteSilent = silentAre(id(2))
	}
	c.servers[2].subscribe("a", "q", false)
	c.servers[3].subscribe("a", "q", false)
	if got, want := c.shares(Message{From: 7}), "[0 0 0 100]"; got != want {
		t.Errorf("shares of %s%%, want %s", got, want)
	}
}

// TestSilentMemberSetsNoPace: a consumer that went on for the sake of a member that gets nothing would flood the other members.
func TestSilentMemberSetsNoPace(t *testing.T) {
	c := meshedCluster(2, 1)
	keepsUp := func(silent ...ident.Server) bool {
		behind, hasRoom := func(*Sub) bool { return false }, func(ident.Server) bool { return true }
		return c.servers[0].table.Match([]byte("a")).KeepsUp(behind, hasRoom, silentAre(silent...))
	}

	c.servers[1].subscribe("a", "q", false)
	if !keepsUp(id(1)) {
		t.Error("the only member does not count while its server is silent")
	}
	c.servers[0].subscribe("a", "q", false)
	if silent, heard := keepsUp(id(1)), keepsUp(); silent || !heard {
		t.Errorf("beside a member that is behind, a silent member keeps up: %v, and one that is heard: %v", silent, heard)
	}
}

// discardingMesh drops what it is given.
type discardingMesh struct{}

func (discardingMesh) Announce(*Interest)                   {}
func (discardingMesh) Forward(ident.Server, *Outgoing) bool { return true }

func TestAvoidingASilentServerAllocatesNothing(t *testing.T) {
	c := meshedCluster(3, 1)
	c.servers[1].subscribe("a", "q", false)
	c.servers[2].subscribe("a", "q", false)
	table := c.servers[0].table
	table.Cluster.mesh, table.Cluster.RouteSilent = discardingMesh{}, silentAre(id(1))

	to, m := []byte("a"), &Message{From: 7}
	if n := testing.AllocsPerRun(100, func() { table.Route(to, m) }); n != 0 {
		t.Errorf("%v allocations for each message", n)
	}
}

// linkWithMember gives a server a link with a member of the group "q", which the link passes on only if it is allowed.
func (s *server) linkWithMember(allowed bool) *Sub {
	member := &Sub{Conn: 9, Receiver: forbidden{}, Pattern: "a", Queue: "q", Link: true, Origin: fmt.Sprint("spoke", s.number)}
	if allowed {
		member.Receiver = s
	}
	s.table.Subscribe(member)
	return member
}

func TestRefusedMessageFindsTheOnlyLinkThatTakesIt(t *testing.T) {
	for willing := range 4 {
		c := meshedCluster(4, 1)
		for i, s := range c.servers {
			s.linkWithMember(i == willing)
		}
		if c.shares(Message{From: 7}); len(c.servers[willing].got) != 250 {
			t.Errorf("the link of server %d gets %d of 250 messages", willing, len(c.servers[willing].got))
		}
	}

	c := meshedCluster(4, 1)
	for _, s := range c.servers {
		s.linkWithMember(false)
	}
	if c.publish(0, "a"); c.frames > 4 {
		t.Errorf("a message that no link takes needs %d frames, want at most 4", c.frames)
	}
}

func TestRefusedMessageDoesNotReturnToItsSpoke(t *testing.T) {
	c := meshedCluster(3, 1)
	c.servers[1].linkWithMember(false)
	c.servers[2].linkWithMember(true)
	if got := c.shares(Message{From: 7, Origin: []byte("spoke2")}); got != "[0 0 0]" {
		t.Errorf("shares of %s%%, want none", got)
	}
}

// The far end of a link gives each copy to its plain subscriptions, whichever groups the copy names.
func TestMessageThatIsPassedOnDoesNotCrossALinkTwice(t *testing.T) {
	for name, m := range map[string]Message{
		"of a client": {From: 7},
		"of the hub":  {From: 7, Near: true, Chosen: true, Groups: []byte("q")},
	} {
		c := meshedCluster(3, 1)
		for _, s := range c.servers[1:] {
			s.table.Subscribe(&Sub{Conn: 1, Receiver: forbidden{}, Pattern: "a", Queue: "q"})
		}
		last := c.servers[2]
		member := last.linkWithMember(true)
		last.table.Subscribe(&Sub{Conn: member.Conn, Receiver: last, Pattern: "a", Link: true, Origin: member.Origin})

		for range 50 {
			c.publish(0, "nothing") // clears what the servers got
			c.servers[0].table.Route([]byte("a"), new(m))
			// The first frame serves both subscriptions with one copy. The hub sends the plain copy over the server's own link.
			inFirstFrame := !m.Near && c.frames == 1
			if slices.Contains(last.got, member) && !inFirstFrame {
				t.Fatalf("a message %s crosses the link for the group in a copy of its own, after %d frames", name, c.frames)
			}
		}
	}
}
