package features

import (
	"testing"

	"weir/linearizability/history"
	"weir/sim/internal/plan"
)

// queueScene is a stream with interest retention and two consumers: message 1 was acknowledged by both, message 2 by the first,
// whose client got it after the second consumer had given it up.
func queueScene() *Queue {
	q := &Queue{
		Spec: &plan.Queue{Name: "Q", Keys: 1, Consumers: []plan.QueueConsumer{{Key: -1, MaxDeliver: -1}, {Key: 0, MaxDeliver: 1}}},
		Sent: []QueueMessage{{Seq: 1, Return: 5}, {Seq: 2, Return: 6}}, Held: []int{2}, Read: true,
		Dropped: history.Never, Gone: history.Never,
	}
	acked := func(number int, at int64) QueueDelivery {
		return QueueDelivery{Number: number, Count: 1, Asked: at, At: at + 1, Acked: at + 2, Confirmed: at + 3}
	}
	lost := QueueDelivery{Number: 2, Count: 1, Asked: 30, At: 31, Acked: history.Never, Confirmed: history.Never}
	q.Deliveries = [][]QueueDelivery{{acked(1, 10), acked(2, 20)}, {acked(1, 20), lost}}
	return q
}

func TestEachGuaranteeOfQueuesIsEnforced(t *testing.T) {
	for _, c := range []struct {
		name, want string
		spoil      func(q *Queue)
	}{
		{"untouched", "", func(*Queue) {}},
		{"acknowledged and stored", "queue-kept", func(q *Queue) { q.Held = []int{1, 2} }},
		{"given up and removed", "queue-lost", func(q *Queue) { q.Held = nil }},
		{"removed with its consumer", "", func(q *Queue) { q.Held, q.Dropped, q.Gone = nil, 40, 50 }},
		{"kept after its consumer", "queue-kept", func(q *Queue) { q.Dropped, q.Gone = 40, 50 }},
		{"kept by a work queue after its consumer", "", func(q *Queue) {
			q.Spec.Work, q.Dropped, q.Gone = true, 40, 50
			q.Spec.Consumers, q.Deliveries = q.Spec.Consumers[1:], q.Deliveries[1:]
		}},
		{"seen to be gone before the second acknowledgement", "queue-lost", func(q *Queue) {
			q.Peeks = []QueuePeek{{Number: 1, Call: 15, Return: 16}}
		}},
		{"seen to be gone after it", "", func(q *Queue) { q.Peeks = []QueuePeek{{Number: 1, Call: 15, Return: 30}} }},
		{"seen to be there after it was confirmed", "queue-kept", func(q *Queue) {
			q.Peeks = []QueuePeek{{Number: 1, Call: 24, Return: 30, Found: true}}
		}},
		{"delivered while paused", "queue-paused", func(q *Queue) { q.Paused, q.PausedUntil = 8, 12 }},
		{"delivered to a request of before the pause", "", func(q *Queue) { q.Paused, q.PausedUntil = 10, 12 }},
		{"too many deliveries", "queue-max-deliver", func(q *Queue) {
			q.Deliveries[1] = append(q.Deliveries[1], q.Deliveries[1][1])
		}},
		{"delivered again after a confirmed acknowledgement", "queue-redelivered", func(q *Queue) {
			again := q.Deliveries[0][0]
			again.Count, again.Asked = 2, 100
			q.Deliveries[0] = append(q.Deliveries[0], again)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			q := queueScene()
			c.spoil(q)
			var found []string
			judgeQueue(q, plan.Clocks{}, func(_ int64, class, _ string, _ ...any) { found = append(found, class) })
			if c.want == "" && len(found) > 0 {
				t.Fatalf("accused: %+v", found)
			}
			if c.want != "" && (len(found) == 0 || found[0] != c.want) {
				t.Fatalf("want %s, found %+v", c.want, found)
			}
		})
	}
}
