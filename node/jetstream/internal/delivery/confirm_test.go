package delivery

import (
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/node/broker/bridge"
	"weir/spec/ident"
)

func (w *fakeWorld) SendAndTrace(group ident.Group, to []byte, m *bridge.Message) (int, []Session) {
	routes, _ := w.AppendSubscribed(nil, group, to)
	if w.overhearing != 0 {
		routes = append(routes, w.peers[w.overhearing].Session)
	}
	return w.Send(group, to, m), routes
}

func (w *fakeWorld) Denies(_ ident.Group, client uint64, _, _ []byte) bool {
	return client != 0 && client == w.deniedClient
}

// unackedWorld has a consumer without acks, whose reader is on server A. The stream is empty.
func unackedWorld(config jsapi.ConsumerConfig) *fakeWorld {
	w := newWorld()
	w.rules = rules.Latest
	w.peers = map[ident.Server]Peer{serverA.Server: {Session: Session{Outlet: serverA, Began: 1}}}
	w.subscribed = map[string][]ident.Server{"in": {serverA.Server}}
	config.Name = "C"
	w.createConsumer(1, &config)
	w.listen("in", 1)
	return w
}

func (w *fakeWorld) publishMany(n int) {
	for range n {
		w.publish(fakeMessage{subject: "a"})
	}
}

// pass is tick for consumers that wait for the end of an entry.
func (w *fakeWorld) pass(nanos int64) {
	w.decideAll()
	w.now += nanos
	w.dispatcher.Tick(w.now)
	w.decideAll()
}

func TestNewLeaderRepeatsWhatIsNotKnownToHaveLeft(t *testing.T) {
	const repeated, continued = "1/2 2/2 3/1", "3/1"
	for _, c := range []struct {
		name  string
		event func(*fakeWorld)
		want  string
	}{
		{name: "no answer", event: func(w *fakeWorld) { w.pass(2 * int64(confirmDelay)) }, want: repeated},
		{name: "answered a moment ago", event: func(w *fakeWorld) { w.endTrips(true); w.pass(1) }, want: repeated},
		{name: "answered and idle", event: func(w *fakeWorld) { w.endTrips(true); w.pass(int64(confirmDelay)) }, want: continued},
		{name: "answered before a stop", event: func(w *fakeWorld) { w.shutdown(); w.endTrips(true); w.pass(1) }, want: continued},
		{name: "answered at the second attempt", want: continued, event: func(w *fakeWorld) {
			w.endTrips(false)
			w.pass(RetryNanos)
			w.endTrips(true)
			w.pass(1)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
			w.publishMany(2)
			w.expectSent(t, "1/1 2/1")
			serving := w.dispatcher.step.Phase
			c.event(w)
			w.expectSent(t, "")

			w.dispatcher.step.Phase = serving
			w.failOver()
			w.expectSent(t, c.want)
		})
	}
}

func TestConfirmationSharesTheEntryOfTheNextDeliver(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.publishMany(1)
	w.expectSent(t, "1/1")
	w.endTrips(true)
	w.dispatcher.Flush(w.now)
	if len(w.entry) > 0 {
		t.Fatalf("the confirmation has an entry of its own: %v", w.entry)
	}

	w.publishMany(1)
	w.dispatcher.Flush(w.now)
	if len(w.entry) != 2 || w.entry[0].Kind != command.Ack || w.entry[0].ConsumerSeq != 1 {
		t.Errorf("proposed %v, want the Ack of the first delivery and a Deliver", w.entry)
	}
}

func TestEndOfASessionRepeatsTheDeliveriesOnItsRoute(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.publishMany(1)
	w.expectSent(t, "1/1")
	w.endTrips(true)
	w.publishMany(1)
	w.expectSent(t, "2/1")

	w.change(serverA, fallSilent)
	w.pass(int64(confirmDelay))
	w.expectSent(t, "")

	w.change(serverA, func(p *Peer) { p.Began, p.Silent = 2, false })
	w.endTrips(false)
	w.expectSent(t, "2/2")
}

func TestHandoverWithoutAcksNeitherSkipsNorRepeats(t *testing.T) {
	for _, config := range []jsapi.ConsumerConfig{{}, {DeliverSubject: "in"}, {DeliverSubject: "in", MaxDeliver: 1}} {
		for _, abandoned := range []bool{false, true} {
			w := unackedWorld(config)
			w.cold, w.retains = true, true
			w.publishMany(4)
			w.fetchFour()
			w.decideAll()
			w.finishRead(0)
			w.expectSent(t, "1/1")

			awaitsBefore := w.dispatcher.AwaitsDeliveries(w.now, testGroup)
			w.endTrips(true)
			if awaitsAfter := w.dispatcher.AwaitsDeliveries(w.now, testGroup); !awaitsBefore || awaitsAfter {
				t.Errorf("the handover waits %t before the answer, and %t after it", awaitsBefore, awaitsAfter)
			}
			w.dispatcher.Resign(w.now, testGroup)
			w.decideEntry()
			if owed := w.states[0].LowestOwed(); owed != 2 {
				t.Errorf("the consumer owes the messages from %d on, want 2", owed)
			}

			w.cold = false
			if !abandoned {
				w.dispatcher.StreamLost(w.now, testGroup)
				w.dispatcher.StreamLed(w.now, testGroup)
				w.fetchFour()
			}
			w.expectSent(t, "2/1 3/1 4/1")
			if at := w.states[0].Delivered(); at.Consumer != 4 {
				t.Errorf("the last consumer sequence is %d, want 4", at.Consumer)
			}
		}
	}
}

func TestMessageWithoutAcksWaitsForTheNextRecipient(t *testing.T) {
	for _, pushTo := range []string{"", "in"} {
		w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: pushTo})
		w.cold = true
		w.publishMany(4)
		w.fetchFour()
		w.decideAll()
		w.finishRead(0)
		w.listen("in", 0)
		w.finishRead(0)

		// The reader is back for the third message, which must not overtake the second.
		w.cold, w.refuses = false, true
		w.listen("in", 1)
		w.fetchFour()
		w.finishReads(func(int) int { return 0 })
		w.refuses = false
		w.pass(RetryNanos)
		w.expectSent(t, "1/1 2/1 3/1 4/1")
	}
}

func TestConfirmationDoesNotCrossAReset(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.publishMany(2)
	w.expectSent(t, "1/1 2/1")
	w.proposeReset(1)
	w.endTrips(true)
	w.expectSent(t, "1/1 2/1")
	w.pass(int64(confirmDelay))
	if n := w.states[0].NumUnconfirmed(); n != 2 {
		t.Errorf("%d deliveries are unconfirmed, want both of those after the reset", n)
	}
}

func TestConsumerWaitsAtUnconfirmedMax(t *testing.T) {
	const stored = UnconfirmedMax + 4*DeliverBatchMax
	w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.publishMany(stored)
	w.decideAll()
	if len(w.sent) < UnconfirmedMax || len(w.sent) == stored {
		t.Fatalf("%d of %d messages were sent without a round trip", len(w.sent), stored)
	}

	for len(w.trips) > 0 {
		w.endTrips(true)
		w.decideAll()
	}
	if len(w.sent) != stored || slices.ContainsFunc(w.states, func(s *consumer.State) bool { return s.NumPending() > 0 }) {
		t.Errorf("%d of %d messages were sent after the round trips", len(w.sent), stored)
	}
}

func TestUndoOutlastsTheRefusalOfEachOfItsCommands(t *testing.T) {
	for _, kind := range []command.Kind{command.Ack, command.Release, command.Expedite} {
		t.Run(kind.String(), func(t *testing.T) {
			w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
			w.publishMany(1)
			w.expectSent(t, "1/1")
			w.publishMany(1)
			w.expectSent(t, "2/1")
			w.endTrips(true) // only the first message has arrived
			w.decideAll()

			w.refusedKinds = []command.Kind{kind}
			w.change(serverA, func(p *Peer) { p.Began++ })
			w.endTrips(false)
			w.expectSent(t, "")

			w.refusedKinds = nil
			w.pass(RetryNanos)
			w.expectSent(t, "2/2")
		})
	}
}

func TestDeliverThatWasGivenUpDoesNotOvertakeAnUndo(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.cold = true
	w.publishMany(1)
	w.decideAll()
	w.publishMany(1)
	w.dispatcher.Flush(w.now)
	w.dispatcher.Dropped(w.now, testGroup, 1, w.entry[0].Token) // its outcome is unknown, and it is applied after all

	w.dispatcher.AwaitsDeliveries(w.now, testGroup)
	w.cold = false
	w.decideEntry()
	w.finishReads(func(int) int { return 0 })
	w.pass(RetryNanos)
	w.expectSent(t, "1/1 2/1")
}

func TestStopWaitsOnlyForUnconfirmedDeliveriesOfServedConsumers(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.publishMany(1)
	w.expectSent(t, "1/1")
	if !w.dispatcher.Confirming() {
		t.Error("it does not wait for a delivery on a route")
	}
	w.dispatcher.StreamLost(w.now, testGroup)
	if w.dispatcher.Confirming() {
		t.Error("it waits for a stream that is led elsewhere")
	}

	acked := newRoutedWorld(t, pushAll())
	if !acked.dispatcher.AwaitsDeliveries(acked.now, testGroup) || acked.dispatcher.Confirming() {
		t.Error("a consumer with acks must hold up the handover, and not the stop")
	}
}

func TestHandoverWaitsForEachConsumerWithoutAcks(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.createConsumer(2, &jsapi.ConsumerConfig{Name: "idle"})
	w.publishMany(1)
	w.expectSent(t, "1/1")
	if !w.dispatcher.AwaitsDeliveries(w.now, testGroup) {
		t.Error("the handover does not wait for the first consumer")
	}
}

// A delivery can be a request that advances the handover. The message is still in the outbox then, and must not be taken for unsent.
func TestHandoverWaitsForTheEndOfASend(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.onSend = func() {
		w.onSend = nil
		if !w.dispatcher.AwaitsDeliveries(w.now, testGroup) {
			t.Error("the handover goes on within a send")
		}
	}
	w.publishMany(1)
	w.expectSent(t, "1/1")
}

func TestDeniedMessageIsPassedOverUnlessAnotherClientWaits(t *testing.T) {
	const denied, unknown, other = 7, 0, 8
	for second, want := range map[uint64]string{denied: "", unknown: "1/1", other: "1/1"} {
		w := unackedWorld(jsapi.ConsumerConfig{})
		w.deniedClient, w.listeners["denied"] = denied, 1
		w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "denied", Body: []byte("2"), Client: denied})
		w.dispatcher.Pull(w.now, PullRequest{Group: testGroup, Consumer: 1, Reply: "in", Body: []byte("1"), Client: second})
		w.publishMany(1)
		w.dispatcher.Flush(w.now)
		w.listeners["denied"] = 0 // the broker filters the message, so no subscription takes it
		w.decideEntry()
		w.listeners["denied"] = 1
		w.expectSent(t, want)
	}
}
