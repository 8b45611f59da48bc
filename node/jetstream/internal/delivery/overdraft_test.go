package delivery

import (
	"fmt"
	"testing"
	"time"
)

// store publishes further messages, and lets them reach the reader's buffer.
func (r *slowReader) store(messages int) {
	for range messages {
		r.w.publish(fakeMessage{subject: "a"})
	}
	r.receive()
}

func (r *slowReader) failOver() {
	r.w.failOver()
	r.receive()
}

func (r *slowReader) emptyBuffer() {
	for r.receive(); len(r.buffer) > 0; r.receive() {
		r.work()
	}
}

func TestWindowOfTwoBatchesOutlastsAnyNumberOfFailures(t *testing.T) {
	const batch = 100
	// Each number is how many messages of the batch the reader has at a failure.
	for _, failsAt := range [][]int{{99}, {60, 70}, {99, 99}, {30, 60, 90}, {90, 91, 92, 93, 94, 95}} {
		for _, skipsRepeats := range []bool{false, true} {
			t.Run(fmt.Sprint(failsAt, skipsRepeats), func(t *testing.T) {
				r := newSlowReader(2*batch, 0)
				r.ackEvery, r.skipsRepeats, r.pace = batch, skipsRepeats, time.Microsecond
				stored := 0
				for begin := 0; begin < 3*batch; begin += batch {
					for _, n := range failsAt {
						r.store(begin + n - stored)
						stored = begin + n
						r.emptyBuffer()
						r.failOver()
						r.emptyBuffer()
					}
					r.store(begin + batch + 5 - stored)
					stored = begin + batch + 5
					r.w.tick(RetryNanos)
					r.emptyBuffer()
					if r.handled[uint64(begin+batch)] == 0 {
						t.Fatalf("the reader waits for message %d", begin+batch)
					}
					r.w.tick(RetryNanos)
					r.emptyBuffer()
				}
			})
		}
	}
}

// The ack of a batch is lost in the first failure, so a little more than a batch is pending.
func TestSecondFailureAddsNoWaitForALostAck(t *testing.T) {
	const batch, beyond = 100, 5
	r := newSlowReader(2*batch, batch+beyond)
	r.ackEvery, r.pace = batch, time.Microsecond
	for range 2 {
		r.receive()
		r.buffer = nil
		r.failOver()
	}

	r.pace = paceAckWait / (20 * batch)
	r.buffer = nil
	r.workUntil(t, batch)
	if most := paceAckWait / (2 * batch) * beyond; r.idle > most {
		t.Errorf("the reader has waited for %v, want at most %v", r.idle, most)
	}
}

func TestFailuresOverdrawNoWindowOfAReaderThatIsFullOrAnswers(t *testing.T) {
	const window, failures = 200, 5
	for _, c := range []struct{ messages, handlesBetween int }{{messages: window}, {messages: 90, handlesBetween: 1}} {
		r := newSlowReader(window, c.messages)
		r.pace = time.Microsecond
		r.receive()
		for range failures {
			r.failOver()
			for range c.handlesBetween {
				r.work()
			}
		}
		// Each repetition has one place beyond the window.
		if r.longest > window+failures {
			t.Errorf("%+v: the reader has held %d messages", c, r.longest)
		}
	}
}

// The reader hangs through several failures, and its client drops what exceeds the window. Later acks would cover the dropped messages.
func TestReaderThatDropsItsOverdraftLosesNothing(t *testing.T) {
	const window, messages = 40, 200
	r := newSlowReader(window, 15)
	r.pace = 50 * time.Millisecond
	receive := func() {
		r.receive()
		r.buffer = r.buffer[:min(len(r.buffer), window+1)]
	}

	receive()
	for range 3 {
		r.failOver()
	}
	r.store(messages - 15)
	if r.longest <= window+1 {
		t.Fatalf("the reader has held only %d messages", r.longest)
	}
	for receive(); r.handled[messages] == 0 && r.idle <= paceAckWait; receive() {
		r.work()
	}
	if len(r.handled) != messages {
		t.Errorf("the reader has missed %d messages", messages-len(r.handled))
	}
}

func TestUnusedOverdraftCausesNoRepetition(t *testing.T) {
	r := newSlowReader(40, 12)
	r.pace = time.Microsecond
	r.receive()
	r.failOver()
	r.failOver()
	r.work()
	r.store(1) // the leader looks at the answer when it has a message to deliver
	r.emptyBuffer()
	if n := r.handled[2]; n != 3 {
		t.Errorf("the second message has come %d times after two failures, want 3", n)
	}
}

// Time frees the places of a reader that hangs, but does not bring back what its client has dropped.
func TestOverdraftOfAHungReaderOutlastsAHandover(t *testing.T) {
	r := newSlowReader(40, 15)
	r.receive()
	r.failOver()
	r.failOver()
	r.store(100)
	r.w.tick(int64(paceAckWait - time.Second))
	if r.w.dispatcher.Resign(r.w.now, testGroup) {
		t.Error("the next leader would not repeat the deliveries beyond the window")
	}
}
