package admit

import (
	"weir/model/jsapi"
	"weir/model/stream/internal/index"
)

// Retried checks the retry of a dead letter, which is still in the stream and leaves its room to the retry. Whatever the discard policy
// is, a retry must not cost another message. p.Unwanted must be set.
func (c *Checker) Retried(p *Message, letter index.Meta) *jsapi.Error {
	if err := c.Storable(p); err != nil {
		return err
	}

	id := c.index.Subjects.Find(p.Subject)
	onSubject, scheduled := uint64(0), false
	if id != index.NoSubject {
		onSubject, scheduled = c.index.Subjects.Seqs(id).Len(), c.index.Schedules.SeqOf(id) != 0
	}
	if string(p.Subject) == letter.Subject {
		onSubject--
	}
	bytes := c.index.Bytes() - c.index.Accounted(len(letter.Subject), c.index.Size(letter.Seq)) + c.index.Accounted(len(p.Subject), p.Size())

	switch config := c.config; {
	case config.AllowMsgCounter:
		return jsapi.CodeMessageIncrMissing.Err()
	case c.ExceedsMaxSize(p.Header, p.Payload):
		return jsapi.CodeStreamMessageExceedsMaximum.Err()
	case p.Unwanted:
		return jsapi.CodeStreamStoreFailed.With("no consumer selects its original subject")
	case scheduled:
		return jsapi.CodeStreamStoreFailed.With("its subject has a schedule, which the retry would replace")
	case config.MaxMsgsPerSubject > 0 && onSubject >= uint64(config.MaxMsgsPerSubject):
		return jsapi.CodeStreamStoreFailed.With("its subject has reached max_msgs_per_subject")
	case config.MaxBytes > 0 && bytes > uint64(config.MaxBytes):
		return jsapi.CodeStreamStoreFailed.With("the stream is too close to max_bytes")
	case p.Keyed && c.window.Full(p.Now, 0):
		return jsapi.CodeInsufficientResources.Err()
	}
	return c.CheckSeq(c.index.Next())
}
