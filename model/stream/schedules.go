package stream

import (
	"time"

	"weir/model/command"
	"weir/model/deadline"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/schedule"
	"weir/model/stream/internal/admit"
	"weir/model/stream/internal/timetable"
	"weir/model/subject"
)

// A schedule is a message that publishes copies of itself at certain times (ADR-51). The machine knows when it is due, but not its
// content, so the leader reads the message and proposes a Fire command with the copy. The entry that stores the copy also advances the
// due time. A Fire that is proposed twice, or by a deposed leader, names a stale due time and is rejected.
//
// Due times are derived from stored messages alone: from the schedule's header and from Nats-Schedule-Next in its copies. Mirrors and
// restored streams therefore have them too.

// DueSchedule is a schedule that is ready to fire.
type DueSchedule struct {
	Meta
	// Due is when it became due, in Unix nanoseconds.
	Due int64
}

// ScheduleDeadline returns when the next schedule is due in Unix nanoseconds, or 0 if none is. It may be too early after a bulk removal.
func (m *Machine) ScheduleDeadline() int64 {
	if !firesSchedules(m.config) {
		return 0
	}
	next, ok := m.index.Schedules.Next()
	if !ok || next.Due == deadline.Never {
		return 0
	}
	return max(next.Due, 1)
}

// DueSchedules returns the schedules that are due at now, ordered by sequence. If there are more than limit, it returns the most overdue.
func (m *Machine) DueSchedules(now int64, limit int) (due []DueSchedule) {
	if !firesSchedules(m.config) {
		return nil
	}
	for _, s := range m.index.Schedules.Due(now, limit) {
		meta, _ := m.Get(s.Seq)
		due = append(due, DueSchedule{meta, s.Due})
	}
	return due
}

// Spares reports whether the message at seq is a pending schedule that only a client, its ack or its own TTL may remove.
func (m *Machine) Spares(seq uint64) bool { return m.index.Spared().Contains(seq) }

// firesSchedules reports whether a stream runs its schedules. A mirror only tracks them.
func firesSchedules(config *jsapi.StreamConfig) bool {
	return config.AllowMsgSchedules && !config.Sealed && !config.Restoring()
}

// fire applies a Fire command. If the stream rejects the copy, this occurrence of the schedule is skipped.
func (w *writer) fire(c *command.Command) {
	schedules, seq := &w.index.Schedules, c.StreamSeq
	due, exists := schedules.DueOf(seq)
	if !exists || due != c.Due || due > w.entry.Time || !firesSchedules(w.config) {
		w.entry.Reject(jsapi.CodeStreamSequenceNotMatch.Err())
		return
	}
	var p admit.Message
	if len(c.Subject) == 0 { // the schedule has no further occurrence, or the header has the result of its review
		if w.entry.Rules.Has(rules.ClockCorrections) {
			p.SetHeader(c.Header)
		}
		w.entry.Result()
	} else {
		w.prepare(&p, c.Subject, c.Header, c.Payload)
		if err := w.checker.Fired(&p); err != nil {
			w.entry.Reject(err)
		} else {
			w.storeIfWanted(&p)
		}
	}
	// Storing the copy advances or removes the schedule. Otherwise advance it here, or it would fire again at once.
	if after, exists := schedules.DueOf(seq); exists && after == due {
		next, ok := nextDue(&p.Fields)
		if !ok {
			next = deadline.Never
		}
		schedules.Set(w.index.SubjectID(seq), timetable.Entry{Seq: seq, Due: next})
		w.releaseEnded()
	}
}

// releaseEnded subjects the messages of the schedules that have just ended to the retention that has passed over them.
func (w *writer) releaseEnded() {
	for seq, ok := w.index.TakeUnspared(); ok; seq, ok = w.index.TakeUnspared() {
		if !w.interest.Revisit(seq) {
			w.expiry.Revisit(seq)
			w.remover.EnforceLimits(w.index.SubjectID(seq), w.config)
		}
	}
}

// cancelUnheard lets an ordinary message cancel the schedule on its subject, although an interest stream has not stored that message.
func (w *writer) cancelUnheard(p *admit.Message) {
	if len(p.Fields.Scheduler) == 0 && w.index.Spared().Len() > 0 {
		w.index.Schedules.Cancel(w.index.Subjects.Find(p.Subject))
	}
}

// updateSchedules updates the due times for a newly stored message.
func (w *writer) updateSchedules(p *admit.Message, subjectID uint32, seq uint64) {
	schedules, f := &w.index.Schedules, &p.Fields
	switch {
	case len(f.Schedule) > 0:
		schedules.Set(subjectID, timetable.Entry{Seq: seq, Due: w.firstDue(p)})
	case schedules.Len() == 0:
		return
	case len(f.Scheduler) == 0: // an ordinary message cancels the schedule on its subject
		schedules.Cancel(subjectID)
	}
	if next, ok := nextDue(f); ok {
		w.setDue(f.Scheduler, next)
	}
}

// setDue changes when the schedule on a subject is due, if there is one.
func (w *writer) setDue(scheduler []byte, due int64) {
	id := w.index.Subjects.Find(scheduler)
	if seq := w.index.Schedules.SeqOf(id); seq != 0 {
		w.index.Schedules.Set(id, timetable.Entry{Seq: seq, Due: due})
	}
}

// transformScheduler makes a mirrored message name its schedule by the subject under which the mirror has stored that. The header stays.
func (w *writer) transformScheduler(p *admit.Message) {
	if f := &p.Fields; len(f.Scheduler) > 0 && w.entry.Rules.Has(rules.CopiedSchedulesEnd) && subject.ValidLiteral(f.Scheduler) {
		f.Scheduler, _ = w.transform(f.Scheduler, w.transforms.mirrored...)
		f.Scheduler = w.rename(f.Scheduler)
	}
}

// nextDue parses the time in Nats-Schedule-Next.
func nextDue(f *admit.Fields) (int64, bool) {
	if len(f.ScheduleNext) == 0 || string(f.ScheduleNext) == header.ScheduleNextPurge {
		return 0, false
	}
	next, err := time.Parse(time.RFC3339Nano, string(f.ScheduleNext))
	return schedule.Nanos(next), err == nil
}

// firstDue returns when a newly stored schedule is due. A copied schedule has not been validated; an invalid one is never due.
func (w *writer) firstDue(p *admit.Message) int64 {
	timing, _, err := schedule.Frozen(p.Header)
	if err != nil {
		return deadline.Never
	}
	if timing.IsLocal() && w.entry.Rules.Has(rules.LeaderKnowsLocalTime) {
		return schedule.FirstReview(max(w.index.LastTime(), w.entry.Time))
	}
	next, ok := timing.Next(w.index.LastTime(), w.entry.Time)
	if !ok {
		return deadline.Never
	}
	return schedule.Nanos(next)
}

// endSchedule purges the schedule that a message declares finished. A copy that allows no rollups keeps the schedule's message, but
// must not fire it once it runs schedules itself. The same goes for an occurrence that is over, if its message was not stored.
func (w *writer) endSchedule(p *admit.Message) {
	f := &p.Fields
	if len(f.Scheduler) == 0 {
		return
	}
	finished := string(f.ScheduleNext) == header.ScheduleNextPurge
	// What the original has purged is not in its archive.
	archived := w.config.Restoring() && w.entry.Rules.Has(rules.RestoreKeepsSchedules)
	switch {
	case finished && w.config.AllowRollup && !w.config.DenyPurge && !archived:
		w.purgeSchedule(f.Scheduler)
	case !w.entry.Rules.Has(rules.CopiedSchedulesEnd):
	case finished:
		w.setDue(f.Scheduler, deadline.Never)
	case p.Unwanted:
		if next, ok := nextDue(f); ok {
			w.setDue(f.Scheduler, next)
		}
	}
}

// purgeSchedule removes the schedule on a subject, if there is one. Later messages on that subject stay, because they are what other
// schedules have published: any other message would have cancelled this schedule.
func (w *writer) purgeSchedule(scheduler []byte) {
	if !w.entry.Rules.Has(rules.ScheduleEndKeepsLater) {
		w.remover.PurgeFilter(string(scheduler), 0, 0)
		return
	}
	if seq := w.index.Schedules.SeqOf(w.index.Subjects.Find(scheduler)); seq != 0 {
		w.remover.PurgeFilter(string(scheduler), seq+1, 0)
	}
}
