package groupcommit

import "testing"

// leader is a Delay with the backlog that it decides about.
type leader struct {
	Delay
	Backlog
}

// replicating returns a leader of several voters, given the number of commands in its open batch and in its last two proposals. It has
// no budget left for waits that may time out.
func replicating(open, last, previous int) *leader {
	return &leader{Delay{counts: [2]int{last, previous}, budget: budget{paidAt: 1e12}}, Backlog{Messages: true, Commands: open}}
}

// halves returns a leader with its full budget. Eight messages arrived while it replicated eight others.
func halves() *leader {
	r := replicating(8, 8, 8)
	r.budget.paidAt, r.Uncommitted = 0, true
	r.DecideReplicated(r.Backlog, 1)
	r.Uncommitted = false
	return r
}

func TestPublishersThatTakeTurnsAreMerged(t *testing.T) {
	r := halves()
	for ; r.Commands < 16; r.Commands++ {
		if r.DecideReplicated(r.Backlog, 400_000+int64(r.Commands)) == Propose {
			t.Fatalf("%d of 16 publishers do not wait for the others", r.Commands)
		}
	}
	if r.DecideReplicated(r.Backlog, 500_000) == Hold || r.budget.paidAt != 0 {
		t.Error("the batch waits or is charged though it is complete")
	}
}

func TestMergeThatTimesOutIsCharged(t *testing.T) {
	r := halves()
	if r.DecideReplicated(r.Backlog, 400_000) == Propose || r.Deadline() != 1_200_000 {
		t.Fatalf("it waits until %d", r.Deadline())
	}
	if r.DecideReplicated(r.Backlog, 1_200_000) == Hold || r.budget.paidAt != 1_200_000+800_000*timeoutCost {
		t.Errorf("it waits forever, or is charged until %d", r.budget.paidAt)
	}
}

func TestLonePublisherWaitsForNobody(t *testing.T) {
	r := replicating(1, 1, 1)
	if r.budget.paidAt = 0; r.DecideReplicated(r.Backlog, 300_000) == Hold {
		t.Error("the only message of a publisher that is alone waits")
	}
}

func TestMessagesThatAreAllThatIsExpectedLeaveAtOnce(t *testing.T) {
	if r := replicating(14, 16, 1); r.DecideReplicated(r.Backlog, 300_000) == Hold {
		t.Error("14 messages wait where 16 came before")
	}
}

func TestMessageWaitsForOthersHalfAsLongAsTheLastRoundTook(t *testing.T) {
	r := replicating(1, 1, 16)
	const began = 300_000
	if r.DecideReplicated(r.Backlog, began) == Propose {
		t.Fatal("a message does not wait for the 15 others")
	}
	if got, want := r.Deadline(), int64(began+began/2); got != want {
		t.Errorf("it waits until %d, not %d", got, want)
	}
	if r.DecideReplicated(r.Backlog, r.Deadline()-1) == Propose {
		t.Error("it leaves too early")
	}
	if r.DecideReplicated(r.Backlog, r.Deadline()) == Hold {
		t.Error("it waits for ever")
	}
}

func TestMessageAfterAPauseIsNotDelayed(t *testing.T) {
	if r := replicating(1, 16, 16); r.DecideReplicated(r.Backlog, recentNanos) == Hold {
		t.Error("a message waits for publishers that have gone")
	}
}

func TestMessageWaitsForTheEntryOnItsWayButNotLong(t *testing.T) {
	r := replicating(1, 1, 1)
	r.Uncommitted = true
	const sync = 3_000_000
	r.disk = &Disk{syncNanos: sync}
	r.Proposed(1, 5)
	if r.DecideReplicated(r.Backlog, 6) == Propose || r.Deadline() != 5+sync+commitWaitNanos {
		t.Fatalf("it may leave at once, or at %d", r.Deadline())
	}
	if r.DecideReplicated(r.Backlog, 5+sync+commitWaitNanos) == Hold {
		t.Error("it waits for ever")
	}
	r.Large = true
	if r.DecideReplicated(r.Backlog, 6) == Hold {
		t.Error("a large batch waits")
	}
}

func TestPublishersAreExpectedAnewOnceTheEntryIsCommitted(t *testing.T) {
	r := replicating(1, 16, 16)
	r.Uncommitted = true
	r.DecideReplicated(r.Backlog, 1)
	r.Uncommitted = false
	if r.DecideReplicated(r.Backlog, 400_000) == Propose || r.Deadline() != 600_000 {
		t.Errorf("it waits until %d", r.Deadline())
	}
}
