package recording

import (
	"fmt"
	"slices"

	"weir/linearizability/history"
	"weir/sim/internal/plan"
	"weir/sim/trace"
	"weir/sim/watch"
	"weir/spec/ident"
)

// leafEnd is a leaf connection at one of its two servers.
type leafEnd struct {
	site  *site
	lane  int
	other *leafEnd
	dials bool
	// unread holds what the other end has written and this end has not read whole, the oldest first.
	unread []unread
}

// unread is a message with the number of its bytes that are still under way.
type unread struct{ message, bytes int }

// Links implements watch.Watcher.
func (s *site) Links(dialed, accepted watch.LeafEnd) {
	hub := s.siteNamed(accepted.Site)
	here := &leafEnd{site: s, lane: s.lane(dialed.Node), dials: true}
	here.other = &leafEnd{site: hub, lane: hub.lane(accepted.Node), other: here}
	s.leafEnds[s.conn(dialed.ID)], s.leafEnds[hub.conn(accepted.ID)] = here, here.other
}

// lasting is the duration of a silence that has not ended.
const lasting = -1

// Silences implements watch.Watcher.
func (s *site) Silences(node int, silent bool) {
	open := plan.Fault{Kind: trace.LeafSilence, DurMillis: lasting}
	if silent {
		s.strike(&open, node, 1)
		return
	}
	if i := slices.IndexFunc(s.strikes, func(k strike) bool { return k.fault == open && k.node == s.lane(node) }); i >= 0 {
		s.strikes[i].fault.DurMillis = (s.world.Now() - s.strikes[i].at) / 1_000_000
	}
}

// onLeaf describes an event at the end of a leaf connection.
func (b *builder) onLeaf(i int, r *trace.Record, end *leafEnd) (lane, cause int, text string) {
	other := b.out.Lanes[end.other.lane].Name
	switch r.Code {
	case trace.Opened:
		return b.begins(i, end.lane), None, "has a leaf connection with " + other
	case trace.Closed:
		return b.begins(i, end.lane), None, "has lost its leaf connection with " + other
	case trace.ToClient:
		text = line([]byte(r.Text))
		end.other.unread = append(end.other.unread, unread{len(b.messages), int(r.B)})
		b.messages = append(b.messages, message{
			from: end.lane, to: end.other.lane, sent: r.At, arrives: None, cause: i, effect: None, kind: Leaf, group: None, text: b.texts.add(text),
		})
		return end.lane, b.input, fmt.Sprintf("sends to %s: %s", other, text)
	}

	// The line cuts the bytes into segments of its own, so a message arrives with its last byte.
	cause = None
	for left := int(r.B); left > 0 && len(end.unread) > 0; {
		oldest := &end.unread[0]
		m, read := &b.messages[oldest.message], min(left, oldest.bytes)
		cause, left, oldest.bytes = m.cause, left-read, oldest.bytes-read
		if oldest.bytes == 0 {
			m.effect, m.arrives, end.unread = i, r.At, end.unread[1:]
		}
	}
	return b.begins(i, end.lane), cause, fmt.Sprintf("hears from %s: %s", other, line([]byte(r.Text)))
}

// leafLinks gives each leaf link a lane, in which every connection is a call that lasts for as long as the dialing server has it.
func (b *builder) leafLinks() {
	out := &b.out.Calls
	for i, r := range b.records {
		end := b.leafEnds[ident.Conn(r.A)]
		if r.Code != trace.Opened || end == nil || !end.dials {
			continue
		}
		lane := Lane{fmt.Sprintf("link %s → %s", b.out.Lanes[end.lane].Name, end.other.site.name)}
		if !slices.Contains(b.out.Lanes, lane) {
			b.out.Lanes = append(b.out.Lanes, lane)
		}
		out.Lane = append(out.Lane, slices.Index(b.out.Lanes, lane))
		out.Call, out.Return = append(out.Call, r.At), append(out.Return, b.disconnected(i))
		out.Outcome = append(out.Outcome, int(history.OK))
		out.Text = append(out.Text, b.texts.add("connected to "+b.out.Lanes[end.other.lane].Name))
	}
}

// disconnected returns when a server lost the connection that it got in an event, or None.
func (b *builder) disconnected(opened int) int64 {
	lanes := b.out.Events.Lane
	for i := opened + 1; i < len(b.records); i++ {
		if r := &b.records[i]; r.Code == trace.Closed && r.A == b.records[opened].A || r.Code == trace.Crash && lanes[i] == lanes[opened] {
			return r.At
		}
	}
	return None
}
