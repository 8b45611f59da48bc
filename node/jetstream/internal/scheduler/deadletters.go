package scheduler

import (
	"bytes"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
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
	held := heldAck{*ack, done}
	if len(l.acks) > behindMax {
		held.end(&effect.Effect{Kind: effect.Result, Err: jsapi.CodeStreamTooManyRequests.Err()})
		return
	}
	held.command.Reason = bytes.Clone(ack.Reason) // the read may outlast the caller's buffer
	l.acks = append(l.acks, held)
}

// end tells the receiver of the result that the command is not proposed. With nil, another leader may still take the command.
func (h *heldAck) end(result *effect.Effect) {
	if h.done != nil {
		h.done(result)
	}
}

// ProposeAck proposes a Term or Nak that is the last failure of a message, in one entry with the dead letter. Acks of any kind that
// arrive for the message while it is read follow in their order. ProposeAck returns false, and leaves the command to the caller, if
// no letter is needed or none can be stored now.
//
// done may be nil. It is not called if the stream stops taking commands while the message is read; the client then gets no confirmation.
func (s *Scheduler) ProposeAck(group ident.Group, of *consumer.State, ack *command.Command, done func(*effect.Effect)) bool {
	f := failure{group, ack.Consumer, ack.StreamSeq}
	if last := s.failing[f]; last != nil {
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
	if !s.env.CanPropose(group) || !s.env.CanStore(group) || !s.env.CanFetch(group) {
		return false
	}
	last := &lastFailure{}
	last.hold(ack, done)
	s.failing[f] = last
	s.proposeWithLetter(f, last)
	return true
}

// proposeWithLetter reads a message and then proposes its last failure, its dead letter, and the acks that came meanwhile.
func (s *Scheduler) proposeWithLetter(f failure, last *lastFailure) {
	term := s.env.Term(f.group)
	s.env.Fetch(f.group, f.seq, func(m *msgstore.Msg, err error) {
		acks := last.acks
		last.acks = nil
		if s.env.Term(f.group) != term || !s.env.CanPropose(f.group) {
			delete(s.failing, f)
			for i := range acks {
				acks[i].end(nil)
			}
			return
		}
		s.env.Propose(f.group, &acks[0].command, acks[0].done)
		if m != nil && err == nil && s.env.CanStore(f.group) {
			s.env.Attach(f.group, f.letter(m), func(*effect.Effect) { delete(s.failing, f) })
		} else {
			delete(s.failing, f) // a later round supplies the letter
		}
		for i := 1; i < len(acks); i++ {
			s.env.Propose(f.group, &acks[i].command, acks[i].done)
		}
	})
}

// TickKind returns the command that should run the timers of a stream after Run. Timeouts of last deliveries are left to their dead
// letters, unless the last round has failed or the stream is being restored: the other timers must not wait until a letter can be stored.
func (s *Scheduler) TickKind(group ident.Group) command.Kind {
	last, machine := s.rounds[group], s.env.Stream(group)
	if last.delays(s.env.Time(group)) && last.failed || !machine.HasDeadLetters() || machine.Config().Restoring() {
		return command.Tick
	}
	return command.TickToFailure
}

// deadLetter reads a message that has failed at a consumer and proposes its dead letter.
func (s *Scheduler) deadLetter(in *round, failed stream.FailedMessage) {
	in.open++
	s.env.Fetch(in.group, failed.Seq, func(m *msgstore.Msg, err error) {
		switch {
		case err != nil:
			s.fail(in)
		case m == nil || s.env.Term(in.group) != in.term:
			s.done(in) // it was removed, or the next leader takes over
		case !s.env.CanStore(in.group):
			s.fail(in) // earlier copies of this round have used up the space
		default:
			s.env.Propose(in.group, failure{in.group, failed.Consumer, failed.Seq}.letter(m), func(*effect.Effect) { s.done(in) })
		}
	})
}
