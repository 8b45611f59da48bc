package delivery

import (
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/spec/ident"
)

// expectOnRoute is expectSent, and returns the deliveries so that they can be given back.
func (w *fakeWorld) expectOnRoute(t *testing.T, want string) []sent {
	t.Helper()
	w.decideAll()
	deliveries := w.sent
	w.expectSent(t, want)
	return deliveries
}

// fetchOnA makes a pull request whose reader is on server A.
func (w *fakeWorld) fetchOnA(inbox, body string) {
	w.subscribed[inbox] = []ident.Server{serverA.Server}
	w.proposeFor(inbox, body)
}

func TestDeliveriesThatReturnDuringAnUndoComeAgainFirst(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.publishMany(2)
	onRoute := w.expectOnRoute(t, "1/1 2/1")

	// The third message finds no reader, and its undo is in the log when the first two come back.
	w.publishMany(1)
	w.dispatcher.Flush(w.now)
	w.listen("in", 0)
	w.decideEntry()
	w.dispatcher.Flush(w.now)
	w.giveBack(onRoute...)

	w.listen("in", 1)
	w.expectSent(t, "")
	w.endTrips(true)
	w.expectSent(t, "1/1 2/1 3/1")
}

func TestUndoStopsWaitingForReturnsWhenTheirSessionEnds(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
	w.publishMany(2)
	w.giveBack(w.expectOnRoute(t, "1/1 2/1")[0])
	w.expectSent(t, "")

	w.change(serverA, func(p *Peer) { p.Began++ })
	w.endTrips(false)
	w.expectSent(t, "1/2 2/2")
}

func TestReturnOfADeliveryThatHasArrivedUndoesNothing(t *testing.T) {
	for name, confirmed := range map[string]bool{"known to this leader": false, "confirmed in the log": true} {
		t.Run(name, func(t *testing.T) {
			w := unackedWorld(jsapi.ConsumerConfig{DeliverSubject: "in"})
			w.publishMany(1)
			first := w.expectOnRoute(t, "1/1")
			w.endTrips(true)
			w.decideAll()
			if confirmed {
				w.publishMany(1) // its Deliver takes the confirmation along
				w.expectSent(t, "2/1")
			}

			w.giveBack(first...)
			if w.dispatcher.find(testGroup, 1).undo.active() {
				t.Error("the consumer stops delivering for an undo")
			}
			w.endTrips(true)
			w.pass(int64(confirmDelay))
			w.expectSent(t, "")
		})
	}
}

// The inbox seems to have a subscriber, as one behind an import does. So the same message would go there again and again.
func TestRequestWithoutAcksEndsWhenItsDeliveryReturns(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{})
	w.publishMany(1)
	w.fetchOnA("imported", "10")
	w.giveBack(w.expectOnRoute(t, "1/1")...)
	w.endTrips(true)
	w.decideAll()
	if len(w.sent) != 1 || !strings.Contains(w.sent[0].header, jsapi.StatusRequestTimeout) {
		t.Errorf("sent%s\nwant only the status that ends the request", w.history())
	}

	w.fetchOnA("next", "10")
	w.expectSent(t, "1/1")
}

func TestNextRequestTakesNoMessageOverWhileAnEarlierOneMayReturn(t *testing.T) {
	w := unackedWorld(jsapi.ConsumerConfig{})
	w.cold = true
	w.publishMany(2)
	w.fetchOnA("leaving", "2")
	w.decideAll()
	w.finishRead(0)
	onRoute := w.expectOnRoute(t, "1/1")

	w.listen("leaving", 0)
	w.fetchOnA("next", "2")
	w.cold = false
	w.finishRead(0)
	w.expectSent(t, "")

	w.giveBack(onRoute...)
	for len(w.trips) > 0 {
		w.endTrips(true)
		w.decideAll()
	}
	w.expectSent(t, "1/1 2/1")
}

func TestFailedRoundTripHoldsTheNextFetchOnlyForASilentServer(t *testing.T) {
	for name, c := range map[string]struct {
		silent bool
		want   string
	}{"silent": {silent: true}, "cannot be asked": {want: "2/1"}} {
		t.Run(name, func(t *testing.T) {
			w := unackedWorld(jsapi.ConsumerConfig{})
			w.publishMany(2)
			w.fetchOnA("leaving", "1")
			w.expectSent(t, "1/1")
			w.listen("leaving", 0)
			w.fetchOnA("next", "1")
			w.expectSent(t, "")

			w.change(serverA, func(p *Peer) { p.Silent = c.silent })
			w.endTrips(false)
			w.expectSent(t, c.want)
		})
	}
}
