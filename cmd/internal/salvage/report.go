package salvage

import (
	"fmt"
	"io"
	"strings"

	"weir/model/seqset"
)

// Range is the sequences from First to Last, both included.
type Range struct{ First, Last uint64 }

// String returns the range as in "7" or "7-9".
func (r Range) String() string {
	if r.First == r.Last {
		return fmt.Sprint(r.First)
	}
	return fmt.Sprintf("%d-%d", r.First, r.Last)
}

func rangesOf(set *seqset.Set) (ranges []Range) {
	set.Ranges(func(first, last uint64) bool {
		ranges = append(ranges, Range{first, last})
		return true
	})
	return ranges
}

// holes returns the sequences from first to last that a set lacks. The set has none beyond last.
func holes(set *seqset.Set, first, last uint64) (ranges []Range) {
	next := max(first, 1)
	for _, r := range append(rangesOf(set), Range{last + 1, last + 1}) {
		if r.First > next {
			ranges = append(ranges, Range{next, r.First - 1})
		}
		next = max(next, r.Last+1)
	}
	return ranges
}

// Complete reports whether the stream was saved exactly as it was.
func (s *Stream) Complete() bool { return s.Exact && len(s.Gaps) == 0 }

// Report tells an operator what was saved and what was not. Each list has at most limit ranges.
func (s *Stream) Report(w io.Writer, limit int) {
	verdict := "complete"
	if !s.Complete() {
		verdict = "DAMAGED"
	}
	fmt.Fprintf(w, "stream %q of account %q: %d messages, %d consumers, %s\n", s.Config.Name, s.Account, s.State.Msgs, len(s.Consumers), verdict)

	for _, note := range s.Notes {
		fmt.Fprintf(w, "  %s\n", note)
	}
	if s.Exact {
		reportRanges(w, "lost", s.Gaps, limit)
		return
	}

	fmt.Fprintln(w, "  its last state is lost: the newest messages and consumers may be missing, and the latest removals and acks undone")
	reportRanges(w, "lost, or removed earlier", s.Gaps, limit)
	reportRanges(w, "saved, but may have been removed and come back", s.Unlisted, limit)
	reportRanges(w, "saved from the log, perhaps under other sequences than were acknowledged", s.Renumbered, limit)
}

func reportRanges(w io.Writer, label string, ranges []Range, limit int) {
	if len(ranges) == 0 {
		return
	}

	var count uint64
	var shown []string
	for i, r := range ranges {
		count += r.Last - r.First + 1
		if i < limit {
			shown = append(shown, r.String())
		}
	}
	if len(ranges) > len(shown) {
		shown = append(shown, fmt.Sprintf("... (--ranges %d shows all)", len(ranges)))
	}
	fmt.Fprintf(w, "  %s (%d): sequences %s\n", label, count, strings.Join(shown, ", "))
}
