package mirror

import (
	"testing"

	"weir/model/jsapi"
)

func TestUpdatedSourceDoesNotCopyAgainWhatItCouldNotAcknowledge(t *testing.T) {
	for _, applied := range []bool{true, false} {
		w, origin := fedWorld(jsapi.WorkQueueRetention, "a")
		copied := w.byName("M")
		copied.raise()
		w.settle()
		origin.publish("b", "a", "b", "a")
		w.apply(origin)
		w.server(1).copier.Flush() // the messages are proposed to the copy
		w.lead("O", 0)
		if applied {
			w.settle()
		}
		w.update("M", copying(""))
		w.lead("O", 2)
		origin.publish("c")
		w.tick(2 * retryMaxNanos)
		if got := copied.subjects(); got != "a a b b c" {
			t.Errorf("the copy has %q", got)
		}
		if left := origin.subjects(); left != "" {
			t.Errorf("the queue has %q", left)
		}
	}
}

func TestUpdatedSourceCopiesWhatItsPredecessorWasRefused(t *testing.T) {
	w, origin := fedWorld(jsapi.WorkQueueRetention, "a")
	full := copying("a")
	full.MaxMsgs = 1
	full.Discard = jsapi.DiscardNew
	w.update("M", full)
	origin.publish("a", "a", "a")
	w.tick(1e9)
	w.update("M", copying(""))
	w.tick(2 * retryMaxNanos)
	if got, left := w.byName("M").subjects(), origin.subjects(); got != "a a a" || left != "" {
		t.Errorf("the copy has %q, and the queue %q", got, left)
	}
}
