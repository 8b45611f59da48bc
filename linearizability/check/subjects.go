package check

import (
	"cmp"
	"slices"
	"strings"

	"weir/linearizability/history"
	"weir/linearizability/models"
)

// writesOn returns the known publishes on the subjects of a filter, by sequence.
func (j *judge) writesOn(filter string) []*history.Record {
	if cached, ok := j.writes[filter]; ok {
		return cached
	}

	if j.bySubject == nil {
		j.bySubject = map[string][]*history.Record{}
		for _, r := range j.records {
			if r.Stored() {
				j.bySubject[r.Subject] = append(j.bySubject[r.Subject], r)
			}
		}
	}

	// A history may have as many subjects as messages, so only a wildcard is worth a pass over all of it.
	writes := j.bySubject[filter]
	if strings.ContainsAny(filter, "*>") {
		writes = nil
		for _, r := range j.records {
			if r.Stored() && models.Covers(filter, r.Subject) {
				writes = append(writes, r)
			}
		}
	}
	slices.SortFunc(writes, func(a, b *history.Record) int { return cmp.Compare(a.Seq, b.Seq) })
	j.writes[filter] = writes
	return writes
}

// observed returns the sequence that would have changed what r saw as the last message of its subject or filter, 0 if
// none would have, given what may have been removed; and whether r constrains anything.
func (j *judge) observed(r *history.Record) (next uint64, counts bool) {
	if r.Seq == 0 && j.mayBeEmpty(r.Subject, r.Return) {
		return 0, false
	}
	if w := j.bySeq[r.Seq]; w != nil && !models.Covers(r.Subject, w.Subject) {
		j.fail(Invented, r.Return, "operation #%d was told that sequence %d is the last one on %s; it was published on %s",
			r.ID, r.Seq, r.Subject, w.Subject)
	}
	if r.Seq != 0 && j.mayBeOlder(r) {
		return 0, true
	}
	writes := j.writesOn(r.Subject)
	i, _ := slices.BinarySearchFunc(writes, r.Seq+1, compareSeq)
	if i < len(writes) {
		next = writes[i].Seq
	}
	return next, true
}

// mayBeOlder says whether what r saw as the last message may have been older than the newest one written, because the
// newest was removed without it.
func (j *judge) mayBeOlder(r *history.Record) bool {
	return j.rules.vanishes() || j.removed.mayHideNewer(r.Subject, r.Seq, r.Return)
}

// mayBeEmpty says whether everything on the subject may have been removed by something called before the time.
func (j *judge) mayBeEmpty(subject string, before int64) bool {
	return j.rules.MaxMsgs != 0 || j.rules.vanishes() || j.removed.mayEmpty(subject, before)
}

func compareSeq(w *history.Record, seq uint64) int { return cmp.Compare(w.Seq, seq) }

// overlaps reports whether some subject matches both filters.
func overlaps(a, b string) bool {
	if a == ">" || b == ">" {
		return true
	}
	aToken, aRest, aMore := strings.Cut(a, ".")
	bToken, bRest, bMore := strings.Cut(b, ".")
	tokensMatch := aToken == bToken || aToken == "*" || bToken == "*"
	return tokensMatch && aMore == bMore && (!aMore || overlaps(aRest, bRest))
}

// subjects checks that a publish which was accepted against an expected subject sequence followed exactly that message
// in the order of the subject.
func (j *judge) subjects() {
	for _, w := range j.records {
		if !w.Stored() || !w.ExpectSubject.Set {
			continue
		}
		previous := uint64(0)
		writes := j.writesOn(w.Subject)
		if at, _ := slices.BinarySearchFunc(writes, w.Seq, compareSeq); at > 0 {
			previous = writes[at-1].Seq
		}
		want := w.ExpectSubject.Seq
		fits := want == previous || want == 0 && j.mayBeEmpty(w.Subject, w.Return)
		fits = fits || want > previous && want < w.Seq && len(j.unresolved) > 0
		fits = fits || want < previous && (j.removed.mayDelete(previous) || j.rules.ExpiresOutOfOrder)
		if !fits {
			j.fail(Expectation, w.Return, "publish #%d on %s expected %d and was stored at %d right after %d",
				w.ID, w.Subject, want, w.Seq, previous)
		}
	}
}
