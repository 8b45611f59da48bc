package subs

import (
	"weir/model/subject"
	"weir/spec/assert"
)

// Watch tracks the interest in one literal subject, such as a push consumer's deliver subject. As in the reference server, wildcard
// subscriptions do not count: an observer of all subjects is not the consumer's client.
type Watch struct {
	// Subject is the literal subject.
	Subject string
	// Group is the queue group whose interest counts; empty counts plain subscriptions only.
	Group string
	// Except is the Handler of Home subscriptions that do not count: a stream is no client of its own consumers.
	Except uint64
	// Token is an opaque value for the creator.
	Token uint64

	// of is the interest that is watched, nil unless the watch is active; slot is the index of the watch there.
	of   *watched
	slot int
	// reported is the interest that the creator was last given.
	reported bool
}

// subscriptions counts those that match now; what another server has of one pattern counts once.
func (w *Watch) subscriptions() int { return w.of.others + w.of.homes - w.of.home[w.Except] }

// Interested reports whether there is interest now. The watch is active.
func (w *Watch) Interested() bool { return w.subscriptions() > 0 }

// watched is the state that all watches of one subject and queue group share, so that a subscription's cost does not depend on their
// number.
type watched struct {
	interestKey
	// homes counts the matching subscriptions that are Home, home[h] those of them with Handler h, others the remainder. Invariant: equal
	// to a recount over the table.
	homes, others int
	home          map[uint64]int
	watches       []*Watch
	// unchecked is the number of watches, starting at index next and wrapping around, whose report may be outdated.
	unchecked, next int
}

// Watches are the watches of a table and those whose interest changed.
type Watches struct {
	// OnChange, which the owner may set, is called when Changed gets work after it had none.
	OnChange func()

	index *index
	byKey map[interestKey]*watched
	count int
	// changes are in the order in which they changed first.
	changes []*watched
}

// ChangedMax bounds how many watches one call of Changed looks at.
const ChangedMax = 4096

// Add begins to watch, as the exported fields of w say; the table keeps w. The creator reads the present interest from it;
// later changes come from Changed.
func (ws *Watches) Add(w *Watch) {
	assert.True(subject.ValidLiteral(w.Subject), "a watched subject is literal")
	assert.True(w.of == nil, "a watch begins once")
	key := interestKey{w.Subject, w.Group}
	of := ws.byKey[key]
	if of == nil {
		of = &watched{interestKey: key}
		for _, s := range ws.index.AppendMatches(nil, []byte(w.Subject)) {
			if s.Pattern == w.Subject && s.watchedGroup() == w.Group {
				of.count(s, 1)
			}
		}
		if ws.byKey == nil {
			ws.byKey = map[interestKey]*watched{}
		}
		ws.byKey[key] = of
	}
	w.of, w.slot = of, len(of.watches)
	of.watches = append(of.watches, w)
	w.reported = w.Interested()
	ws.count++
}

// Remove ends a watch of this table; it is not reported any more.
func (ws *Watches) Remove(w *Watch) {
	assert.True(w.of != nil, "a watch ends once")
	of, last := w.of, len(w.of.watches)-1
	moved := of.watches[last]
	of.watches[w.slot], of.watches[last] = moved, nil
	moved.slot = w.slot
	of.watches = of.watches[:last]
	w.of = nil
	ws.count--
	if of.unchecked > 0 {
		of.unchecked = last // the one that moved may have been next
	}
	if last == 0 {
		delete(ws.byKey, of.interestKey)
	}
}

// Len returns how many watches there are.
func (ws *Watches) Len() int { return ws.count }

// Changed appends to dst watches whose interest differs from what was last reported, in the order in which it changed first, and
// considers it reported. It looks at ChangedMax of them, and reports whether there are more to look at.
func (ws *Watches) Changed(dst []*Watch) (_ []*Watch, more bool) {
	left, done := ChangedMax, 0
	for _, of := range ws.changes {
		for ; of.unchecked > 0 && left > 0; left-- {
			if of.next >= len(of.watches) {
				of.next = 0
			}
			w := of.watches[of.next]
			of.next++
			of.unchecked--
			if w.Interested() != w.reported {
				w.reported = !w.reported
				dst = append(dst, w)
			}
		}
		if of.unchecked > 0 {
			break
		}
		done++
	}
	unfinished := copy(ws.changes, ws.changes[done:])
	clear(ws.changes[unfinished:])
	ws.changes = ws.changes[:unfinished]
	return dst, unfinished > 0
}

// change counts a subscription in or out of the interest that is watched.
func (ws *Watches) change(s *Sub, by int) {
	if ws.count == 0 {
		return
	}
	of := ws.byKey[interestKey{s.Pattern, s.watchedGroup()}]
	if of == nil {
		return
	}
	of.count(s, by)
	if !s.Home && of.others > 1 {
		return // every watch had interest before, and has it still
	}
	if len(ws.changes) == 0 && ws.OnChange != nil {
		ws.OnChange()
	}
	if of.unchecked == 0 {
		ws.changes = append(ws.changes, of)
	}
	of.unchecked = len(of.watches)
}

func (of *watched) count(s *Sub, by int) {
	if !s.Home {
		of.others += by
		assert.True(of.others >= 0, "subscriptions of a watch >= 0")
		return
	}
	if of.home == nil {
		of.home = map[uint64]int{}
	}
	of.homes += by
	of.home[s.Handler] += by
	assert.True(of.home[s.Handler] >= 0, "subscriptions of a watch >= 0")
	if of.home[s.Handler] == 0 {
		delete(of.home, s.Handler)
	}
}

// watchedGroup returns the Watch.Group for which s counts.
func (s *Sub) watchedGroup() string {
	if s.Queue == HubGroup {
		return ""
	}
	return Unmarked(s.Queue) // a deliver group spans accounts
}
