package mqtt

import (
	"fmt"
	"testing"

	"weir/model/cost"
)

func (f *fixture) retainTopic(topic string, bytes int) {
	op := publishOp(1, topic, 1, bytes)
	op.Message.Retain = true
	f.do(op)
}

func TestFiltersDoNotEachWalkTheRetainedTopics(t *testing.T) {
	const topics, filters = 5000, 500
	f := newFixture()
	f.do(connectOp(1, "c"))
	for i := range topics {
		f.retainTopic(fmt.Sprint("plant.", i, ".state"), 1)
	}
	first := subscribeOp(1, "plant.*.alarm")
	if work := f.Estimate(&first); work < cost.Slice {
		t.Errorf("a walk past %d topics is estimated at %d", topics, work)
	}

	for i := range filters {
		f.sendRetained(&Subscription{Filter: Filter{Pattern: fmt.Sprint("plant.*.alarm", i)}})
	}
	if visits := f.meter.Work / cost.Visit; visits < topics || visits > 4*topics {
		t.Errorf("%d filters are charged for %d visits to %d topics", filters, visits, topics)
	}
}
