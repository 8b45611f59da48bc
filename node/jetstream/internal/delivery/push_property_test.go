package delivery

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
)

// subscriber models the only client of a push consumer without acknowledgements.
type subscriber struct {
	t    *rapid.T
	w    *fakeWorld
	seen int // of w.sent

	last     uint64 // consumer sequence that came last
	bytes    int    // that came in all
	answered int    // of them, when the flow control request came that was answered last
	asked    int    // of them, when the open request came
	request  bool   // a flow control request is open
	window   int    // what may come unanswered
	rate     int    // bytes per second, 0: no limit
	since    int64  // when the consumer began
}

// sizeMax is the size of the largest message of the test.
const sizeMax = 900_000

// judge checks the messages since the last call against the window, the rate and the sequence.
func (c *subscriber) judge() {
	for ; c.seen < len(c.w.sent); c.seen++ {
		m := &c.w.sent[c.seen]
		r, isMessage := jsapi.ParseAckReply(m.reply)
		switch {
		case !isMessage:
			if strings.HasPrefix(m.reply, "$JS.FC.") {
				c.asked, c.request = c.bytes, true
			}
			continue
		case r.ConsumerSeq != c.last+1:
			c.t.Fatalf("%s follows consumer sequence %d:%s", m.text(), c.last, c.w.history())
		}
		c.last = r.ConsumerSeq
		c.bytes += m.size
		if open := c.bytes - c.answered; open > c.window+2*sizeMax {
			c.t.Fatalf("%s: %d bytes are not answered, the window has %d", m.text(), open, c.window)
		}
		if paid := burstBytes + int((m.at-c.since)*int64(c.rate)/1e9); c.rate > 0 && c.bytes > paid+2*sizeMax {
			c.t.Fatalf("%s: %d bytes came, the rate allows %d", m.text(), c.bytes, paid)
		}
	}
}

// answer answers the flow control request, which doubles the window.
func (c *subscriber) answer() {
	if c.request {
		c.answered, c.request = c.asked, false
		c.window = min(2*c.window, windowMax)
		c.w.dispatcher.FlowControl(c.w.now, testGroup, c.w.dispatcher.consumers[key{testGroup, 1}].push.flow, nil)
	}
}

func (c *subscriber) step() {
	w := c.w
	switch rapid.IntRange(0, 9).Draw(c.t, "op") {
	case 0, 1, 2:
		size := rapid.SampledFrom([]int{0, 100, 60_000, sizeMax - 1000}).Draw(c.t, "size")
		for range rapid.IntRange(1, 40).Draw(c.t, "count") {
			w.publish(fakeMessage{subject: "a.b", size: size})
		}
	case 3:
		w.cold = !w.cold
	case 4, 5: // some of the reads end
		for range rapid.IntRange(0, len(w.reads)).Draw(c.t, "ended") {
			if len(w.reads) > 0 {
				w.finishRead(rapid.IntRange(0, len(w.reads)-1).Draw(c.t, "read"))
			}
		}
	case 6: // overwrite a key whose last message was delivered
		if done := w.states[0].Delivered().Stream; done > 0 {
			w.remove(done - uint64(rapid.IntRange(0, int(min(done-1, 20))).Draw(c.t, "back")))
		}
	case 7:
		c.answer()
	case 8:
		w.tick(rapid.Int64Range(0, 3e9).Draw(c.t, "nanos"))
	case 9:
		w.congested = !w.congested
	}
	w.commit()
	c.judge()
}

// TestPushConsumerKeepsItsWindowItsRateAndItsSequence has messages come from memory and from the disk, in any order, and be
// removed meanwhile.
func TestPushConsumerKeepsItsWindowItsRateAndItsSequence(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld()
		c := &subscriber{t: t, w: w, window: windowStart, since: w.now}
		config := &jsapi.ConsumerConfig{Name: "C", DeliverSubject: "d", AckPolicy: jsapi.AckNone, FlowControl: true, IdleHeartbeat: 5e9}
		if rapid.Bool().Draw(t, "limited") {
			config.RateLimitBitsSec, c.rate = 8<<20, 1<<20
		}
		w.listeners["d"] = 1
		w.createConsumer(1, config)
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			c.step()
		}
		w.cold, w.congested = false, false
		for total := -1; total != c.bytes; { // the client answers and waits until nothing comes any more
			total = c.bytes
			w.finishReads(func(int) int { return 0 })
			w.commit()
			c.judge()
			c.answer()
			w.tick(10e9)
			c.judge()
		}
		if left := w.states[0].NumPending(); left > 0 {
			t.Fatalf("%d messages are left", left)
		}
	})
}
