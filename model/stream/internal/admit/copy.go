package admit

import (
	"weir/model/header"
	"weir/model/jsapi"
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
	if !c.config.AllowRollup || c.config.DenyPurge ||
		!header.EqualFold(p.Fields.Rollup, header.RollupSubject) && !header.EqualFold(p.Fields.Rollup, header.RollupAll) {
		p.Fields.Rollup = nil
	}
	if reason := c.discardsNew(p); reason != "" && !p.Unwanted {
		return jsapi.CodeStreamStoreFailed.With(reason)
	}
	return nil
}

// Sourced checks a message from one of the stream's sources.
func (c *Checker) Sourced(p *Message) *jsapi.Error {
	if err := c.Copy(p); err != nil {
		return err
	}
	if err := c.increment(p, nil); err != nil {
		return err
	}
	return c.CheckSeq(c.index.Last() + 1)
}

// Fired checks a message that a schedule produced.
func (c *Checker) Fired(p *Message) *jsapi.Error {
	if err := c.Copy(p); err != nil {
		return err
	}
	if c.ExceedsMaxSize(p.Header, p.Payload) {
		return jsapi.CodeStreamMessageExceedsMaximum.Err()
	}
	return c.CheckSeq(c.index.Last() + 1)
}
