package groupcommit

import "testing"

// replicating returns a leader of several voters, given the number of commands in its open batch and in its last two proposals.
func replicating(open, last, previous int) *leader {
	return &leader{Pacer{counts: [2]int{last, previous}}, Backlog{Messages: true, Commands: open}}
}

func TestLonePublisherWaitsForNobody(t *testing.T) {
	if r := replicating(1, 1, 1); !r.MayReplicate(r.Backlog, 300_000) {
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
	r.proposedAt = 5
	if r.MayReplicate(r.Backlog, 6) || r.Deadline() != 5+commitWaitNanos {
		t.Fatalf("it may leave at once, or at %d", r.Deadline())
	}
	if !r.MayReplicate(r.Backlog, 5+commitWaitNanos) {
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
