package delivery

import (
	"slices"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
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
	w.limited = true
	w.tick(int64(time.Second)) // the outlet is slow to answer
	w.commit()

	w.answer(serverA, 22, true)
	w.expectReserved()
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
	w.dispatcher.Passed(w.cluster.asked[serverA][0], consumer.Passed{Last: consumer.Position{Consumer: 22}}, true)
	w.expectReserved(21, 22)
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

func TestNakDuringTheSurveyKeepsItsDelay(t *testing.T) {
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

// answerJobs answers for an outlet that has passed on these jobs, none of which follows another directly.
func (w clusterWorld) answerJobs(o consumer.Outlet, jobs ...uint64) {
	var passed consumer.Passed
	for _, job := range jobs {
		passed.Last = consumer.Position{Consumer: job, Stream: job}
		passed.Ranges = append(passed.Ranges, consumer.Range{FirstConsumer: job, LastConsumer: job, FirstStream: job, LastStream: job})
	}
	w.dispatcher.Passed(w.cluster.asked[o][0], passed, true)
}

func TestSurvivorKeepsItsJobsAlthoughAnotherOutletHasFailed(t *testing.T) {
	for _, trouble := range []string{"none", "commands are refused", "the next leader fails too"} {
		t.Run(trouble, func(t *testing.T) {
			w := crashAfterPulls(t, "a", "b", "a", "b")
			w.limited = true
			if trouble == "the next leader fails too" {
				w.crash()
			}
			w.answer(serverB, 0, false)
			w.commit()

			w.refuses = trouble == "commands are refused"
			w.answerJobs(serverA, 21, 23)
			w.commit()
			w.refuses = false
			w.tick(RetryNanos)
			w.expect("a", "22/2", "24/2", "25/2")
		})
	}
}

func TestOnlyTheJobThatNoSurvivorNamesIsInDoubt(t *testing.T) {
	w := crashAfterPulls(t, "a", "b", "a", "b", "a")
	w.answerJobs(serverA, 21, 23, 25)
	w.answerJobs(serverB, 22)
	w.expectReserved(24)
}

func TestWhichRangesShowThatAJobWasReceived(t *testing.T) {
	state := withCredit(t).states[0]
	job := consumer.Delivery{ConsumerSeq: 11, StreamSeq: 103}
	for _, tc := range []struct {
		name                     string
		recorded                 uint64
		consumerSeqs, streamSeqs [2]uint64
		received                 bool
	}{
		{name: "sent behind two removed jobs", recorded: 10, consumerSeqs: [2]uint64{13, 13}, streamSeqs: [2]uint64{103, 103}, received: true},
		{name: "only the removed jobs were sent", recorded: 10, consumerSeqs: [2]uint64{11, 12}, streamSeqs: [2]uint64{101, 102}},
		{name: "skipped after an earlier settlement", recorded: 15, consumerSeqs: [2]uint64{15, 16}, streamSeqs: [2]uint64{50, 107}},
		{name: "sent before a reset", recorded: 10, consumerSeqs: [2]uint64{1, 5}, streamSeqs: [2]uint64{101, 105}},
		{name: "sent by an earlier consumer", recorded: 10, consumerSeqs: [2]uint64{1, 500}, streamSeqs: [2]uint64{1, 500}},
	} {
		r := consumer.Range{
			FirstConsumer: tc.consumerSeqs[0], LastConsumer: tc.consumerSeqs[1], FirstStream: tc.streamSeqs[0], LastStream: tc.streamSeqs[1],
		}
		passed := consumer.Passed{Last: consumer.Position{Consumer: r.LastConsumer, Stream: r.LastStream}, Ranges: []consumer.Range{r}}
		q := survey{recorded: tc.recorded, answers: []consumer.Passed{passed}}
		if got := q.received(state, job); got != tc.received {
			t.Errorf("%s: the job counts as received: %t", tc.name, got)
		}
	}
}

func TestRefusedExpediteIsProposedAgain(t *testing.T) {
	w := crashAfterPulls(t)
	w.limited, w.refuses = true, true
	w.answer(serverA, 0, false)
	w.commit()

	w.refuses = false
	w.tick(RetryNanos)
	w.expectReserved()
}

func TestConsumerWithoutCreditWaitsForNoOutletOnceOneHasFailed(t *testing.T) {
	w := newClusterWorld(t, jsapi.ConsumerConfig{})
	w.expect("a", "1/1")
	w.expect("b", "2/1")
	w.crash()

	w.answer(serverB, 0, false)
	w.expect("a", "3/1")
}

func TestRemovalOfReservedJobsDoesNotRuleCreditOut(t *testing.T) {
	for _, outletTells := range []bool{false, true} {
		w := crashAfterPulls(t)
		w.limited = true
		reserved := w.states[0].AppendReserved(nil)
		w.answer(serverA, 20, outletTells)
		w.commit()
		for _, seq := range reserved {
			w.remove(seq)
		}

		w.fetch("a", 1)
		w.fetch("a", 1)
		if w.states[0].Credit() == 0 {
			t.Errorf("the worker has no credit after two fetches; its server has answered: %t", outletTells)
		}
	}
}

func TestWhoGetsCreditWithMaxDeliver(t *testing.T) {
	for _, c := range []struct {
		name            string
		maxDeliver      int
		version         rules.Version
		limited, credit bool
	}{
		{name: "three attempts", maxDeliver: 3, version: rules.Latest, credit: true},
		{name: "two attempts", maxDeliver: 2, version: rules.Latest},
		{name: "a limit can remove the jobs", maxDeliver: 3, version: rules.Latest, limited: true},
	} {
		w := newClusterWorld(t, jsapi.ConsumerConfig{MaxDeliver: c.maxDeliver, AckWait: longestSettledWait})
		w.credit, w.rules, w.limited = true, c.version, c.limited
		w.fetch("a", 10)
		w.fetch("a", 10)
		if credit := w.states[0].Credit(); (credit > 0) != c.credit {
			t.Errorf("%s: the credit is %d", c.name, credit)
		}

		// A replica must not depend on its leader for the rules of its version.
		w.states[0].Sent(w.batch(), consumer.Sent{StreamSeq: 20, ConsumerSeq: 20, Credit: 5})
		if credit := w.states[0].Credit(); (credit > 0) != (c.credit || c.limited) {
			t.Errorf("%s: the state machine grants a credit of %d", c.name, credit)
		}
	}
}

func TestReservedJobsWithMaxDeliverWaitAlthoughALimitHasComeNear(t *testing.T) {
	w := newClusterWorld(t, jsapi.ConsumerConfig{MaxDeliver: 5, AckWait: longestSettledWait})
	w.credit, w.rules = true, rules.Latest
	w.fetch("a", 10)
	w.fetch("a", 10)
	w.crash()
	w.limited = true
	w.answer(serverA, 0, false)
	w.commit()
	if s := w.states[0]; !s.Reserved(21) || s.NumQueued() > 0 {
		t.Errorf("%d jobs are reserved, and %d come again at once", s.NumReserved(), s.NumQueued())
	}
}
