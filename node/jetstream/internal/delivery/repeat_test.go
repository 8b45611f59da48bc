package delivery

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/gate"
)

// pendingWorld has a consumer that has sent four messages, and has got no ack. A fifth message is stored when the next leader begins.
func pendingWorld(config jsapi.ConsumerConfig) *fakeWorld {
	w := newWorld()
	w.rules = rules.Latest
	config.Name, config.AckWait = "C", time.Hour
	w.createConsumer(1, &config)
	for range 4 {
		w.publish(fakeMessage{subject: "a"})
	}
	if config.DeliverGroup == "" {
		w.listen("in", 1)
	} else {
		w.listen("in", 2)
	}
	w.fetchFour()
	w.commit()
	w.sent = nil
	return w
}

func pushAll() jsapi.ConsumerConfig {
	return jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll, DeliverSubject: "in"}
}

// failOver begins a new term after a failure, with one more message in the stream.
func (w *fakeWorld) failOver() {
	w.dispatcher.StreamLost(w.now, testGroup)
	w.publish(fakeMessage{subject: "a"})
	w.dispatcher.StreamLed(w.now, testGroup)
	w.dispatcher.RepeatPending(testGroup)
}

// decideEntry applies what is proposed, and tells the dispatcher that the entry has ended.
func (w *fakeWorld) decideEntry() {
	w.applyEntry()
	w.decided = w.index
	w.dispatcher.Applied(testGroup)
}

// decideAll is commit for consumers that wait for the end of an entry.
func (w *fakeWorld) decideAll() {
	for w.dispatcher.Flush(w.now); len(w.entry) > 0; w.dispatcher.Flush(w.now) {
		w.dispatcher.Audit()
		w.decideEntry()
	}
}

// expectSent compares the deliveries since the last call, each written as stream sequence/delivery count.
func (w *fakeWorld) expectSent(t *testing.T, want string) {
	t.Helper()
	w.decideAll()
	var got []string
	for _, s := range w.sent {
		if ack, delivered := jsapi.ParseAckReply(s.reply); delivered {
			got = append(got, fmt.Sprintf("%d/%d", ack.StreamSeq, ack.Delivered))
		}
	}
	if strings.Join(got, " ") != want {
		t.Errorf("sent %q, want %q", got, want)
	}
	w.sent = nil
}

func (w *fakeWorld) nak(seq uint64, delay time.Duration) {
	w.entry = append(w.entry, command.Command{Kind: command.Nak, Consumer: 1, StreamSeq: seq, ConsumerSeq: seq, Deliveries: 1, Delay: int64(delay)})
	w.decideEntry()
}

func TestNewLeaderBeginsAtTheAckFloor(t *testing.T) {
	w := pendingWorld(pushAll())
	w.entry = append(w.entry, command.Command{Kind: command.Ack, Consumer: 1, StreamSeq: 1, ConsumerSeq: 1, Deliveries: 1})
	w.decideEntry()
	w.failOver()
	w.expectSent(t, "2/2 3/2 4/2 5/1")
	if since := w.states[0].Outcomes().FailingSince; since != 0 {
		t.Errorf("the consumer counts as failing since %d, although no message has timed out", since)
	}
}

func TestFetchWithoutWaitGetsTheRepeatedMessages(t *testing.T) {
	w := pendingWorld(jsapi.ConsumerConfig{AckPolicy: jsapi.AckAll})
	w.failOver()
	w.remove(5)
	w.fetchFour()
	w.expectSent(t, "1/2 2/2 3/2 4/2")
}

func TestRedeliveriesThatWereDueJoinTheOrderOfTheStream(t *testing.T) {
	w := pendingWorld(pushAll())
	w.listen("in", 0)
	w.nak(4, 0)
	w.now++
	w.nak(2, 0)
	w.failOver()
	w.listen("in", 1)
	w.expectSent(t, "1/2 2/2 3/2 4/2 5/1")
}

func TestNewLeaderRepeatsNothingForOtherConsumers(t *testing.T) {
	for name, config := range map[string]jsapi.ConsumerConfig{
		"explicit":     {AckPolicy: jsapi.AckExplicit, DeliverSubject: "in"},
		"at most once": {AckPolicy: jsapi.AckNone, DeliverSubject: "in", MaxDeliver: 1},
		"only attempt": {AckPolicy: jsapi.AckAll, DeliverSubject: "in", MaxDeliver: 1},
		"flow control": {AckPolicy: jsapi.AckFlowControl, DeliverSubject: "in"},
		"queue group":  {AckPolicy: jsapi.AckAll, DeliverSubject: "in", DeliverGroup: "q"},
	} {
		t.Run(name, func(t *testing.T) {
			w := pendingWorld(config)
			w.unheard = name != "only attempt" // the others do not wait for a sign of life either
			w.failOver()
			w.expectSent(t, "5/1")
		})
	}
}

func TestNewLeaderKeepsTheDelayOfANak(t *testing.T) {
	w := pendingWorld(pushAll())
	w.nak(2, time.Minute)
	w.failOver()
	w.expectSent(t, "1/2 3/2 4/2 5/1")

	w.tick(int64(time.Minute) - 1)
	w.expectSent(t, "")
	w.tick(1)
	w.expectSent(t, "2/2")
}

func TestNewLeaderRepeatsALastAttempt(t *testing.T) {
	config := pushAll()
	config.MaxDeliver = 2
	w := pendingWorld(config)
	w.rules = rules.Latest
	w.nak(2, 0)
	w.expectSent(t, "2/2")

	w.failOver()
	w.expectSent(t, "1/2 2/3 3/2 4/2 5/1")
	if waiting := w.states[0].NumAckPending() - w.states[0].NumQueued(); waiting != 5 {
		t.Errorf("%d messages wait for their acks, want all", waiting)
	}
}

func TestTimeoutsWaitUntilThePendingMessagesAreQueued(t *testing.T) {
	stopped := func(w *fakeWorld) bool { return w.dispatcher.BeforeTimeouts(w.now, testGroup) == math.MaxInt64 }
	w := pendingWorld(pushAll())
	w.failOver()
	if !stopped(w) {
		t.Error("the timeouts precede the Expedite")
	}
	w.decideAll()
	if stopped(w) {
		t.Error("the timeouts wait although the messages are queued")
	}

	w.failOver()
	w.now += int64(timeToQueue)
	if stopped(w) {
		t.Error("a consumer that makes no progress stops the timeouts of the stream for good")
	}

	// A stream on a full disk takes neither Expedites nor timeouts. When it has room again, either can be the first to try.
	w = pendingWorld(pushAll())
	w.refuses = true
	w.failOver()
	for range 60 {
		w.now += int64(time.Second)
		w.dispatcher.Tick(w.now)
		w.dispatcher.Flush(w.now)
	}
	w.refuses = false
	if !stopped(w) {
		t.Error("the timeouts precede the Expedite after a minute on a full disk")
	}
}

func TestRepeatsWaitForASubscriberThatHasSurvived(t *testing.T) {
	w := pendingWorld(pushAll())
	w.unheard = true
	w.failOver()
	w.expectSent(t, "")
	w.tick(int64(time.Second))
	w.expectSent(t, "")

	w.unheard = false
	w.tick(RetryNanos)
	w.expectSent(t, "1/2 2/2 3/2 4/2 5/1")
}

func TestRefusedOrDroppedRepeatIsProposedAgain(t *testing.T) {
	for _, dropped := range []bool{false, true} {
		w := pendingWorld(pushAll())
		w.failOver()
		w.refuses, w.drops = !dropped, dropped
		w.dispatcher.Flush(w.now)
		w.applyEntry()
		w.decided = w.index + 1
		w.index++

		w.refuses, w.drops = false, false
		w.now += RetryNanos
		w.dispatcher.Tick(w.now)
		w.expectSent(t, "1/2 2/2 3/2 4/2 5/1")
	}
}

func TestLeaderResignsInFullOnlyIfNothingIsInDoubt(t *testing.T) {
	unsent := func(w *fakeWorld) {
		w.cold = true
		w.publish(fakeMessage{subject: "a"})
		w.decideAll()
	}
	for _, c := range []struct {
		name   string
		event  func(*fakeWorld)
		inFull bool
	}{
		{name: "all sent", event: func(*fakeWorld) {}, inFull: true},
		{name: "recalled", event: unsent, inFull: true},
		{name: "recall refused", event: func(w *fakeWorld) { unsent(w); w.refuses = true }},
		{name: "Deliver in flight", event: func(w *fakeWorld) { w.publish(fakeMessage{subject: "a"}); w.dispatcher.Flush(w.now) }},
		{name: "still queueing", event: func(w *fakeWorld) { w.failOver(); w.dispatcher.Flush(w.now) }},
		{name: "reader unheard", event: func(w *fakeWorld) { w.unheard = true; w.failOver(); w.decideAll() }},
		{name: "no reader", event: func(w *fakeWorld) { w.listen("in", 0); w.failOver(); w.decideAll() }, inFull: true},
	} {
		w := pendingWorld(pushAll())
		c.event(w)
		if inFull := w.dispatcher.Resign(w.now, testGroup); inFull != c.inFull {
			t.Errorf("%s: Resign returns %t", c.name, inFull)
		}
	}
}

func TestMillionPendingMessagesAreQueuedInSlices(t *testing.T) {
	gate.Only(t, "has a million pending messages")

	const pending = 1000 * consumer.DeliverMax
	w := newWorld()
	w.rules = rules.Latest
	w.stream.messages = make([]fakeMessage, pending)
	w.createConsumer(1, &jsapi.ConsumerConfig{Name: "C", AckPolicy: jsapi.AckAll, AckWait: time.Hour})
	state := w.states[0]
	for state.NumPending() > 0 {
		state.Deliver(w.batch(), consumer.Request{Count: consumer.DeliverMax})
	}

	w.listen("in", 1)
	w.failOver()
	for w.fetchFour(); state.NumQueued() < pending; w.dispatcher.Flush(w.now) {
		before := state.NumQueued()
		w.decideEntry()
		if queued := state.NumQueued() - before; queued != consumer.RepeatMax || len(w.sent) > 0 {
			t.Fatalf("an entry has queued %d messages after %d, and sent%s", queued, before, w.history())
		}
	}
	w.expectSent(t, "1/2 2/2 3/2 4/2")
}

func TestNewLeaderPassesOverARemovedMessage(t *testing.T) {
	w := pendingWorld(pushAll())
	w.remove(2)
	w.failOver()
	w.expectSent(t, "1/2 3/2 4/2 5/1")
}

// filteredStream is a fakeStream whose Matches heeds filters without wildcards.
type filteredStream struct{ *fakeStream }

func (s filteredStream) Matches(filters []string, seq uint64) bool {
	return len(filters) == 0 || slices.Contains(filters, s.messages[seq-1].subject)
}

func TestNewLeaderRepeatsNothingThatTheFilterNowExcludes(t *testing.T) {
	w := newWorld()
	w.rules = rules.Latest
	config := pushAll()
	config.Name, config.AckWait = "C", time.Hour
	params := consumer.Params{ID: 1, Name: "C", Config: &config, Options: consumer.Options{Stream: "S"}}
	w.states = append(w.states, consumer.New(params, filteredStream{&w.stream}, w.now))
	w.dispatcher.StreamLost(w.now, testGroup)
	w.dispatcher.StreamLed(w.now, testGroup)
	for _, subject := range []string{"a", "b", "a"} {
		w.publish(fakeMessage{subject: subject})
	}
	w.listen("in", 1)
	w.expectSent(t, "1/1 2/1 3/1")

	narrowed := config
	narrowed.FilterSubject = "a"
	w.updateConsumer(1, &narrowed)
	w.failOver()
	w.expectSent(t, "1/2 3/2 4/1")
	if !w.states[0].AwaitsAck(2, 1) {
		t.Error("the excluded message no longer waits for its ack")
	}
}

func TestExpediteRepeatsNothingUnderOlderRules(t *testing.T) {
	for version, want := range map[rules.Version]int{rules.Base: 0, rules.Latest: 4} {
		w := pendingWorld(pushAll())
		w.rules = version
		w.states[0].Expedite(w.batch(), 1)
		if queued := w.states[0].NumQueued(); queued != want {
			t.Errorf("version %v: %d messages are queued, want %d", version, queued, want)
		}
	}
}

// The state of a consumer is gone before the dispatcher gets the effect of its deletion.
func TestNewLeaderRepeatsNothingForAConsumerThatIsBeingDeleted(t *testing.T) {
	w := pendingWorld(pushAll())
	w.deleteConsumer(w.batch(), w.states[0])
	w.dispatcher.RepeatPending(testGroup)
	if phase := w.dispatcher.find(testGroup, 1).repetition.phase; phase != repeatDone {
		t.Errorf("the repetition is in phase %v", phase)
	}
	w.handOn()
	w.expectSent(t, "")
}

func TestPacedConsumerLeavesNothingInDoubtOnceItIsDeleted(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		config := pushAll()
		config.MaxAckPending = 4
		w := pendingWorld(config)
		w.failOver()
		w.decideAll()
		if phase := w.dispatcher.find(testGroup, 1).repetition.phase; phase != repeatPacing {
			t.Fatalf("the repetition is in phase %v, want pacing", phase)
		}

		if deleted {
			w.deleteConsumer(w.batch(), w.states[0])
		}
		if inFull := w.dispatcher.Resign(w.now, testGroup); inFull != deleted {
			t.Errorf("deleted %t: Resign returns %t", deleted, inFull)
		}
	}
}
