package admit

import (
	"strconv"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/counter"
	"weir/model/stream/internal/dedup"
	"weir/model/stream/internal/index"
	"weir/model/unicode15"
)

// Batch accumulates the admitted messages of an atomic batch, so that later ones are checked as if these were stored. The zero value
// is an empty batch.
type Batch struct {
	count uint64
	// growth sums up the room that the messages need. cleared is set if the first one rolls up the whole stream.
	growth  Growth
	cleared bool
	// scheduled sums up what the schedules among them add.
	scheduled scheduleGrowth
	// subjects maps a subject to its position in perSubject and schedules.
	subjects map[string]int
	// perSubject counts the messages of each subject. schedules is set where the last of them is a schedule.
	perSubject []uint64
	schedules  []bool
	ids        map[dedup.Key]struct{}
	counters   map[string]counter.Value
	// single is set if no message follows, so that nothing needs to be recorded.
	single bool
}

// NewBatch returns an empty batch with room for a number of messages.
func NewBatch(messages int) Batch { return Batch{subjects: make(map[string]int, messages)} }

// written returns the number of messages on a subject.
func (b *Batch) written(subject []byte) uint64 {
	if i, ok := b.subjects[string(subject)]; ok {
		return b.perSubject[i]
	}
	return 0
}

// schedule reports whether the last message on a subject is a schedule, and whether there is any.
func (b *Batch) schedule(subject []byte) (is, written bool) {
	i, ok := b.subjects[string(subject)]
	return ok && b.schedules[i], ok
}

// add records a message and the room that it needs.
func (b *Batch) add(p *Message, growth Growth) {
	b.count++
	b.growth.Msgs += growth.Msgs
	b.growth.Bytes += growth.Bytes
	b.cleared = b.cleared || header.EqualFold(p.Fields.Rollup, header.RollupAll)
	if b.single {
		return
	}
	i, ok := b.subjects[string(p.Subject)]
	if !ok {
		if b.subjects == nil {
			b.subjects = make(map[string]int)
		}
		i = len(b.perSubject)
		b.subjects[string(p.Subject)] = i
		b.perSubject, b.schedules = append(b.perSubject, 0), append(b.schedules, false)
	}
	b.perSubject[i]++
	b.schedules[i] = len(p.Fields.Schedule) > 0
}

// remember records a message ID.
func (b *Batch) remember(key dedup.Key) {
	if b.single {
		return
	}
	if b.ids == nil {
		b.ids = make(map[dedup.Key]struct{})
	}
	b.ids[key] = struct{}{}
}

// Atomic checks the next message of an atomic batch and adds it to before.
func (c *Checker) Atomic(p *Message, before *Batch) *jsapi.Error {
	if len(p.Fields.expectedLastMsgID) > 0 {
		return jsapi.CodeAtomicPublishUnsupportedHeaderBatch.With(header.ExpectedLastMsgID)
	}
	if c.config.AllowMsgCounter && before.counters == nil {
		before.counters = make(map[string]counter.Value)
	}
	return c.checkMember(p, before)
}

// Fast checks a message of a fast batch. If it is a duplicate, Fast returns the sequence of the original.
func (c *Checker) Fast(p *Message) (original uint64, err *jsapi.Error) {
	if p.Fields.Once {
		return 0, jsapi.CodeOnceInvalid.With("a fast batch has no PubAck for each message; use single publishes or an atomic batch")
	}
	if err := c.checkMemberForm(p); err != nil { // takes precedence over deduplication
		return 0, err
	}
	if original := c.Original(p); original != 0 {
		return original, nil
	}
	if len(p.Fields.expectedLastMsgID) > 0 && !c.window.IsLastID(p.Fields.expectedLastMsgID) {
		return 0, c.wrongLastID(p)
	}
	return 0, c.checkMember(p, &Batch{single: true})
}

// checkMember makes the checks that both kinds of batches share.
func (c *Checker) checkMember(p *Message, before *Batch) *jsapi.Error {
	p.dropSenderFields()
	if err := c.checkMemberForm(p); err != nil {
		return err
	}
	if err := c.checkMemberID(p, before); err != nil {
		return err
	}
	if err := c.increment(p, before.counters); err != nil {
		return err
	}
	if err := c.checkMemberExpected(p, before); err != nil {
		return err
	}
	if err := c.checkMemberRollup(p, before); err != nil {
		return err
	}
	return c.checkMemberLimits(p, before)
}

// checkMemberForm makes the checks that depend only on the configuration. max_msg_size was checked when the message arrived.
func (c *Checker) checkMemberForm(p *Message) *jsapi.Error {
	f := &p.Fields
	switch {
	case c.tooLarge(p):
		return jsapi.CodeStreamStoreFailed.With(reasonTooLarge)
	case len(p.Header) > HeaderBytesMax:
		return jsapi.CodeStreamHeaderExceedsMaximum.Err()
	}
	if err := c.checkIncr(p); err != nil {
		return err
	}
	if len(f.expectedStream) > 0 && string(f.expectedStream) != c.name {
		return jsapi.CodeStreamNotMatch.Err()
	}
	switch ttl, valid := index.ParseTTL(f.ttl); {
	case (!valid || ttl != index.NoTTL) && !c.config.AllowMsgTTL:
		return jsapi.CodeMessageTTLDisabled.Err()
	case !valid:
		return jsapi.CodeMessageTTLInvalid.Err()
	}
	return c.checkLease(p)
}

// checkMemberID rejects an ID that is in the duplicate window or earlier in the batch. An atomic batch cannot skip a duplicate.
func (c *Checker) checkMemberID(p *Message, before *Batch) *jsapi.Error {
	if original := c.Original(p); p.Keyed {
		if _, staged := before.ids[p.Identity.Key]; staged || original != 0 {
			return jsapi.CodeAtomicPublishContainsDuplicateMessage.Err()
		}
		if c.window.Full(p.Now, len(before.ids)) {
			return jsapi.CodeInsufficientResources.Err()
		}
		before.remember(p.Identity.Key)
	}
	if len(p.Fields.StreamSource) > 0 {
		return jsapi.CodeMessageSourceHdrNotAllowed.Err()
	}
	return nil
}

// checkMemberExpected checks expected sequences, which must refer to the stream before the batch. Only the first message may expect a
// last sequence, and none may expect the sequence of a subject that the batch has already written.
func (c *Checker) checkMemberExpected(p *Message, before *Batch) *jsapi.Error {
	f := &p.Fields
	if len(f.expectedLastSeq) > 0 {
		last := c.index.Last()
		if before.count > 0 {
			last = c.index.Next() + before.count - 1
		}
		if header.ParseSequence(f.expectedLastSeq) != last {
			return jsapi.CodeStreamWrongLastSequence.With(strconv.FormatUint(last, 10))
		}
		if before.count > 0 {
			return jsapi.CodeStreamWrongLastSequenceConstant.Err()
		}
	}
	if len(f.expectedSubjectSeq) > 0 {
		filter := f.expectedFilter
		if len(filter) == 0 {
			filter = p.Subject
		}
		if before.written(filter) > 0 {
			return jsapi.CodeStreamWrongLastSequenceConstant.Err()
		}
		if last := c.expectedLast(p); header.ParseSequence(f.expectedSubjectSeq) != last {
			return jsapi.CodeStreamWrongLastSequence.With(strconv.FormatUint(last, 10))
		}
	} else if len(f.expectedFilter) > 0 {
		return jsapi.CodeStreamExpectedLastSeqPerSubjectInvalid.Err()
	}
	return c.checkSchedule(p, before)
}

// checkMemberRollup rejects invalid rollups, including those that would remove messages of the same batch.
func (c *Checker) checkMemberRollup(p *Message, before *Batch) *jsapi.Error {
	rollup := p.Fields.Rollup
	switch {
	case len(rollup) == 0:
		return nil
	case !c.config.AllowRollup || c.config.DenyPurge:
		return jsapi.CodeStreamRollupFailed.With("rollup not permitted")
	case header.EqualFold(rollup, header.RollupSubject):
		if before.written(p.Subject) > 0 {
			return jsapi.CodeStreamRollupFailed.With("batch rollup sub invalid")
		}
	case header.EqualFold(rollup, header.RollupAll):
		if before.count > 0 {
			return jsapi.CodeStreamRollupFailed.With("batch rollup all invalid")
		}
	default:
		return jsapi.CodeStreamRollupFailed.With("rollup value invalid: " + unicode15.Quote(unicode15.ToLower(string(rollup))))
	}
	return nil
}

// checkMemberLimits adds the message to the batch, and rejects it if a stream with the discard policy "new" has no room.
func (c *Checker) checkMemberLimits(p *Message, before *Batch) *jsapi.Error {
	config := c.config
	written := before.written(p.Subject)
	growth := Growth{Msgs: 1, Bytes: c.index.Accounted(len(p.Subject), p.Size())}
	// The index does not show what the batch has displaced so far, so only the first message on a subject can count on displacing any.
	untouched := written == 0 && !before.cleared
	if config.Discard == jsapi.DiscardNew && untouched && p.Rules.Has(rules.LimitsCountGrowth) {
		growth = c.Growth(p, growth.Bytes, 0)
	}

	earlier := before.growth
	before.add(p, growth)
	if err := c.CheckSeq(c.index.Next() + before.count - 1); err != nil {
		return err
	}
	if err := c.checkScheduleRoom(p, &before.scheduled); err != nil {
		return err
	}
	if config.Discard != jsapi.DiscardNew {
		return nil
	}
	if reason := c.exceededLimit(earlier, growth); reason != "" {
		return jsapi.CodeStreamStoreFailed.With(reason)
	}
	if config.DiscardNewPerSubject && config.MaxMsgsPerSubject > 0 && len(p.Fields.Rollup) == 0 {
		stored := uint64(0)
		if id := c.index.Subjects.Find(p.Subject); id != index.NoSubject {
			stored = c.index.Subjects.Seqs(id).Len()
		}
		if stored+written >= uint64(config.MaxMsgsPerSubject) {
			return jsapi.CodeStreamStoreFailed.With(reasonMaxPerSubject)
		}
	}
	return nil
}
