package crossing

import (
	"maps"
	"slices"

	"weir/model/mqtt"
)

// This file collects the filters by which one end of a leaf connection tells the other which MQTT messages it wants.
//
// A filter is a subject pattern with a mqtt.Want, a set of bits that says who wants the messages. Two parts of a system
// ask independently of each other: its MQTT sessions, and its catalog of streams. The other end gets the union of their
// wishes, first as a complete list, and from then on only the changes. A Want of 0 withdraws a filter.
//
//	call                             the next frame says
//	AddForCatalog("a.>", stream)     complete list: a.> for a stream
//	SetForSessions("a.>", session)   a.> for a stream and a session
//	SetForSessions("a.>", 0)         a.> for a stream
//	ClearCatalog()                   a.> for nobody
//
// The number of filters is bounded. Beyond the bound, they are merged into fewer and wider ones (widen.go).

// The bounds on the filters of one end, in number and in the bytes of their patterns. At 256 kbit/s, the bytes take a
// second and a half.
const (
	FiltersMax     = 1024
	FilterBytesMax = 48 << 10
)

// wishes are what the two parts of a system want of one pattern.
type wishes struct {
	// sessions stands for MQTT clients and for the queues of further links. catalog stands for streams, mappings and
	// importing accounts.
	sessions, catalog mqtt.Want
}

func (w wishes) union() mqtt.Want { return w.sessions | w.catalog }

// OutgoingFilters collects the filters of this end, and tracks which of them the other end has yet to be sent. Call
// Reset before the first use.
type OutgoingFilters struct {
	// byPattern has the filters, and bytes is the total length of their patterns. Between calls, neither exceeds its
	// bound.
	byPattern map[string]wishes
	bytes     int
	widening  widening

	// hasSentList is set once the other end has been sent a complete list, so that it needs only the changes. sent then
	// has the filters that it knows, and changed the patterns in which byPattern may differ from sent.
	hasSentList bool
	sent        map[string]mqtt.Want
	changed     map[string]bool
}

// Reset forgets all filters, and that the other end knows any.
func (f *OutgoingFilters) Reset() {
	*f = OutgoingFilters{byPattern: map[string]wishes{}}
}

// SetForSessions replaces what the sessions want of a valid pattern. It reports whether that has exceeded a bound, so
// that filters were widened.
func (f *OutgoingFilters) SetForSessions(pattern string, want mqtt.Want) (widened bool) {
	pattern, isMerged := f.widening.apply(pattern)
	w := f.byPattern[pattern]
	if isMerged {
		want |= w.sessions // the pattern stands for several filters, and one must not withdraw what the others want
	}
	w.sessions = want
	f.put(pattern, w)
	return f.widenToBounds()
}

// AddForCatalog adds to what the catalog wants of a valid pattern, because several streams may name one pattern. It
// reports whether filters were widened.
func (f *OutgoingFilters) AddForCatalog(pattern string, want mqtt.Want) (widened bool) {
	pattern, _ = f.widening.apply(pattern)
	w := f.byPattern[pattern]
	w.catalog |= want
	f.put(pattern, w)
	return f.widenToBounds()
}

// ClearCatalog withdraws all that the catalog wants, so that the caller can add it anew.
func (f *OutgoingFilters) ClearCatalog() {
	for pattern, w := range f.byPattern { // order-free: each by itself
		f.put(pattern, wishes{sessions: w.sessions})
	}
}

// put replaces the entry of a pattern, or removes it if nobody wants anything.
func (f *OutgoingFilters) put(pattern string, w wishes) {
	if _, known := f.byPattern[pattern]; known {
		f.bytes -= len(pattern)
		delete(f.byPattern, pattern)
	}
	if w.union() != 0 {
		f.bytes += len(pattern)
		f.byPattern[pattern] = w
	}
	if f.hasSentList {
		f.changed[pattern] = true
	}
}

// widenToBounds widens the filters until they are within the bounds, and reports whether they were not.
func (f *OutgoingFilters) widenToBounds() (widened bool) {
	for len(f.byPattern) > FiltersMax || f.bytes > FilterBytesMax {
		f.hasSentList = false // most patterns are about to change, so the other end gets a complete list again
		f.widenOneToken()
		widened = true
	}
	return widened
}

// widenOneToken turns one more token into a wildcard, and merges the filters that become equal.
func (f *OutgoingFilters) widenOneToken() {
	former := f.byPattern
	f.widening.extend(slices.Sorted(maps.Keys(former)))

	f.byPattern, f.bytes = map[string]wishes{}, 0
	for pattern, w := range former { // order-free: only bits are added
		pattern, _ = f.widening.apply(pattern)
		other := f.byPattern[pattern]
		f.put(pattern, wishes{sessions: w.sessions | other.sessions, catalog: w.catalog | other.catalog})
	}
}

// TakeFrame returns the frame that brings the other end up to date, and counts it as sent. It reports false if no frame
// is needed.
func (f *OutgoingFilters) TakeFrame() (_ Frame, due bool) {
	if !f.hasSentList {
		f.hasSentList, f.sent = true, map[string]mqtt.Want{}
		all := f.takeDifferences(slices.Sorted(maps.Keys(f.byPattern)))
		return Frame{Kind: FiltersFrame, Filters: all, IsCompleteList: true}, true
	}
	if len(f.changed) == 0 {
		return Frame{Kind: FiltersFrame}, false
	}
	changes := f.takeDifferences(slices.Sorted(maps.Keys(f.changed)))
	return Frame{Kind: FiltersFrame, Filters: changes}, len(changes) > 0
}

// takeDifferences returns the filters for those patterns of which the other end knows something else, and counts them
// as sent.
func (f *OutgoingFilters) takeDifferences(patterns []string) (differences []mqtt.LinkFilter) {
	for _, pattern := range patterns {
		want := f.byPattern[pattern].union()
		if want == f.sent[pattern] {
			continue
		}
		differences = append(differences, mqtt.LinkFilter{Pattern: pattern, Want: want})
		if want == 0 {
			delete(f.sent, pattern)
		} else {
			f.sent[pattern] = want
		}
	}
	f.changed = map[string]bool{}
	return differences
}
