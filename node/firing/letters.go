package firing

import (
	"bytes"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/stream"
	"weir/spec/ident"
)

// failure identifies a message that has failed at a consumer.
type failure struct {
	group         ident.Group
	consumer, seq uint64
}

func (f failure) letter(m *msgstore.Msg) *command.Command {
	return &command.Command{Kind: command.DeadLetter, Consumer: f.consumer, StreamSeq: f.seq, Header: m.Header, Payload: m.Payload}
}

// ProposeFailure proposes a Term or Nak that is the last failure of a message, in one entry with the dead letter. It returns false, and
// leaves the command to the caller, if no letter is needed or none can be stored now.
//
// done may be nil. It is not called if the stream stops taking commands while the message is read; the client then gets no confirmation.
func (r *Runner) ProposeFailure(group ident.Group, of *consumer.State, ack command.Command, done func(*effect.Effect)) bool {
	f := failure{group, ack.Consumer, ack.StreamSeq}
	delivery := consumer.Delivery{StreamSeq: ack.StreamSeq, ConsumerSeq: ack.ConsumerSeq}
	if ack.Delay > 0 || !of.Failures().Final(delivery, ack.Kind == command.Term) {
		return false
	}
	// Repeating a small ack must not put the whole message into the log each time.
	if r.failing[f] || !r.world.Takes(group) || !r.world.StoresMessages(group) || !r.world.CanFetch(group) {
		return false
	}
	r.failing[f] = true
	ack.Reason = bytes.Clone(ack.Reason) // the read may outlast the caller's buffer
	term := r.world.Term(group)
	r.world.Fetch(group, f.seq, func(m *msgstore.Msg, err error) {
		if r.world.Term(group) != term || !r.world.Takes(group) {
			delete(r.failing, f)
			return
		}
		r.world.Propose(group, &ack, done)
		if m == nil || err != nil || !r.world.StoresMessages(group) {
			delete(r.failing, f) // a later round supplies the letter
			return
		}
		r.world.Attach(group, f.letter(m), func(*effect.Effect) { delete(r.failing, f) })
	})
	return true
}

// TickKind returns the command that should run the timers of a stream after Run. Timeouts of last deliveries are left to their dead
// letters, unless the last round has failed: the other timers of the consumer must not wait for storage.
func (r *Runner) TickKind(group ident.Group) command.Kind {
	last := r.rounds[group]
	if last != nil && last.failed && last.again > r.world.Time(group) || !r.world.Stream(group).HasDeadLetters() {
		return command.Tick
	}
	return command.TickToFailure
}

// deadLetter reads a message that has failed at a consumer and proposes its dead letter.
func (r *Runner) deadLetter(in *round, failed stream.FailedMessage) {
	in.open++
	r.world.Fetch(in.group, failed.Seq, func(m *msgstore.Msg, err error) {
		switch {
		case err != nil:
			r.fail(in)
		case m == nil || r.world.Term(in.group) != in.term:
			r.done(in) // it was removed, or the next leader takes over
		case !r.world.StoresMessages(in.group):
			r.fail(in) // earlier copies of this round have used up the space
		default:
			r.world.Propose(in.group, failure{in.group, failed.Consumer, failed.Seq}.letter(m), func(*effect.Effect) { r.done(in) })
		}
	})
}
