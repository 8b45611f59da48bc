package delivery

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/spec/assert"
)

// creditWorld has a consumer without max_ack_pending, and a backlog. Each commit takes the given time.
type creditWorld struct {
	*fakeWorld
	commitTakes time.Duration
}

func newCreditWorld(commitTakes time.Duration) creditWorld {
	w := creditWorld{newWorld(), commitTakes}
	w.credit, w.listeners["in"] = true, 1
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckExplicit, AckWait: time.Hour, MaxDeliver: -1})
	for range 8 * consumer.CreditMax {
		w.publish(fakeMessage{subject: "a"})
	}
	return w
}

func (w creditWorld) fetch(batch int) {
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: fmt.Append(nil, batch)})
	w.dispatcher.Flush(w.now)
	w.now += int64(w.commitTakes)
	w.commit()
}

func TestCreditHasABoundWithoutMaxAckPending(t *testing.T) {
	w := newCreditWorld(time.Millisecond)
	for range 3 {
		w.fetch(2 * consumer.CreditMax)
	}
	if credit := w.states[0].Credit(); credit != consumer.CreditMax {
		t.Errorf("the credit is %d, want %d", credit, consumer.CreditMax)
	}
}

func TestCreditEndsSoonAfterAHungCommit(t *testing.T) {
	w := newCreditWorld(time.Minute)
	w.fetch(100)
	w.commitTakes = time.Millisecond
	w.fetch(100)
	if w.states[0].Credit() == 0 {
		t.Fatal("the worker has no credit")
	}

	w.tick(int64(2 * pacePeriodMax))
	if credit := w.states[0].Credit(); credit != 0 || w.dispatcher.Deadline() != 0 {
		t.Errorf("an idle worker has a credit of %d, and a timer at %d", credit, w.dispatcher.Deadline())
	}
}

func TestCreditShrinksWithThePaceOfTheWorkers(t *testing.T) {
	w := newCreditWorld(time.Millisecond)
	for range 10 {
		w.fetch(100)
	}

	for range 4 * paceCommits {
		w.fetch(1)
		w.tick(0)
	}
	if credit, most := w.states[0].Credit(), uint64(lastsPeriodsMax*paceCommits); credit > most {
		t.Errorf("a worker that takes one message in each commit has a credit of %d, want at most %d", credit, most)
	}
}

// sendOnCredit returns a world in which ten messages have left on credit, and whose open entry holds their record.
func sendOnCredit(t *testing.T) creditWorld {
	t.Helper()
	w := newCreditWorld(time.Millisecond)
	w.fetch(100)
	w.fetch(100)

	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte("10")})
	w.dispatcher.Flush(w.now)
	if len(w.sent) != 210 || len(w.entry) != 1 || w.entry[0].Kind != command.Sent {
		t.Fatalf("%d messages have left, and the entry is %+v", len(w.sent), w.entry)
	}
	return w
}

func TestRecordMatchesWhateverLeavesTheStream(t *testing.T) {
	purge := func(w creditWorld, first uint64) {
		for i := range first - 1 {
			w.stream.messages[i].removed = true
		}
		w.states[0].Purged(w.batch(), first)
	}
	cases := []struct {
		name   string
		before func(w creditWorld)
		// next is the message that the next fetch gets.
		next uint64
	}{
		{name: "nothing", before: func(creditWorld) {}, next: 211},
		{name: "the first is deleted", before: func(w creditWorld) { w.remove(201) }, next: 211},
		{name: "the last is deleted", before: func(w creditWorld) { w.remove(210) }, next: 211},
		{name: "some are purged", before: func(w creditWorld) { purge(w, 205) }, next: 211},
		{name: "more than all are purged", before: func(w creditWorld) { purge(w, 300) }, next: 300},
		{name: "the mirror starts over", before: func(w creditWorld) {
			w.stream.messages = nil
			w.states[0].Restart(w.batch(), 1)
			w.publish(fakeMessage{subject: "a"})
		}, next: 1},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w := sendOnCredit(t)
			c.before(w)
			w.commit()

			w.fetch(1)
			got, _ := jsapi.ParseAckReply(w.sent[210].reply)
			if got.StreamSeq != c.next || got.Delivered != 1 || got.ConsumerSeq <= 210 {
				t.Errorf("the next delivery is %+v, want the first of message %d", got, c.next)
			}
		})
	}
}

// The leader must keep each of these commands from getting between deliveries on credit and their record.
func TestRecordThatDiffersFromWhatWasSentIsFatal(t *testing.T) {
	for _, between := range []command.Command{
		{Kind: command.Deliver, Consumer: 1, Count: 1},
		{Kind: command.Deliver, Consumer: 1, Count: 10},
		{Kind: command.Reset, Consumer: 1},
		{Kind: command.Sent, Consumer: 1, StreamSeq: 200, ConsumerSeq: 200, Count: 5},
	} {
		t.Run(fmt.Sprint(between.Kind, between.Count), func(t *testing.T) {
			w := sendOnCredit(t)
			w.entry = slices.Insert(w.entry, 0, between)

			defer func() {
				if failure, _ := recover().(assert.Failure); !strings.Contains(failure.Message, "deliveries recorded") {
					t.Errorf("the record has ended with %q", failure.Message)
				}
			}()
			w.commit()
		})
	}
}

func TestStoppingServerTakesNoCredit(t *testing.T) {
	w := newCreditWorld(time.Millisecond)
	w.shutdown()
	for range 3 {
		w.fetch(100)
	}
	if credit := w.states[0].Credit(); credit != 0 || len(w.sent) != 300 {
		t.Errorf("the credit is %d after %d deliveries", credit, len(w.sent))
	}
}

func TestUnconfirmedLeaderSendsNothingOnCredit(t *testing.T) {
	w := sendOnCredit(t)
	w.commit()
	w.replicated, w.sent = true, nil
	w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte("1")})
	w.dispatcher.Flush(w.now)
	w.dispatcher.LeaderConfirmed(w.now, testGroup, 1, w.confirmations[0].token, false)
	w.confirmations = nil
	w.expectSent(t, "")

	w.tick(RetryNanos)
	w.expectSent(t, "211/1")
}
