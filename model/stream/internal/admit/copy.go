package admit

import (
	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/stream/internal/index"
)

// Storable rejects a message that a message block cannot hold. It is the only check for messages restored from an archive.
func (c *Checker) Storable(p *Message) *jsapi.Error {
	if c.tooLarge(p) || len(p.Header) > HeaderBytesMax {
		return jsapi.CodeStreamStoreFailed.With(reasonTooLarge)
	}
	return nil
}

// Copy checks a message that another stream has already accepted. Only this stream's own limits apply, and a rollup that it does not
// allow is ignored.
func (c *Checker) Copy(p *Message) *jsapi.Error {
	if c.config.Sealed {
		return jsapi.CodeStreamSealed.Err()
	}
	if err := c.Storable(p); err != nil {
		return err
	}
	if p.Keyed && c.window.Full(p.Now, 0) {
		return jsapi.CodeInsufficientResources.Err()
	}
	if !c.allowsRollup(p.Fields.Rollup) {
		p.Fields.Rollup = nil
	}
	if reason := c.discardsNew(p); reason != "" && !p.Unwanted {
		return jsapi.CodeStreamStoreFailed.With(reason)
	}
	return nil
}

// allowsRollup reports whether the stream carries out a Nats-Rollup with this value.
func (c *Checker) allowsRollup(value []byte) bool {
	valid := header.EqualFold(value, header.RollupSubject) || header.EqualFold(value, header.RollupAll)
	return valid && c.config.AllowRollup && !c.config.DenyPurge
}

// AdaptCaptured gives the output of another stream the header hdr, without the TTL, rollup or increment for which this stream would refuse
// a client's publish. The message is then checked like any publish.
func (c *Checker) AdaptCaptured(p *Message, hdr []byte) {
	if _, valid := index.ParseTTL(p.Fields.ttl); !valid || !c.config.AllowMsgTTL {
		hdr = header.Delete(hdr, header.TTL)
	}
	if !c.allowsRollup(p.Fields.Rollup) {
		hdr = header.Delete(hdr, header.Rollup)
	}
	if !c.config.AllowMsgCounter {
		hdr = header.Delete(hdr, header.Incr)
	}
	p.Fields = Fields{}
	p.SetHeader(hdr)
	p.Copied = true

	// The payload of an increment is the other stream's total, and this stream computes its own. But the payload still tells different
	// increments with the same ID apart.
	if len(p.Fields.incr) > 0 {
		c.identify(p)
		p.Payload = nil
	}
}

// Sourced checks a message from one of the stream's sources.
func (c *Checker) Sourced(p *Message) *jsapi.Error {
	if err := c.Copy(p); err != nil {
		return err
	}
	if err := c.increment(p, nil); err != nil {
		return err
	}
	return c.CheckSeq(c.index.Next())
}

// Fired checks a message that a schedule produced.
func (c *Checker) Fired(p *Message) *jsapi.Error {
	if err := c.Copy(p); err != nil {
		return err
	}
	if c.ExceedsMaxSize(p.Header, p.Payload) {
		return jsapi.CodeStreamMessageExceedsMaximum.Err()
	}
	return c.CheckSeq(c.index.Next())
}
