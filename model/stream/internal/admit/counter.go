package admit

import (
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream/internal/counter"
)

// checkIncr checks Nats-Incr, and rejects the fields that it cannot be combined with.
func (c *Checker) checkIncr(p *Message) *jsapi.Error {
	f := &p.Fields
	switch {
	case len(f.incr) == 0:
		return nil
	case !header.IsInteger(f.incr):
		return jsapi.CodeMessageIncrInvalid.Err()
	case !c.config.AllowMsgCounter:
		return jsapi.CodeMessageIncrDisabled.Err()
	case len(p.Payload) > 0:
		return jsapi.CodeMessageIncrPayload.Err()
	}
	for _, expected := range [...][]byte{
		f.Rollup, f.expectedStream, f.expectedLastMsgID, f.expectedFilter, f.expectedLastSeq, f.expectedSubjectSeq,
	} {
		if len(expected) > 0 {
			return jsapi.CodeMessageIncrInvalid.Err()
		}
	}
	return nil
}

// increment applies a message to its counter, if the stream is a counter stream, and makes the new total its payload. staged holds the
// totals of earlier messages in the same batch and receives the new one; it is nil for a single message.
func (c *Checker) increment(p *Message, staged map[string]counter.Value) *jsapi.Error {
	if !c.config.AllowMsgCounter {
		return nil
	}
	if len(p.Fields.incr) == 0 {
		return jsapi.CodeMessageIncrMissing.Err()
	}
	last, ok := staged[string(p.Subject)]
	if !ok {
		last, ok = c.index.Counters.Get(c.index.Subjects.Last(p.Subject))
	}
	if !ok {
		last = counter.Zero()
	}
	value, hdr, err := last.Add(&counter.Update{
		Subject: p.Subject, Header: p.Header, Payload: p.Payload, Incr: p.Fields.incr, Source: p.Fields.StreamSource, Era: p.Era,
	})
	if err != nil {
		return err
	}
	// The message has grown, so its sizes are checked again.
	p.Payload = value.Payload()
	if !c.edit(p, hdr) {
		return jsapi.CodeStreamHeaderExceedsMaximum.Err()
	}
	if c.ExceedsMaxSize(p.Header, p.Payload) {
		return jsapi.CodeStreamMessageExceedsMaximum.Err()
	}
	if staged != nil {
		staged[string(p.Subject)] = value
	}
	return nil
}
