package subs

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"weir/node/internal/limits"
	"weir/spec/gate"
)

// stepper is a BacklogOwner.
type stepper struct {
	step       uint64
	backlogged int
	reached    [limits.Count]int
}

func (s *stepper) Step() uint64           { return s.step }
func (s *stepper) Backlogged()            { s.backlogged++ }
func (s *stepper) Reached(l limits.Limit) { s.reached[l]++ }

// ledger records the payloads that each plain subscription and each group gets.
type ledger struct {
	got        map[string]string
	deliveries int
}

func (l *ledger) Deliver(s *Sub, m *Message) bool {
	l.got[string(s.Sid)] += string(m.Payload)
	l.deliveries++
	return true
}

func (l *ledger) subscribe(t *Table, n int, pattern, queue string) {
	for i := range n {
		s := &Sub{Conn: 1, Receiver: l, Pattern: pattern, Sid: fmt.Append(nil, pattern, queue, i)}
		if queue != "" {
			s.Queue, s.Sid = queue+strconv.Itoa(i/2), fmt.Append(nil, queue, i/2)
		}
		t.Subscribe(s)
	}
}

func pacedTable() (*Table, *stepper, *ledger) {
	table, owner := newTable(1), &stepper{}
	table.EnableBacklog(owner)
	return table, owner, &ledger{got: map[string]string{}}
}

func TestMessagesOfServersAreHandedOutInSlicesAndInOrder(t *testing.T) {
	gate.Only(t, "builds a large state")

	const messages = "0123456789"
	for _, c := range []struct {
		name          string
		plain, queued int
		routed        bool
	}{
		{"a burst", 4000, 200, false}, {"a routed burst", 4000, 200, true},
		{"wide", 40_000, 20_000, false}, {"wide and routed", 40_000, 20_000, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			table, owner, l := pacedTable()
			l.subscribe(table, c.plain, "wide", "")
			l.subscribe(table, c.queued, "wide", "q")
			l.subscribe(table, 1, "*", "")
			var queues [][]byte
			if c.routed {
				table.Subscribe(&Sub{Receiver: l, Pattern: "wide", Home: true, Sid: []byte("home")})
				l.subscribe(table, 2, "wide", "unnamed")
				for i := range c.queued / 2 {
					queues = append(queues, fmt.Append(nil, "q", i))
				}
			}
			for i := range messages {
				for _, to := range []string{"wide", "narrow"} {
					m := &Message{Payload: []byte(messages[i : i+1])}
					if c.routed {
						table.RouteLocal(&Outgoing{To: []byte(to), Plain: true, Queues: queues, Message: m})
					} else if table.Send([]byte(to), m) == 0 {
						t.Fatalf("nobody takes message %d", i)
					}
					clear(m.Payload)
				}
			}
			if table.Send([]byte("no.body"), &Message{}) != 0 || owner.backlogged != 1 {
				t.Errorf("a message without receivers is taken, or the backlog was reported %d times", owner.backlogged)
			}
			for more := true; more; more = table.Drain() || l.deliveries > 0 {
				if owner.step++; l.deliveries > 2*FanoutMax {
					t.Fatalf("%d deliveries in step %d", l.deliveries, owner.step)
				}
				l.deliveries = 0
			}
			if got := l.got["*0"]; got != "00112233445566778899" || len(l.got) != c.plain+c.queued/2+1 {
				t.Fatalf("%d receivers; that of both subjects got %q", len(l.got), got)
			}
			delete(l.got, "*0")
			for sid, got := range l.got {
				if got != messages {
					t.Fatalf("%s got %q", sid, got)
				}
			}
		})
	}
}

func TestBurstsWithFewReceiversDoNotWait(t *testing.T) {
	table, owner, l := pacedTable()
	l.subscribe(table, ordinaryWork/2, "a.*", "")
	for i := range 2 * FanoutMax {
		table.Send(fmt.Append(nil, "a.", i), &Message{})
	}
	if owner.backlogged > 0 {
		t.Error("messages wait")
	}
}

func TestCrowdedBacklogSlowsOtherServersAndIsBounded(t *testing.T) {
	gate.Only(t, "builds a large state")

	c, owner := meshedCluster(2, 1), &stepper{}
	there := c.servers[1]
	there.table.EnableBacklog(owner)
	for range GroupsMax + 1 {
		there.subscribe("a", "", false)
	}
	c.slow = map[int]bool{}
	const size = 1 << 20
	m := &Message{Payload: make([]byte, size)}
	for i := range BacklogBytesMax/size + 5 {
		if c.servers[0].table.Route([]byte("a"), m); c.slow[1] != (i >= crowdedBytes/size) {
			t.Fatalf("at message %d the interest is slow: %t", i, c.slow[1])
		}
	}
	for there.table.Drain() {
	}
	got := len(there.got) / (GroupsMax + 1)
	if got != BacklogBytesMax/size || owner.reached[limits.AccountBacklog] != 1 || owner.reached[limits.AccountBacklogFull] != 5 {
		t.Errorf("%d messages arrive; the limits that are reported: %v", got, owner.reached)
	}
	if c.publish(0, "a"); c.slow[1] || there.table.Crowded() {
		t.Error("the interest stays slow")
	}
}

func TestCyclesEndAlthoughTheirMessagesWait(t *testing.T) {
	table, owner, l := pacedTable()
	l.subscribe(table, GroupsMax, "a", "")
	echo := &inbox{then: func(*Sub, *Message) { table.Send([]byte("a"), &Message{}) }}
	echo.sub(table, "echo", "a", "")
	table.Send([]byte("a"), &Message{})
	for i := 0; i < 1000 && table.Drain(); i++ {
	}
	if len(echo.got) != depthMax {
		t.Errorf("%d rounds, want %d", len(echo.got), depthMax)
	}
	if n := owner.reached[limits.RoutingDepth]; n != 1 {
		t.Errorf("the limit was reported %d times", n)
	}
}

func TestQuestionsAboutAWideSubjectAreCheap(t *testing.T) {
	for _, n := range []int{quickMax - 1, quickMax, quickMax + 1, cachedResultMax - 1, cachedResultMax, 20_000} {
		table, _, l := pacedTable()
		l.subscribe(table, n, "a.*", "")
		table.Subscribe(&Sub{Receiver: l, Pattern: "a.b", Home: true})
		to, before := []byte("a.b"), table.Work()
		answers := []bool{table.HasInterest(to), table.Served(to), table.Captured(to), table.RouteHome(to, &Message{}) == 1, !table.Sample(to).Empty()}
		if work := table.Work() - before; slices.Contains(answers, false) || table.Served([]byte("a.c")) || work > 2*cachedResultMax {
			t.Errorf("%d subscriptions: the answers are %v, after %d units of work", n, answers, work)
		}
	}
}

func TestInterestsThatABacklogSlowsAreBounded(t *testing.T) {
	s := newCluster(1, 1).servers[0]
	s.table.EnableBacklog(&stepper{})
	for range GroupsMax + 1 {
		s.subscribe("wide", "", false)
	}
	s.table.Send([]byte("wide"), &Message{Payload: make([]byte, crowdedBytes)})
	for i := range slowedMax + 1 {
		to := strconv.Itoa(i)
		s.subscribe(to, "", false)
		s.table.RouteLocal(&Outgoing{To: []byte(to), Plain: true, Message: &Message{}})
		if slow := s.known[originKey{interestKey: interestKey{pattern: to}}].Slow; slow != (i < slowedMax) {
			t.Fatalf("interest %d is slow: %t", i, slow)
		}
	}
}
