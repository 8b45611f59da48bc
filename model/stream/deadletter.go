package stream

import (
	"math"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/admit"
)

// FailedMessage is a message that waits for its dead letter. The leader reads it and proposes a DeadLetter command.
type FailedMessage struct {
	Meta
	// Consumer is the ID of the consumer at which it failed.
	Consumer uint64
}

// HasDeadLetters reports whether any consumer has a dead-letter subject.
func (m *Machine) HasDeadLetters() bool { return m.consumers.HasDeadLetters() }

// FailedMessages returns up to limit messages that wait for their dead letters, or whose last delivery has timed out by now. They are
// ordered by consumer.
func (m *Machine) FailedMessages(now int64, limit int) (failed []FailedMessage) {
	if m.config.Restoring() {
		return nil
	}
	m.consumers.Failures(now, limit, func(id, seq uint64) {
		meta, _ := m.Get(seq)
		failed = append(failed, FailedMessage{meta, id})
	})
	return failed
}

// deadLetter applies a DeadLetter command: it ends the delivery and stores the copy atomically. The result has the sequence of the copy,
// or 0 if there is none.
func (w *writer) deadLetter(c *command.Command) {
	state := w.consumers.ByID(c.Consumer)
	if state == nil {
		w.entry.Reject(jsapi.CodeConsumerNotFound.Err())
		return
	}
	timedOutBy := w.entry.Time
	if !w.entry.Rules.Has(rules.DeadLetterEndsTimeout) {
		timedOutBy = math.MinInt64
	}
	failure, ok := state.Failures().Of(c.StreamSeq, timedOutBy)
	if !ok { // proposed twice, or acknowledged or removed meanwhile
		w.entry.Result()
		return
	}
	p := admit.Message{Subject: []byte(state.Config().DeadLetterSubject()), Payload: c.Payload, Now: w.entry.Time}
	p.SetHeader(failure.DeadLetterHeader(c.Header))
	p.Rules = w.entry.Rules // only now, because existing logs have had this header parsed without them
	// If the stream would reject or drop the copy, it has to keep the original instead.
	stored := w.interest.Wanted(p.Subject, w.index.Last()+1) && w.checker.Sourced(&p) == nil
	w.consumers.GiveUp(c.Consumer, failure, stored) // first, so that the copy can take the room of the original
	if !stored {
		w.entry.Result()
		return
	}
	w.store(&p)
}
