package replica

import (
	"errors"
	"slices"
	"testing"

	"weir/spec/ident"
)

// ledBy1 returns a directed world in which replica 1 leads, and all have applied its first command.
func ledBy1(t *testing.T, voters int) *world {
	w := newWorld(t, 1, options{members: voters})
	w.patience = 1000
	w.takeOver([]uint64{1, 2, 3, 4, 5}[:voters]...)
	return w
}

// takeOver cuts some replicas off from the others. The first of them becomes their leader, and acknowledges a command.
func (w *world) takeOver(ids ...uint64) {
	w.t.Helper()
	w.only(ids...)
	for _, id := range ids {
		w.host(id).replica.ForgetLeader(w.host(id))
	}
	leader, acked := w.host(ids[0]), len(w.acked)
	leader.replica.Campaign(leader)
	w.work(ids...)
	leader.propose()
	w.work(ids...)
	if len(w.acked) != acked+1 {
		w.t.Fatalf("replica %d has not taken over", leader.id)
	}
}

func (h *host) confirm() Confirmation {
	h.world.t.Helper()
	c, ok := h.replica.Confirm()
	if !ok {
		h.world.t.Fatalf("replica %d gives no confirmation", h.id)
	}
	return c
}

// readWith starts a read of a client, and returns a flag that is set when the read succeeds.
func (h *host) readWith(c Confirmation, client uint64) *bool {
	answered := new(bool)
	h.replica.ReadConfirmed(c, Scope{Client: client}, func(ok bool) { *answered = ok })
	return answered
}

func TestConfirmationSavesTheRoundOfUpToThreeVoters(t *testing.T) {
	for voters := 2; voters <= 5; voters++ {
		w := ledBy1(t, voters)
		answered := w.host(1).readWith(w.host(2).confirm(), 7)
		w.host(1).flush()
		if saves := voters <= 3; *answered != saves || (len(w.net) == 0) != saves {
			t.Errorf("%d voters: answered at once: %v, with %d messages", voters, *answered, len(w.net))
		}
		w.work()
		if !*answered {
			t.Errorf("%d voters: the read is never answered", voters)
		}
	}
}

func TestTwoOfFiveVotersAnswerNoRead(t *testing.T) {
	w := ledBy1(t, 5)
	w.takeOver(3, 4, 5)
	w.only(1, 2)
	answered := w.host(1).readWith(w.host(2).confirm(), 7)
	w.work(1, 2)
	if *answered {
		t.Fatal("a replaced leader and its last follower give a stale answer")
	}
}

func TestConfirmationCountsOnlyForItsOwnRead(t *testing.T) {
	w := ledBy1(t, 3)
	delayed := w.host(2).confirm()
	w.takeOver(2, 3)

	own := w.host(1).readWith(delayed, 7)
	later := w.host(1).readWith(Confirmation{}, 7)
	w.work(1)
	if !*own || *later {
		t.Fatalf("a replaced leader answers the read from before the election: %v, and a later one: %v", *own, *later)
	}
}

func TestDoubtfulConfirmationLeavesTheReadToARound(t *testing.T) {
	addLearner := func(h *host) {
		if err := h.replica.ChangeMembers(Change{Kind: AddLearner, Member: Member{ID: 4, Server: 4}}, h); err != nil {
			t.Fatal(err)
		}
	}
	for _, test := range []struct {
		name  string
		spoil func(leader *host, c *Confirmation)
	}{
		{name: "earlier term", spoil: func(_ *host, c *Confirmation) { c.Term-- }},
		{name: "later term", spoil: func(_ *host, c *Confirmation) { c.Term++ }},
		{name: "other group", spoil: func(_ *host, c *Confirmation) { c.Group++ }},
		{name: "no member", spoil: func(_ *host, c *Confirmation) { c.Replica = 4 }},
		{name: "the leader itself", spoil: func(_ *host, c *Confirmation) { c.Replica = 1 }},
		{name: "pending change", spoil: func(h *host, _ *Confirmation) { addLearner(h) }},
		{name: "rescue", spoil: func(h *host, _ *Confirmation) { h.replica.Rescue.Begin([]ident.Server{1, 3}) }},
		{name: "learner", spoil: func(h *host, c *Confirmation) {
			addLearner(h)
			h.world.work(1, 2, 3)
			c.Replica = 4
		}},
		{name: "long queue", spoil: func(h *host, _ *Confirmation) {
			for range orderedReads + 1 {
				h.readWith(Confirmation{}, 8)
			}
		}},
	} {
		w := ledBy1(t, 3)
		c := w.host(2).confirm()
		test.spoil(w.host(1), &c)

		answered := w.host(1).readWith(c, 7)
		atOnce := *answered
		w.work(1, 2, 3)
		if atOnce || !*answered {
			t.Errorf("%s: answered at once: %v, and after a round: %v", test.name, atOnce, *answered)
		}
	}
}

func TestOnlyASoundFollowerConfirms(t *testing.T) {
	for _, test := range []struct {
		name  string
		spoil func(follower *host)
	}{
		{name: "stopped", spoil: func(h *host) { h.replica.Fail(errors.New("disk")) }},
		{name: "advancing", spoil: func(h *host) { h.replica.advancing = true }},
		{name: "rescuing", spoil: func(h *host) { h.replica.Rescue.Begin([]ident.Server{2}) }},
		{name: "campaigning", spoil: func(h *host) { h.replica.Campaign(h) }},
		{name: "restarted", spoil: func(h *host) { h.start() }},
	} {
		follower := ledBy1(t, 3).host(2)
		test.spoil(follower)
		if c, ok := follower.replica.Confirm(); ok {
			t.Errorf("a %s replica confirms %+v", test.name, c)
		}
	}
}

func TestConfirmedReadOvertakesOnlyOtherClients(t *testing.T) {
	w := ledBy1(t, 3)
	var order []string
	read := func(name string, c Confirmation, client uint64) {
		w.host(1).replica.ReadConfirmed(c, Scope{Client: client}, func(bool) { order = append(order, name) })
	}
	read("first", Confirmation{}, 7)
	read("second", w.host(2).confirm(), 7)
	read("other", w.host(2).confirm(), 8)
	w.work()
	if want := []string{"other", "first", "second"}; !slices.Equal(order, want) {
		t.Fatalf("the reads are answered as %v, want %v", order, want)
	}
}

func TestConfirmedReadWaitsForEarlierProposals(t *testing.T) {
	w := ledBy1(t, 3)
	w.host(1).propose()
	answered := w.host(1).readWith(w.host(2).confirm(), 7)
	w.work() // no disk syncs
	early := *answered
	w.work(1, 2, 3)
	if early || !*answered {
		t.Fatalf("answered before the proposal is applied: %v, and after: %v", early, *answered)
	}
}

func TestConfirmedReadBehindALostProposalAsksTheNextLeader(t *testing.T) {
	w := ledBy1(t, 3)
	former, delayed := w.host(1), w.host(2).confirm()
	w.takeOver(2, 3)

	var seen uint64
	former.propose()
	former.replica.ReadConfirmed(delayed, Scope{Client: 7}, func(bool) { seen = former.machine.index })
	w.only(1, 2, 3)
	for range 3 {
		w.work(1, 2, 3)
		w.host(2).tick()
	}
	if seen < w.ackedTo {
		t.Fatalf("the read sees entry %d, the next leader has acknowledged entry %d", seen, w.ackedTo)
	}
}
