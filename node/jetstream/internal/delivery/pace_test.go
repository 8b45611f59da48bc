package delivery

import (
	"fmt"
	"math"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
)

const paceAckWait = 30 * time.Second

// slowReader takes a fixed time for each message of a push consumer, and keeps the others in a buffer.
type slowReader struct {
	w    *fakeWorld
	pace time.Duration
	// It acknowledges the sequences that ackEvery divides. With skipsRepeats, it does so only the first time.
	ackEvery     uint64
	skipsRepeats bool

	buffer []jsapi.AckReply
	// longest is the greatest length of buffer, and idle the time for which it was empty.
	longest int
	idle    time.Duration
	// handled counts how often it has worked on each message.
	handled map[uint64]int
}

// newSlowReader returns a reader that needs two thirds of the ack wait for a full window, on a stream with that many messages.
func newSlowReader(window, messages int) *slowReader {
	w := newWorld()
	w.rules = rules.Latest
	config := pushAll()
	config.Name, config.AckWait, config.MaxAckPending = "C", paceAckWait, window
	w.createConsumer(1, &config)
	for range messages {
		w.publish(fakeMessage{subject: "a"})
	}
	w.listen("in", 1)
	return &slowReader{w: w, pace: paceAckWait * 2 / 3 / time.Duration(window), ackEvery: 1, handled: map[uint64]int{}}
}

func (r *slowReader) receive() {
	r.w.decideAll()
	for _, s := range r.w.sent {
		delivery, _ := jsapi.ParseAckReply(s.reply)
		r.buffer = append(r.buffer, delivery)
	}
	r.w.sent = nil
	r.longest = max(r.longest, len(r.buffer))
}

// work lets the time for one message pass.
func (r *slowReader) work() {
	r.receive()
	r.w.tick(int64(r.pace))
	if len(r.buffer) == 0 {
		r.idle += r.pace
		return
	}

	d := r.buffer[0]
	r.buffer = r.buffer[1:]
	r.handled[d.StreamSeq]++
	if skipped := r.skipsRepeats && r.handled[d.StreamSeq] > 1; d.StreamSeq%r.ackEvery == 0 && !skipped {
		ack := command.Command{Kind: command.Ack, Consumer: 1, StreamSeq: d.StreamSeq, ConsumerSeq: d.ConsumerSeq, Deliveries: d.Delivered}
		r.w.entry = append(r.w.entry, ack)
		r.w.decideEntry()
	}
}

// workUntil works until a message has been handled.
func (r *slowReader) workUntil(t *testing.T, seq int) {
	t.Helper()
	for r.handled[uint64(seq)] == 0 {
		if r.work(); r.idle > paceAckWait {
			t.Fatalf("message %d does not come", seq)
		}
	}
}

func TestRepeatsDoNotPileUpAtASlowReader(t *testing.T) {
	for _, c := range []struct {
		window, ackEvery int
		// The leader fails after the reader has handled each of these messages, and the last deliveries before that are lost.
		failsAt      []int
		lost         int
		skipsRepeats bool
	}{
		{window: 200, ackEvery: 1, failsAt: []int{300}},
		{window: 200, ackEvery: 1, failsAt: []int{300}, lost: 30},
		{window: 200, ackEvery: 1, failsAt: []int{300}, lost: 200},
		{window: 200, ackEvery: 1, failsAt: []int{300, 310, 500, 501}},
		{window: 200, ackEvery: 1, failsAt: []int{300}, skipsRepeats: true},
		{window: 200, ackEvery: 40, failsAt: []int{300}, lost: 30},
		{window: 200, ackEvery: 20, failsAt: []int{300}, lost: 200},
		{window: 200, ackEvery: 20, failsAt: []int{300}, skipsRepeats: true},
		{window: 200, ackEvery: 100, failsAt: []int{20}},
		{window: 4, ackEvery: 1, failsAt: []int{6}},
		{window: 4, ackEvery: 1, failsAt: []int{6}, lost: 1},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			messages := 8 * c.window
			r := newSlowReader(c.window, messages)
			r.ackEvery, r.skipsRepeats = uint64(c.ackEvery), c.skipsRepeats
			for _, seq := range c.failsAt {
				r.workUntil(t, seq)
				r.receive()
				r.buffer = r.buffer[:len(r.buffer)-c.lost]
				r.w.failOver()
			}
			r.workUntil(t, messages)

			if r.longest > c.window+1 {
				t.Errorf("the reader has held %d messages", r.longest)
			}
			// A reader that holds nothing gets a message for each part of the ack wait, until it has enough for an ack.
			if most := paceAckWait / time.Duration(c.window) * time.Duration(c.ackEvery); r.idle > most {
				t.Errorf("the reader has waited for %v, want at most %v", r.idle, most)
			}
			firstAfterFailures := uint64(c.failsAt[len(c.failsAt)-1] + c.window + 1)
			for seq := uint64(1); seq <= uint64(messages); seq++ {
				if n := r.handled[seq]; n == 0 || n > 1 && seq >= firstAfterFailures {
					t.Fatalf("message %d has come %d times", seq, n)
				}
			}
			if phase := r.w.dispatcher.find(testGroup, 1).repetition.phase; phase != repeatDone {
				t.Errorf("the consumer is still in the phase %v", phase)
			}
		})
	}
}

// During a slow message, places become free with time. The deliveries that fill them must still count after the next ack.
func TestRepeatsDoNotPileUpAtAnUnevenReader(t *testing.T) {
	// Every tenth message is slow. The times are in tenths of the time that a message may take on average.
	for _, c := range []struct{ window, quick, slow int }{
		{window: 50, quick: 2, slow: 60},
		{window: 200, quick: 4, slow: 45},
		{window: 200, quick: 7, slow: 20},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			failsAt, messages := c.window*3/2, 8*c.window
			r := newSlowReader(c.window, messages)
			r.pace = paceAckWait / time.Duration(10*c.window)
			for step := 1; r.handled[uint64(messages)] == 0; step++ {
				if step > 2*messages {
					t.Fatal("the reader does not get to the last message")
				}
				tenths := c.quick
				if step%10 == 0 {
					tenths = c.slow
				}
				for range tenths - 1 {
					r.receive()
					r.w.tick(int64(r.pace))
				}
				r.work()
				if step == failsAt {
					r.receive()
					r.w.failOver()
				}
			}

			if freedDuringOne := (c.slow + 9) / 10; r.longest > c.window+1+freedDuringOne {
				t.Errorf("the reader has held %d messages", r.longest)
			}
			for seq := failsAt + c.window + 1; seq <= messages; seq++ {
				if n := r.handled[uint64(seq)]; n != 1 {
					t.Fatalf("message %d has come %d times", seq, n)
				}
			}
		})
	}
}

// The reader hangs while the repeats time out again and again, and then acknowledges none of them.
func TestTimeoutsOfRepeatsHoldNothingBackForLong(t *testing.T) {
	const window = 10
	r := newSlowReader(window, 2*window)
	r.skipsRepeats = true
	r.receive()
	r.w.failOver()
	for range 100 {
		r.receive()
		r.w.tick(int64(paceAckWait / 10))
	}

	r.pace = time.Millisecond
	r.workUntil(t, 2*window)
	if most := (windowsBehindMax - 1) * paceAckWait; r.idle > most {
		t.Errorf("the reader has waited for %v, want at most %v", r.idle, most)
	}
}

// The reader acknowledges nothing after a failure. The consumer is updated, and a new reader begins with an empty buffer.
func TestUpdateDuringARepetitionHoldsNothingBackForLong(t *testing.T) {
	for _, c := range []struct {
		window, newWindow int
		hangs, newAckWait time.Duration
	}{
		{window: 1000, newWindow: 1000, newAckWait: paceAckWait},
		{window: 1000, newWindow: 100, newAckWait: paceAckWait},
		{window: 1000, newWindow: 10, newAckWait: paceAckWait},
		{window: 10, newWindow: 10, hangs: 10 * time.Minute, newAckWait: paceAckWait},
		{window: 10, newWindow: 10, hangs: 10 * time.Minute, newAckWait: 5 * time.Minute},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			r := newSlowReader(c.window, 2*c.window)
			r.receive()
			r.w.failOver()
			for range c.hangs / time.Second {
				r.receive()
				r.w.tick(int64(time.Second))
			}
			r.receive()
			r.w.listen("in", 0)
			r.buffer = nil

			config := pushAll()
			config.Name, config.AckWait, config.MaxAckPending = "C", c.newAckWait, c.newWindow
			r.w.updateConsumer(1, &config)
			r.w.listen("in", 1)

			var waited time.Duration
			for r.receive(); len(r.buffer) == 0 && waited < 3*time.Hour; r.receive() {
				r.w.tick(int64(time.Second))
				waited += time.Second
			}
			if most := c.newAckWait + time.Second; waited > most {
				t.Errorf("the reader has waited for %v, want at most %v", waited, most)
			}
		})
	}
}

// The reader hangs for longer than an ack wait, and its client drops what exceeds two windows. The next ack would cover a dropped message.
func TestReaderThatHangsAtAFailoverLosesNothing(t *testing.T) {
	const window, messages = 40, 240
	r := newSlowReader(window, messages)
	r.pace = 250 * time.Millisecond
	receive := func() {
		r.receive()
		r.buffer = r.buffer[:min(len(r.buffer), 2*window)]
	}

	r.workUntil(t, window*3/2)
	receive()
	r.w.failOver()
	for range 45 {
		receive()
		r.w.tick(int64(time.Second))
	}
	for receive(); r.handled[messages] == 0 && r.idle <= paceAckWait; receive() {
		r.work()
	}
	if len(r.handled) != messages {
		t.Errorf("the reader has missed %d messages", messages-len(r.handled))
	}
}

func TestRepeatsComeWithTheLargestWindow(t *testing.T) {
	r := newSlowReader(math.MaxInt, 1)
	r.receive()
	r.w.listen("in", 0)
	r.w.failOver()
	r.receive()
	r.w.tick(int64(time.Second))
	r.w.listen("in", 1)
	r.w.expectSent(t, "1/2 2/1")
}

func TestRepeatsDelayNoReaderThatHasRoom(t *testing.T) {
	r := newSlowReader(10, 4)
	r.receive()
	r.w.tick(int64(paceAckWait / 2))
	r.w.failOver()
	r.w.expectSent(t, "1/2 2/2 3/2 4/2 5/1")
}

func TestEarlierTimeoutsDoNotHoldTheRepeatsBack(t *testing.T) {
	r := newSlowReader(2, 2)
	for range 10 {
		r.receive()
		r.w.tick(int64(paceAckWait))
	}
	r.receive()
	r.w.failOver()
	r.w.expectSent(t, "1/12")
	r.w.tick(int64(paceAckWait/2) + RetryNanos)
	r.w.expectSent(t, "2/12")
}

func TestNakOfARepeatFreesItsPlace(t *testing.T) {
	r := newSlowReader(1, 1)
	r.receive()
	r.w.failOver()
	r.w.expectSent(t, "1/2")

	for attempt := uint64(2); attempt < 5; attempt++ {
		r.w.entry = append(r.w.entry, command.Command{Kind: command.Nak, Consumer: 1, StreamSeq: 1, ConsumerSeq: attempt, Deliveries: attempt})
		r.w.decideEntry()
		r.w.tick(RetryNanos)
		r.w.expectSent(t, fmt.Sprint("1/", attempt+1))
	}
}

func TestStepDownPassesThePacingOn(t *testing.T) {
	r := newSlowReader(4, 4)
	r.receive()
	r.w.failOver()
	r.receive()
	if r.w.dispatcher.Resign(r.w.now, testGroup) {
		t.Error("the next leader would send a whole window to a reader that holds one")
	}

	r.workUntil(t, 5)
	if !r.w.dispatcher.Resign(r.w.now, testGroup) {
		t.Error("the next leader would repeat messages, although the reader is past all repeats")
	}
}
