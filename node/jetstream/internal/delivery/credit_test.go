package delivery

import (
	"fmt"
	"testing"
	"time"

	"weir/model/consumer"
	"weir/model/jsapi"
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
	w.dispatcher.Pull(w.now, PullRequest{testGroup, 1, "in", fmt.Append(nil, batch)})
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
