package verdict

import (
	"cmp"
	"sort"

	"weir/linearizability/history"
	"weir/linearizability/historyfile"
	"weir/linearizability/witness"
	"weir/sim/internal/plan"
	"weir/sim/workload"
)

// addConsumer adds a consumer of the plan to the history of its stream, so that the rules of linearizability/consumers apply to it.
func (h *streamHistory) addConsumer(p *plan.Plan, o *workload.Observations, index int) {
	spec := &p.Consumers[index]
	via := &history.Consumer{Name: spec.Name, CreatedBy: history.Never}
	if spec.Key >= 0 {
		via.Filter = p.Streams[spec.Stream].Subject(spec.Key)
	}
	declared := historyfile.Consumer{
		MaxDeliver: spec.MaxDeliver, MaxAckPending: spec.MaxAckPending, AckWait: spec.AckWaitMillis * 1_000_000,
		Drained: readable(o.Finals[spec.Stream]) && o.Consumers[index] != nil,
	}
	for _, millis := range spec.BackoffMillis {
		declared.Backoff = append(declared.Backoff, millis*1_000_000)
	}
	h.Consumers[spec.Name] = declared

	clocks := plan.ClocksOf(p)
	firstAsked := map[uint64]int64{} // by stream sequence; no timer of a message starts earlier
	for _, d := range o.Deliveries {
		if d.Consumer != index {
			continue
		}
		op := h.addDelivery(&d, via)
		op.Call, op.ConsumerSeq, op.Attempt, op.AfterFailure = d.Asked, d.ConsumerSeq, d.Count, d.AfterFailure
		if d.Count > 1 {
			op.ClockError = timerError(clocks.StartedBetween(firstAsked[d.StreamSeq], d.At), d.At)
		} else {
			firstAsked[d.StreamSeq] = cmp.Or(firstAsked[d.StreamSeq], d.Asked)
		}
	}
	for _, a := range o.Acks {
		if a.Consumer != index || a.Kind == workload.Progressed {
			continue
		}
		op := h.add(history.Record{Kind: history.Ack, Via: via, Call: a.Call, Return: a.Return, At: o.Deliveries[a.Delivery].StreamSeq})
		if a.Kind == workload.Nacked {
			op.Kind = history.Nak
		}
	}
	for _, s := range o.States {
		if s.Consumer != index {
			continue
		}
		op := h.add(history.Record{Kind: history.ConsumerInfo, Via: via, Call: s.Call, Return: s.Return, At: s.AckFloor.Stream})
		op.Reported = &history.ConsumerState{
			ConsumerSeq: s.Delivered.Consumer, DeliveredSeq: s.Delivered.Stream, FloorConsumerSeq: s.AckFloor.Consumer, AckPending: s.AckPending,
		}
	}
}

func (h *streamHistory) addDelivery(d *workload.Delivery, via *history.Consumer) *witness.Op {
	return h.add(history.Record{
		Kind: history.Deliver, Client: d.Client, Call: via.CreatedAfter, Return: d.At, Via: via,
		Subject: d.Subject, Seq: d.StreamSeq, Value: cmp.Or(d.Value, history.Corrupt),
	})
}

// add appends an operation of a consumer, which has succeeded if it has returned.
func (h *streamHistory) add(r history.Record) *witness.Op {
	h.lastID++
	r.ID, r.Stream = h.lastID, h.Rules.Name
	if r.Return != history.Never {
		r.Outcome = history.OK
	}
	op := &witness.Op{Record: r, Consumer: r.Via.Name}
	h.Ops = append(h.Ops, op)
	return op
}

// timerError returns how much too early a timer can have ended at a time, rounded up to a millisecond.
func timerError(clocks plan.Clocks, now int64) int64 {
	const millisecond, longest = 1_000_000, 1 << 30
	return millisecond * int64(sort.Search(longest, func(early int) bool { return clocks.TooEarly(now+int64(early)*millisecond+1, now) }))
}
