package integration

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// succession is a cluster whose stream has just lost its leader. A test decides in which order things happen to the survivors.
type succession struct {
	*cluster
	survivors []int
	ticks     []int // of each survivor
}

func newSuccession(t *testing.T, servers int) *succession {
	t.Helper()
	s := &succession{cluster: newCluster(t, servers), ticks: make([]int, servers-1)}
	s.create("S", servers)
	s.run(5)
	s.expect(0, "S", "keeps the stream awake", `"seq"`)

	leader := int(s.leaderOf("S")[1] - '1')
	s.down[leader] = true
	for i, r := range s.rigs {
		if i != leader {
			s.survivors = append(s.survivors, i)
			r.node.Step(event.Input{Kind: event.PeerDown, Peer: ident.Server(101 + leader)})
		}
	}
	return s
}

// play lets events happen. "t0" is a tick of the first survivor, "f1" the arrival of the next frames at the second, and "d0" the end of the
// disk work of the first.
func (s *succession) play(events string) {
	for e := range strings.FieldsSeq(events) {
		which := int(e[1] - '0')
		server := s.survivors[which]
		r := s.rigs[server]
		switch e[0] {
		case 't':
			s.ticks[which]++
			r.now.Mono += engine.TickNanosDefault
			r.now.Wall += engine.TickNanosDefault
			r.node.Step(event.Input{Kind: event.Woke})
		case 'f':
			if i := slices.IndexFunc(s.queue, func(q transit) bool { return q.to == server && !s.down[q.from] }); i >= 0 {
				q := s.queue[i]
				s.queue = slices.Delete(s.queue, i, i+1)
				r.node.Step(event.Input{Kind: event.FromPeer, Peer: ident.Server(101 + q.from), Frames: q.frames})
			}
		case 'd':
			r.settle()
		}
	}
}

// expectLeader checks that the stream has a leader again before the first election timeout can have passed.
func (s *succession) expectLeader(events string) {
	s.t.Helper()
	s.play(events)
	s.settle()
	s.run(engine.ElectionTicksDefault - 1 - slices.Max(s.ticks))

	serves := func(i int) bool { return s.rigs[i].replica(meta.FirstGroup).Serving() }
	if !slices.ContainsFunc(s.survivors, serves) {
		s.t.Errorf("the stream has no leader after %q", events)
	}
}

// randomEvents returns events for play in which each survivor ticks twice.
func randomEvents(seed uint64, survivors int) string {
	random := rand.New(rand.NewPCG(seed, 0))
	var events []string
	for range 2 {
		for _, ticking := range random.Perm(survivors) {
			for range random.IntN(6 * survivors) {
				kind := []string{"f", "f", "d"}[random.IntN(3)]
				events = append(events, kind+itoa(random.IntN(survivors)))
			}
			events = append(events, "t"+itoa(ticking))
		}
	}
	return strings.Join(events, " ")
}

// The second survivor's turn comes just after it has voted. The first survivor grants its pre-vote, wins, and is deposed by the higher
// term. Its log is longer by then, so only the first survivor can win the next election.
func TestWinnerThatIsDeposedAtOnceCampaignsAgain(t *testing.T) {
	newSuccession(t, 3).expectLeader("f1 f1 f0 f0 f1 f1 t1 d1 f0 d0 t0 d0 f0 f0 f0 f1 d0 f1 t1 t0")
}

func TestKilledLeaderIsReplacedBeforeTheElectionTimeout(t *testing.T) {
	for _, servers := range []int{3, 5} {
		for seed := range gate.Sample(t, 60) {
			newSuccession(t, servers).expectLeader(randomEvents(seed, servers-1))
		}
	}
}

// A route that breaks for a moment gives the followers turns to campaign. If the group sleeps before they are used up, they must not
// disturb a later transfer.
func TestTurnsToCampaignEndWhenTheGroupSleeps(t *testing.T) {
	f := newFailover(t, 3, "")
	f.run(60)
	f.breakRoute()
	f.run(60)

	// The votes for the successor are lost, so that its election lasts for several turns.
	successor := f.bystander()
	termOf := func(server int) uint64 { return f.rigs[server].replica(meta.FirstGroup).Term() }
	before := termOf(successor)
	f.drops = func(_, to int, frame *peerwire.Frame) bool {
		return to == successor && frame.Kind == peerwire.Raft && termOf(successor) > before
	}
	f.pub("$JS.API.STREAM.LEADER.STEPDOWN.S", "in.reply", `{"placement":{"preferred":"n`+itoa(successor+1)+`"}}`)
	f.run(5)

	if got := termOf(f.origin); got != before+1 {
		t.Errorf("the follower is in term %d, and the successor campaigns in term %d", got, before+1)
	}
}
