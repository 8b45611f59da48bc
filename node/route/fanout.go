package route

import (
	"bytes"
	"slices"

	"weir/spec/assert"
)

// FanoutMax bounds how many subscriptions outside of groups get a message of a client in one step: about two milliseconds of work.
const FanoutMax = 16384

// Fanout is a message that has not been handed to all of its subscriptions yet.
type Fanout struct {
	table   *Table
	message Message
	left    []*Sub
}

// RouteInParts is Route with a bounded fanout. It delivers to internal subscriptions, leaf nodes, queue groups, other servers and up to
// FanoutMax plain subscriptions. If rest is not nil, the caller must finish it before routing the client's next message.
func (t *Table) RouteInParts(to []byte, m *Message) (taken int, rest *Fanout) {
	assert.True(t.depth == 0, "a client's message is not routed in answer to another", uint64(t.depth))
	t.parts = true
	taken = t.Route(to, m)
	rest, t.rest, t.parts = t.rest, nil, false
	return taken, rest
}

// divide returns the subscriptions that get the message now, and keeps the others in rest.
func (t *Table) divide(plain []*Sub, to []byte, m *Message) []*Sub {
	if !t.parts || t.depth > 0 || len(plain) <= FanoutMax {
		return plain
	}
	// A result this large is not cached, so it may be reordered.
	own := 0
	for i, s := range plain {
		if s.Conn == 0 || s.Link {
			plain[i], plain[own] = plain[own], plain[i]
			own++
		}
	}
	now := max(FanoutMax, own)
	t.rest = &Fanout{table: t, left: slices.Clone(plain[now:]), message: *m}
	kept := &t.rest.message
	kept.deferred = nil
	kept.To, kept.Subject, kept.Reply = bytes.Clone(to), bytes.Clone(m.Subject), bytes.Clone(m.Reply)
	kept.Header, kept.Payload = bytes.Clone(m.Header), bytes.Clone(m.Payload)
	return plain[:now]
}

// Continue hands the message to up to FanoutMax more subscriptions, without those that have ended since, and reports whether there are
// more.
func (f *Fanout) Continue() (more bool) {
	now := f.left[:min(FanoutMax, len(f.left))]
	f.left = f.left[len(now):]
	f.table.depth++
	for _, s := range now {
		if s.table != nil && !(s.Home && f.message.SkipHome) && (s.Holder == nil || !s.Holder.ended) {
			f.message.receiver(s).Deliver(s, &f.message)
		}
	}
	f.message.finish(nil)
	f.table.depth--
	return len(f.left) > 0
}
