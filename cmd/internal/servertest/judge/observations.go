package judge

import (
	"slices"

	"weir/cmd/internal/servertest/record"
	"weir/linearizability/history"
	"weir/sim/schema"
	"weir/sim/workload"
)

// Observations returns operations in the form of the simulator: the history of reads and writes, and the deliveries, acks and states of
// the given consumers.
func Observations(ops []*record.Op, consumers []schema.Consumer) *workload.Observations {
	seen := &workload.Observations{}
	seen.History.Records = recordsOf(ops)

	positions := map[uint64]int{} // in seen.Deliveries, by ID
	for _, op := range ops {
		consumer := slices.IndexFunc(consumers, func(c schema.Consumer) bool { return c.Name == op.Consumer })
		switch {
		case consumer < 0:
		case op.Kind == history.Deliver:
			positions[op.ID] = len(seen.Deliveries)
			seen.Deliveries = append(seen.Deliveries, workload.Delivery{
				Consumer: consumer, Asked: op.Call, At: op.Return, StreamSeq: op.Seq, ConsumerSeq: op.ConsumerSeq, Count: op.Attempt,
				Pending: op.Pending, Subject: op.Subject, Value: op.Value, Time: op.Time,
			})
		case op.Kind == history.Ack:
			ack := workload.Ack{Kind: ackKind(op), Consumer: consumer, Delivery: positions[op.Delivery], Call: op.Call, Return: op.Return}
			seen.Acks = append(seen.Acks, ack)
		case op.State != nil:
			seen.States = append(seen.States, consumerState(consumer, op))
		}
	}
	return seen
}

func ackKind(op *record.Op) workload.AckKind {
	switch {
	case op.Nak:
		return workload.Nacked
	case op.Term:
		return workload.Ended
	default:
		return workload.Acked
	}
}

func consumerState(consumer int, op *record.Op) workload.ConsumerState {
	info := op.State
	return workload.ConsumerState{
		Consumer: consumer, Call: op.Call, Return: op.Return,
		Delivered:  workload.SeqPair{Consumer: info.Delivered.Consumer, Stream: info.Delivered.Stream},
		AckFloor:   workload.SeqPair{Consumer: info.AckFloor.Consumer, Stream: info.AckFloor.Stream},
		AckPending: uint64(info.NumAckPending), Redelivered: uint64(info.NumRedelivered), Pending: info.NumPending,
	}
}

// recordsOf returns the reads and writes as the simulator records them: a client gets a new number whenever its last request is still open.
func recordsOf(ops []*record.Op) []history.Record {
	records := make([]history.Record, 0, len(ops))
	previous := map[int]int{} // by client, the position of its last record
	numbers := 0

	for _, op := range ops {
		if op.Consumer != "" {
			continue
		}

		r := op.Record
		if i, ok := previous[op.Client]; ok && records[i].Return <= r.Call {
			r.Client = records[i].Client
		} else {
			numbers++
			r.Client = numbers
		}
		previous[op.Client] = len(records)
		records = append(records, r)
	}
	return records
}
