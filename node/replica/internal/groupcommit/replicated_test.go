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
	r.MayReplicate(r.Backlog, 1)
	r.Uncommitted = false
	return r
}

func TestPublishersThatTakeTurnsAreMerged(t *testing.T) {
	r := halves()
	for ; r.Commands < 16; r.Commands++ {
		if r.MayReplicate(r.Backlog, 400_000+int64(r.Commands)) {
			t.Fatalf("%d of 16 publishers do not wait for the others", r.Commands)
		}
	}
	if !r.MayReplicate(r.Backlog, 500_000) || r.budget.paidAt != 0 {
		t.Error("the batch waits or is charged though it is complete")
	}
}

func TestMergeThatTimesOutIsCharged(t *testing.T) {
	r := halves()
	if r.MayReplicate(r.Backlog, 400_000) || r.Deadline() != 1_200_000 {
		t.Fatalf("it waits until %d", r.Deadline())
	}
	if !r.MayReplicate(r.Backlog, 1_200_000) || r.budget.paidAt != 1_200_000+800_000*wasteDivisor {
		t.Errorf("it waits forever, or is charged until %d", r.budget.paidAt)
	}
}

func TestLonePublisherWaitsForNobody(t *testing.T) {
	r := replicating(1, 1, 1)
	if r.budget.paidAt = 0; !r.MayReplicate(r.Backlog, 300_000) {
		t.Error("the only message of a publisher that is alone waits")
	}
}

func TestMessagesThatAreAllThatIsExpectedLeaveAtOnce(t *testing.T) {
	if r := replicating(14, 16, 1); !r.MayReplicate(r.Backlog, 300_000) {
		t.Error("14 messages wait where 16 came before")
	}
}

func TestMessageWaitsForCompanyHalfAsLongAsTheLastRoundTook(t *testing.T) {
	r := replicating(1, 1, 16)
	const began = 300_000
	if r.MayReplicate(r.Backlog, began) {
		t.Fatal("a message does not wait for the 15 others")
	}
	if got, want := r.Deadline(), int64(began+began/2); got != want {
		t.Errorf("it waits until %d, not %d", got, want)
	}
	if r.MayReplicate(r.Backlog, r.Deadline()-1) {
		t.Error("it leaves too early")
	}
	if !r.MayReplicate(r.Backlog, r.Deadline()) {
		t.Error("it waits for ever")
	}
}

func TestMessageAfterAPauseIsNotDelayed(t *testing.T) {
	if r := replicating(1, 16, 16); !r.MayReplicate(r.Backlog, recentNanos) {
		t.Error("a message waits for publishers that have gone")
	}
}

func TestMessageWaitsForTheEntryOnItsWayButNotLong(t *testing.T) {
	r := replicating(1, 1, 1)
	r.Uncommitted = true
	const sync = 3_000_000
	r.disk = &Disk{syncNanos: sync}
	r.Proposed(1, 5)
	if r.MayReplicate(r.Backlog, 6) || r.Deadline() != 5+sync+commitWaitNanos {
		t.Fatalf("it may leave at once, or at %d", r.Deadline())
	}
	if !r.MayReplicate(r.Backlog, 5+sync+commitWaitNanos) {
		t.Error("it waits for ever")
	}
	r.Large = true
	if !r.MayReplicate(r.Backlog, 6) {
		t.Error("a large batch waits")
	}
}

func TestCompanyIsExpectedAnewOnceTheEntryIsCommitted(t *testing.T) {
	r := replicating(1, 16, 16)
	r.Uncommitted = true
	_ = r.MayReplicate(r.Backlog, 1)
	r.Uncommitted = false
	if r.MayReplicate(r.Backlog, 400_000) || r.Deadline() != 600_000 {
		t.Errorf("it waits until %d", r.Deadline())
	}
}
