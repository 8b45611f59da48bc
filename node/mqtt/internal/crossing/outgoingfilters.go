package crossing

import (
	"maps"
	"slices"

	"weir/model/mqtt"
)

// This file collects the filters by which one end of a leaf connection tells the other which MQTT messages it wants.
//
// A filter is a subject pattern with a mqtt.Want, a set of bits that says who wants the messages. Filters come from two
// independent sources: the system's MQTT sessions, and its catalog, which is the list of its streams. The other end
// gets the union of both, first as a complete list, and from then on only the changes.
//
//	call                             the next frame says
//	AddForCatalog("a.>", stream)     complete list: a.> for a stream
//	SetForSessions("a.>", session)   a.> for a stream and a session
//	SetForSessions("a.>", nobody)    a.> for a stream
//	ClearCatalog()                   a.> for nobody, which withdraws the filter
//
// The number of filters is bounded. Beyond the bound, they are widened: one token becomes a wildcard, so that a.1.t and
// a.2.t merge into a.*.t, for example. Later filters are widened in the same way, until Reset. The other end then sends
// more than is wanted, but never less.

// The bounds on the filters of one end, in number and in the bytes of their patterns. At 256 kbit/s, the bytes take a
// second and a half.
const (
	FiltersMax     = 1024
	FilterBytesMax = 48 << 10
)

// wantsBySource is what each of the two sources wants of one pattern.
type wantsBySource struct {
	// sessions stands for MQTT clients. It includes the filters of other leaf connections, because a hub has to ask one
	// leaf node for the messages that it passes on to another.
	sessions mqtt.Want
	// catalog stands for streams, subject mappings and importing accounts.
	catalog mqtt.Want
}

func (w wantsBySource) union() mqtt.Want { return w.sessions | w.catalog }

// OutgoingFilters collects the filters of this end, and tracks which of them the other end has yet to be sent. Call
// Reset before the first use.
type OutgoingFilters struct {
	// byPattern has the filters, and bytes is the total length of their patterns. Between calls, neither exceeds its
	// bound.
	byPattern map[string]wantsBySource
	bytes     int
	// widening says which tokens have become wildcards. It has been applied to all patterns in byPattern.
	widening widening

	// hasSentList is set once the other end has been sent a complete list, so that it needs only the changes.
	hasSentList bool
	// sent has the filters that the other end knows. It is valid only while hasSentList is set.
	sent map[string]mqtt.Want
	// changed has the patterns whose entries in byPattern and in sent may differ.
	changed map[string]bool
}

// Reset forgets all filters, and that the other end knows any.
func (f *OutgoingFilters) Reset() {
	*f = OutgoingFilters{byPattern: map[string]wantsBySource{}, changed: map[string]bool{}}
}

// SetForSessions replaces what the sessions want of a valid pattern. It reports whether that has exceeded a bound, so
// that filters were widened.
//
// If the pattern falls under a widened filter, the call can only add to what is wanted. That filter may stand for other
// patterns too, which are still wanted, so it stays until Reset.
func (f *OutgoingFilters) SetForSessions(pattern string, want mqtt.Want) (widened bool) {
	pattern, isWidened := f.widening.apply(pattern)
	w := f.byPattern[pattern]
	if isWidened {
		want |= w.sessions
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
	for pattern, w := range f.byPattern { // order-free: each entry is updated independently
		f.put(pattern, wantsBySource{sessions: w.sessions})
	}
}

// put replaces the entry of a pattern, or removes it if nobody wants anything.
func (f *OutgoingFilters) put(pattern string, w wantsBySource) {
	if _, known := f.byPattern[pattern]; known {
		f.bytes -= len(pattern)
		delete(f.byPattern, pattern)
	}
	if w.union() != wantedByNobody {
		f.bytes += len(pattern)
		f.byPattern[pattern] = w
	}
	if f.hasSentList {
		f.changed[pattern] = true
	}
}

// widenToBounds widens the filters until they are within the bounds, and reports whether it has widened any. The loop
// ends, because the last resort of widening is the single filter ">".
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
	f.widening.extend(slices.Sorted(maps.Keys(former))) // chooses the token in which the patterns differ most

	f.byPattern, f.bytes = map[string]wantsBySource{}, 0
	for pattern, w := range former { // order-free: a union does not depend on the order
		pattern, _ = f.widening.apply(pattern)
		other := f.byPattern[pattern]
		f.put(pattern, wantsBySource{sessions: w.sessions | other.sessions, catalog: w.catalog | other.catalog})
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

// takeDifferences compares some patterns with what the other end knows. It returns the filters that differ, and counts
// them as sent.
func (f *OutgoingFilters) takeDifferences(patterns []string) (differences []mqtt.LinkFilter) {
	for _, pattern := range patterns {
		want := f.byPattern[pattern].union()
		if want == f.sent[pattern] {
			continue
		}
		differences = append(differences, mqtt.LinkFilter{Pattern: pattern, Want: want})
		if want == wantedByNobody {
			delete(f.sent, pattern)
		} else {
			f.sent[pattern] = want
		}
	}
	f.changed = map[string]bool{}
	return differences
}
