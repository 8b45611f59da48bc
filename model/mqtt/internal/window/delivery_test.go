package window

import (
	"testing"

	"weir/model/fields"
	"weir/model/mqtt/internal/queue"
)

// Checkpoints and archives have the fields of a leaf queue in the places of the identifier and the round.
func TestTheKindOfAQueueDecidesWhatAnEncodingMeans(t *testing.T) {
	ofLeafQueue := Delivery{Queued: Queued{Seq: 7, QoS: 1, EnvelopeFlags: 5, PublishedAtQoS0: true, Initial: true}, Run: 1<<RunBits - 1}
	ofClient := Delivery{Queued: Queued{Seq: 7, QoS: 1, Identifier: 0xfffffff5, Round: 1, Initial: true}}
	if ofLeafQueue.hash() != ofClient.hash() {
		t.Error("two deliveries with one encoding have different hashes")
	}

	encoded := ofLeafQueue.encoded()
	for kind, want := range map[queue.Kind]Delivery{{Leaf: true}: ofLeafQueue, {}: ofClient} { // order-free: independent cases
		r := fields.NewReader(encoded.Append(nil, 0))
		got := Delivery{Queued: queue.ReadMessage(&r, 0)}
		if got.interpret(kind); got != want || !r.Done() {
			t.Errorf("a queue of the kind %+v decodes %+v, want %+v", kind, got, want)
		}
	}
}
