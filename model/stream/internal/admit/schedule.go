package admit

import (
	"errors"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/schedule"
	"weir/model/stream/internal/index"
	"weir/model/subject"
)

// checkSchedule checks the schedule fields of a client's message. before holds the earlier messages of its batch.
func (c *Checker) checkSchedule(p *Message, before *Batch) *jsapi.Error {
	f := &p.Fields
	if len(f.Schedule) > 0 || f.scheduleZone {
		if err := c.checkTiming(p); err != nil {
			return err
		}
	}
	if len(f.Schedule) > 0 {
		if err := c.checkNewSchedule(p); err != nil {
			return err
		}
	}
	return c.checkScheduler(p, before)
}

// checkTiming checks the pattern and time zone of a schedule.
func (c *Checker) checkTiming(p *Message) *jsapi.Error {
	if !c.config.AllowMsgSchedules {
		// Any publisher to any stream can get here, so do not load the time zone.
		if len(p.Fields.Schedule) > 0 || !p.Rules.Has(rules.TimeZoneChecked) || !schedule.KnownZone(header.Get(p.Header, header.ScheduleTimeZone)) {
			return jsapi.CodeMessageSchedulesDisabled.Err()
		}
		return nil
	}
	timing, scheduled, err := schedule.Frozen(p.Header)
	if scheduled && err == nil {
		if _, ok := timing.Next(p.Now, p.Now); !ok {
			err = schedule.ErrPattern
		}
	}
	switch {
	case errors.Is(err, schedule.ErrZone):
		return jsapi.CodeMessageSchedulesTimeZoneInvalid.Err()
	case err != nil:
		return jsapi.CodeMessageSchedulesPatternInvalid.Err()
	}
	return nil
}

// checkNewSchedule checks what a schedule publishes, and where.
func (c *Checker) checkNewSchedule(p *Message) *jsapi.Error {
	ttl := header.Get(p.Header, header.ScheduleTTL)
	if _, valid := index.ParseTTL(ttl); !valid {
		return jsapi.CodeMessageSchedulesTTLInvalid.Err()
	}
	if rollup := header.Get(p.Header, header.ScheduleRollup); len(rollup) > 0 && string(rollup) != header.RollupSubject {
		return jsapi.CodeMessageSchedulesRollupInvalid.Err()
	}
	if len(ttl) > 0 && !c.config.AllowMsgTTL {
		return jsapi.CodeMessageTTLDisabled.Err()
	}
	target, source := header.Get(p.Header, header.ScheduleTarget), schedule.Source(p.Header)
	if !subject.ValidLiteral(target) || string(target) == string(p.Subject) {
		return jsapi.CodeMessageSchedulesTargetInvalid.Err()
	}
	if len(source) > 0 && (!subject.ValidLiteral(source) || string(source) == string(target) || string(source) == string(p.Subject)) {
		return jsapi.CodeMessageSchedulesSourceInvalid.Err()
	}
	if !c.index.Scope.Contains(target) {
		return jsapi.CodeMessageSchedulesTargetInvalid.Err()
	}
	if len(source) > 0 && !c.index.Scope.Contains(source) {
		return jsapi.CodeMessageSchedulesSourceInvalid.Err()
	}
	switch {
	case len(p.Fields.Rollup) == 0:
		// A schedule replaces the previous one on its subject, so it is always a rollup.
		if !c.edit(p, header.Append(p.Header, header.Rollup, header.RollupSubject)) {
			return jsapi.CodeStreamHeaderExceedsMaximum.Err()
		}
		p.Fields.Rollup = []byte(header.RollupSubject)
	case !header.EqualFold(p.Fields.Rollup, header.RollupSubject):
		return jsapi.CodeMessageSchedulesRollupInvalid.Err()
	}
	return nil
}

// checkScheduler checks a message that cancels a schedule. Any other use of these fields is reserved for the server.
func (c *Checker) checkScheduler(p *Message, before *Batch) *jsapi.Error {
	f := &p.Fields
	if len(f.ScheduleNext) == 0 && len(f.Scheduler) == 0 {
		return nil
	}
	if string(f.ScheduleNext) != header.ScheduleNextPurge || string(f.Scheduler) == string(p.Subject) || !subject.ValidLiteral(f.Scheduler) {
		return jsapi.CodeMessageSchedulesSchedulerInvalid.Err()
	}
	if !c.config.AllowMsgSchedules {
		return jsapi.CodeMessageSchedulesDisabled.Err()
	}
	// Only a schedule may be purged this way. A subject without messages is fine, as the schedule may just have fired.
	is, written := before.schedule(f.Scheduler)
	if last := c.index.Subjects.Last(f.Scheduler); !written && last > 0 {
		_, is = c.index.Schedules.DueOf(last)
		written = true
	}
	if written && !is {
		return jsapi.CodeMessageSchedulesSchedulerInvalid.Err()
	}
	return nil
}

// scheduleGrowth is what messages add to the pending schedules of a stream.
type scheduleGrowth struct{ msgs, bytes uint64 }

// checkScheduleRoom refuses a schedule with which the pending ones would take more than half of max_msgs or max_bytes, because these limits
// cannot remove them. A schedule counts only with what it adds to the one that it replaces. That is added to batch, which has the growth by
// the earlier messages of an atomic batch.
//
// It also refuses any other message that is larger than what the schedules leave of max_bytes, because that limit would remove it at once.
func (c *Checker) checkScheduleRoom(p *Message, batch *scheduleGrowth) *jsapi.Error {
	x := c.index
	if !x.SparesSchedules() {
		return nil
	}
	msgs, bytes := uint64(1), x.Accounted(len(p.Subject), p.Size())
	if len(p.Fields.Schedule) == 0 {
		limit, spared := uint64(max(c.config.MaxBytes, 0)), x.SparedBytes()+batch.bytes
		if limit > 0 && spared > 0 && bytes > limit-min(spared, limit/2) {
			return jsapi.CodeStreamStoreFailed.With(reasonBesideSpared)
		}
		return nil
	}

	if replaced := x.SparedOn(x.Subjects.Find(p.Subject)); replaced != 0 {
		msgs, bytes = 0, bytes-min(bytes, x.AccountedAt(replaced))
	}
	batch.msgs, batch.bytes = batch.msgs+msgs, batch.bytes+bytes

	switch maxMsgs, maxBytes := c.config.MaxMsgs, c.config.MaxBytes; {
	case maxMsgs > 0 && msgs > 0 && x.Spared().Len()+batch.msgs > uint64(max(maxMsgs/2, 1)):
		return jsapi.CodeStreamStoreFailed.With(reasonScheduleMsgs)
	case maxBytes > 0 && bytes > 0 && x.SparedBytes()+batch.bytes > uint64(maxBytes/2):
		return jsapi.CodeStreamStoreFailed.With(reasonScheduleBytes)
	}
	return nil
}
