// Package scheduler publishes the messages of schedules (ADR-51), and the dead letters of consumers, in the streams that this server leads.
//
// The state machine knows when schedules are due but holds no payloads. A Scheduler reads the due schedules, or the last messages of their
// sources, and proposes copies (command.Fire). The state machine accepts each copy once, so the Scheduler's state is soft: a new leader
// starts over with what is still due.
//
// The owner calls Run once the time that Deadline returns has come. A Scheduler reads no clock.
package scheduler

import (
	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/schedule"
	"weir/model/stream"
	"weir/model/subject"
	"weir/spec/ident"
)

const (
	// CountMax bounds the schedules of a stream that are read and proposed at a time.
	CountMax = 256
	// BytesMax bounds their bytes, beyond the first schedule.
	BytesMax = 4 << 20
	// retryNanos is the delay before a failed or unfinished round is checked again.
	retryNanos = int64(1e9)
)

// Env is the part of the server that a Scheduler uses. Streams are identified by their groups.
type Env interface {
	// Stream returns the applied state of a stream, for reading.
	Stream(group ident.Group) *stream.Machine
	// Term is the term in which this server serves a stream as its leader; 0 when it does not.
	Term(group ident.Group) uint64
	// Time is the time that the next entry of a stream will carry, unix nanoseconds.
	Time(group ident.Group) int64
	// CanStore reports whether commands that store messages can be proposed to a stream now.
	CanStore(group ident.Group) bool
	// CanFetch reports whether further reads of a stream can be queued.
	CanFetch(group ident.Group) bool
	// Fetch reads a message, at once or in a later step. done gets nil if the message is gone, and an error if it is stored but unreadable.
	// Its bytes are immutable.
	Fetch(group ident.Group, seq uint64, done func(m *msgstore.Msg, err error))
	// Propose adds a command to the next entry of a group, which keeps nothing of c. done gets the result once it is applied,
	// or nil when that can not be known any more.
	Propose(group ident.Group, c *command.Command, done func(*effect.Effect))
	// Attach is like Propose, but adds the command to the entry of the one that was just proposed.
	Attach(group ident.Group, c *command.Command, done func(*effect.Effect))
	// CanPropose reports whether this server leads a stream and commands can be proposed to it now.
	CanPropose(group ident.Group) bool
}

// Scheduler fires the schedules of streams. It is not safe for concurrent use.
type Scheduler struct {
	env    Env
	rounds map[ident.Group]*round // by group
	// failing holds the messages whose last failure is being read or proposed. CanFetch and CanStore bound it.
	failing map[failure]*lastFailure
}

// round is a set of schedules of one stream that are being fired. The next round begins when all of them are done.
type round struct {
	group ident.Group
	term  uint64
	// open counts the schedules that are not done, failed says that one of them was not fired.
	open   int
	failed bool
	// again is the earliest start of the next round if this one does not succeed, in unix nanoseconds.
	again int64
	// sourceBytes is the size of the source messages that the round has read.
	sourceBytes int
}

// delays reports whether the next round has to wait for this one, which may be nil. A longer wait than retryNanos comes from a clock that
// has been set back since.
func (r *round) delays(now int64) bool { return r != nil && now < r.again && r.again <= now+retryNanos }

// New returns a Scheduler.
func New(env Env) *Scheduler {
	return &Scheduler{env: env, rounds: make(map[ident.Group]*round), failing: make(map[failure]*lastFailure)}
}

// Deadline is when Run is to be called for a stream that is led here, unix nanoseconds; 0: it has no schedule. It can change
// whenever an entry was applied.
func (s *Scheduler) Deadline(group ident.Group) int64 {
	machine := s.env.Stream(group)
	at := machine.ScheduleDeadline()
	if machine.HasDeadLetters() && len(machine.FailedMessages(s.env.Time(group), 1)) > 0 {
		at = 1 // dead letters are due at once
	}
	if last := s.rounds[group]; at != 0 && last.delays(s.env.Time(group)) {
		return max(at, last.again)
	}
	return at
}

// skipNanos is the pause between two rounds that only skip purged schedules.
const skipNanos = int64(1e6)

// Run fires the schedules of a stream that are due, if it can store messages.
func (s *Scheduler) Run(group ident.Group) {
	now := s.env.Time(group)
	if at := s.Deadline(group); at == 0 || at > now {
		return
	}
	term := s.env.Term(group)
	if last := s.rounds[group]; last != nil && last.open > 0 && last.term == term {
		last.again = now + retryNanos // the disk is slow, or a majority is missing
		return
	}
	current := &round{group: group, term: term, open: 1, again: now + retryNanos} // this call holds one count, since reads may complete immediately
	s.rounds[group] = current
	defer s.done(current)
	if !s.env.CanStore(group) || !s.env.CanFetch(group) {
		current.failed = true
		return
	}
	machine, bytes := s.env.Stream(group), 0
	schedules := machine.DueSchedules(now, machine.Scale().Of(CountMax))
	if at := machine.ScheduleDeadline(); len(schedules) == 0 && at != 0 && at <= now {
		// The deadline is that of a purged schedule. Each round skips a bounded number of these, so the next belongs in a later step.
		current.failed, current.again = true, now+skipNanos
	}
	for i, due := range schedules {
		bytes += due.Size
		if i > 0 && bytes > BytesMax {
			break
		}
		s.fire(current, due)
	}
	for i, failed := range machine.FailedMessages(now, machine.Scale().Of(CountMax)) {
		bytes += failed.Size
		if i > 0 && bytes > BytesMax {
			break
		}
		s.deadLetter(current, failed)
	}
}

// fire reads a schedule and publishes its copy.
func (s *Scheduler) fire(in *round, due stream.DueSchedule) {
	in.open++
	s.env.Fetch(in.group, due.Seq, func(m *msgstore.Msg, err error) {
		if m == nil || err != nil {
			s.fail(in) // removed or unreadable; the next round finds out
			return
		}
		kept := *m
		source, found := s.source(in.group, m.Header)
		if !found {
			s.publish(in, due, &kept, &kept)
			return
		}
		if in.sourceBytes > BytesMax {
			s.done(in) // it stays due for the next round
			return
		}
		in.sourceBytes += source.Size
		s.env.Fetch(in.group, source.Seq, func(content *msgstore.Msg, err error) {
			if content == nil || err != nil {
				s.fail(in)
				return
			}
			s.publish(in, due, &kept, content)
		})
	})
}

// source returns the message that a schedule publishes instead of its own content.
func (s *Scheduler) source(group ident.Group, hdr []byte) (last stream.Meta, found bool) {
	from := schedule.Source(hdr)
	if !subject.ValidLiteral(from) || s.env.Term(group) == 0 {
		return last, false
	}
	return s.env.Stream(group).LastBySubject(string(from))
}

// publish proposes the copy of a schedule with the content of a message.
func (s *Scheduler) publish(in *round, due stream.DueSchedule, scheduled, content *msgstore.Msg) {
	if s.env.Term(in.group) != in.term {
		s.done(in) // the term has changed
		return
	}
	if !s.env.CanStore(in.group) {
		s.fail(in) // earlier copies of this round have used up the space
		return
	}
	d := schedule.Due{Subject: due.Subject, Header: scheduled.Header, At: due.Due, Now: s.env.Time(in.group)}
	c := command.Command{Kind: command.Fire, StreamSeq: due.Seq, Due: due.Due}
	if hdr, underReview := d.Review(); underReview {
		c.Header = hdr
	} else if target, hdr, ok := d.Message(content.Header); ok {
		c.Subject, c.Header, c.Payload = target, hdr, content.Payload
	}
	s.env.Propose(in.group, &c, func(*effect.Effect) { s.done(in) })
}

// fail marks a schedule as finished although it has not fired.
func (s *Scheduler) fail(in *round) {
	in.failed = true
	s.done(in)
}

// done counts a schedule of a round that is done. After the last one the next round may begin at once.
func (s *Scheduler) done(in *round) {
	in.open--
	if in.open == 0 && !in.failed && s.rounds[in.group] == in {
		delete(s.rounds, in.group)
	}
}
