package scheduler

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

// behindMax bounds the acks that wait for one message to be read. Further ones are dropped, and not confirmed.
const behindMax = 8

// lastFailure is a Term or Nak that is proposed together with its dead letter.
type lastFailure struct {
	// acks holds the Term or Nak and then the later acks of the same message, until the message is read.
	acks []heldAck
}

// heldAck is a client's command and the receiver of its result.
type heldAck struct {
	command command.Command
	done    func(*effect.Effect)
}

func (l *lastFailure) hold(ack *command.Command, done func(*effect.Effect)) {
	if len(l.acks) <= behindMax {
		held := heldAck{*ack, done}
		held.command.Reason = bytes.Clone(ack.Reason) // the read may outlast the caller's buffer
		l.acks = append(l.acks, held)
	}
}

// ProposeAck proposes a Term or Nak that is the last failure of a message, in one entry with the dead letter. Acks of any kind that
// arrive for the message while it is read follow in their order. ProposeAck returns false, and leaves the command to the caller, if
// no letter is needed or none can be stored now.
//
// done may be nil. It is not called if the stream stops taking commands while the message is read; the client then gets no confirmation.
func (r *Runner) ProposeAck(group ident.Group, of *consumer.State, ack *command.Command, done func(*effect.Effect)) bool {
	f := failure{group, ack.Consumer, ack.StreamSeq}
	if last := r.failing[f]; last != nil {
		// Repeating a small ack must not put the whole message into the log each time.
		reading := len(last.acks) > 0
		if reading {
			last.hold(ack, done)
		}
		return reading
	}
	fails := ack.Kind == command.Term || ack.Kind == command.Nak && ack.Delay <= 0
	if !fails || !of.Failures().Final(consumer.Delivery{StreamSeq: ack.StreamSeq, ConsumerSeq: ack.ConsumerSeq}, ack.Kind == command.Term) {
		return false
	}
	if !r.world.Takes(group) || !r.world.StoresMessages(group) || !r.world.CanFetch(group) {
		return false
	}
	last := &lastFailure{}
	last.hold(ack, done)
	r.failing[f] = last
	r.proposeWithLetter(f, last)
	return true
}

// proposeWithLetter reads a message and then proposes its last failure, its dead letter, and the acks that came meanwhile.
func (r *Runner) proposeWithLetter(f failure, last *lastFailure) {
	term := r.world.Term(f.group)
	r.world.Fetch(f.group, f.seq, func(m *msgstore.Msg, err error) {
		acks := last.acks
		last.acks = nil
		if r.world.Term(f.group) != term || !r.world.Takes(f.group) {
			delete(r.failing, f)
			return
		}
		r.world.Propose(f.group, &acks[0].command, acks[0].done)
		if m != nil && err == nil && r.world.StoresMessages(f.group) {
			r.world.Attach(f.group, f.letter(m), func(*effect.Effect) { delete(r.failing, f) })
		} else {
			delete(r.failing, f) // a later round supplies the letter
		}
		for i := 1; i < len(acks); i++ {
			r.world.Propose(f.group, &acks[i].command, acks[i].done)
		}
	})
}

// TickKind returns the command that should run the timers of a stream after Run. Timeouts of last deliveries are left to their dead
// letters, unless the last round has failed or the stream is being restored: the other timers must not wait until a letter can be stored.
func (r *Runner) TickKind(group ident.Group) command.Kind {
	last, machine := r.rounds[group], r.world.Stream(group)
	if last != nil && last.failed && last.again > r.world.Time(group) || !machine.HasDeadLetters() || machine.Config().Restoring() {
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
