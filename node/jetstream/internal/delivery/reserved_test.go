package delivery

import (
	"slices"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/rules"
)

// crashAfterPulls sends one job on credit to each inbox, beginning with job 21, and replaces the leader before it has recorded them.
func crashAfterPulls(t *testing.T, inboxes ...string) clusterWorld {
	w := withCredit(t)
	w.rules = rules.Latest
	if slices.Contains(inboxes, "b") {
		c := w.dispatcher.find(testGroup, 1)
		c.outlets.use(w.now, serverB)
		c.proposeOutlets()
		w.commit()
	}
	for _, inbox := range inboxes {
		w.pull(inbox, 1)
	}
	if len(w.sent) != len(inboxes) {
		t.Fatalf("%d jobs have left on credit, want %d", len(w.sent), len(inboxes))
	}
	w.sent = nil
	w.crash()
	w.commit()
	return w
}

func (w clusterWorld) expectReserved(want ...uint64) {
	w.t.Helper()
	w.commit()
	if got := w.states[0].AppendReserved(nil); !slices.Equal(got, want) {
		w.t.Fatalf("the jobs %v are reserved, want %v", got, want)
	}
}

func TestJobsThatWerePassedOnDoNotComeEarly(t *testing.T) {
	w := crashAfterPulls(t, "a", "a")
	w.displaced = 100
	w.tick(int64(answerGrace)) // the outlet is slow to answer
	w.commit()

	w.answer(serverA, 22, true)
	w.expectReserved()
	w.tick(int64(checkInterval))
	w.expect("a", "23/1")
	if s := w.states[0]; !s.AwaitsAck(21, 1) || !s.AwaitsAck(22, 1) {
		t.Error("the jobs that the worker holds do not wait for their acks")
	}
}

func TestJobThatOneOfTwoOutletsMayHaveMissedStaysReserved(t *testing.T) {
	w := crashAfterPulls(t, "a", "b", "b", "a")
	w.answer(serverA, 24, true)
	w.answer(serverB, 22, true)
	w.expectReserved(23, 24)
}

func TestAnswerBeyondAllDeliveriesEndsNoReservation(t *testing.T) {
	w := crashAfterPulls(t, "a")
	reserved := w.states[0].AppendReserved(nil)
	w.answer(serverA, 5000, true)
	w.expectReserved(reserved...)
}

func TestAnswerWithoutAStreamSequenceEndsNoReservation(t *testing.T) {
	w := crashAfterPulls(t, "a", "a")
	w.dispatcher.Passed(w.cluster.asked[serverA][0], consumer.Position{Consumer: 22}, true)
	w.expectReserved(21, 22)
}

func TestJobsThatAnOlderOutletHasPassedOnAreNotReserved(t *testing.T) {
	w := crashAfterPulls(t, "a", "a")
	w.dispatcher.Passed(w.cluster.asked[serverA][0], consumer.Position{Consumer: 22, Stream: consumer.Unreported}, true)
	w.expectReserved()
}

// If the jobs 101 and 102 were sent and then removed, the settlement gives their consumer sequences to 103 and 104, which no worker has.
func TestOlderOutletConfirmsNoJobBeyondThoseThatItMustHavePassed(t *testing.T) {
	q := inquiry{recorded: 20, next: 101}
	for passed, want := range map[uint64]uint64{0: 100, 20: 100, 22: 102} {
		if got := q.reached(consumer.Position{Consumer: passed, Stream: consumer.Unreported}); got != want {
			t.Errorf("consumer sequence %d confirms the jobs up to %d, want %d", passed, got, want)
		}
	}
}

func TestPurgeHidesWhereUnrecordedDeliveriesBegan(t *testing.T) {
	state := withCredit(t).states[0]
	state.Purged(&consumer.Batch{Out: new(effect.List)}, 23)
	if got := firstUnrecorded(state); got > 21 {
		t.Errorf("unrecorded deliveries are said to begin at job %d, but job 21 may have been sent", got)
	}
}

func TestJobsOfAnEarlierSettlementStayReserved(t *testing.T) {
	w := crashAfterPulls(t, "a")
	reserved := w.states[0].AppendReserved(nil)
	w.answer(serverA, 0, false)
	w.fetch("a", 1)
	passed := w.states[0].Delivered().Consumer
	w.crash()

	w.answer(serverA, passed, true)
	w.expectReserved(reserved...)
}

func TestNakDuringTheInquiryKeepsItsDelay(t *testing.T) {
	w := crashAfterPulls(t, "a")
	nak := command.Command{Kind: command.Nak, Consumer: 1, StreamSeq: 21, ConsumerSeq: 21, Deliveries: 1, Delay: int64(time.Second)}
	w.dispatcher.ExpectAck(testGroup, &nak)
	w.Propose(testGroup, &nak)
	w.answer(serverA, 21, true)
	w.commit()

	w.tick(int64(2 * time.Second))
	if jobs := w.fetch("a", consumer.CreditMax); !slices.Contains(jobs, "21/2") {
		t.Errorf("job 21 has not come again after its delay: %v", jobs)
	}
}

func TestGrowthOfTheStreamExpeditesWithoutATimer(t *testing.T) {
	w := crashAfterPulls(t)
	reserved := w.states[0].AppendReserved(nil)
	w.answer(serverA, 0, false)
	w.dispatcher.Stored(w.now, testGroup)
	w.expectReserved(reserved...)

	w.displaced = 22
	w.dispatcher.Stored(w.now, testGroup)
	w.expectReserved(reserved[2:]...)
}
