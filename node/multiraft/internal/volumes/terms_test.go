package volumes

import (
	"errors"
	"testing"

	"weir/disk/checkpoint"
)

// termsOf applies entries from index 1 on, each given as its term and time.
func termsOf(entries ...[2]int) (t Terms) {
	for i, e := range entries {
		t.Note(Entry{Term: uint64(e[0]), Index: uint64(i + 1), Time: int64(e[1])})
	}
	return t
}

func TestTermsContainOnlyTheEntriesOfTheirOwnHistory(t *testing.T) {
	log := [][2]int{{1, 0}, {1, 100}, {1, 200}, {3, 200}, {3, 200}, {3, 700}, {3, 800}, {3, 900}, {4, 900}}
	applied := termsOf(log...)
	restored, err := RestoreTerms(applied.Append(nil), applied.last)
	if err != nil {
		t.Fatal(err)
	}

	foreign := map[string]Entry{
		"beyond the log":                         {Term: 4, Index: 10, Time: 900},
		"beyond the end of its term":             {Term: 1, Index: 4, Time: 200},
		"of a term without a leader here":        {Term: 2, Index: 4, Time: 200},
		"a publish in place of an empty entry":   {Term: 3, Index: 5, Time: 300},
		"of an earlier leader of the same term":  {Term: 3, Index: 7, Time: 300},
		"of a later leader of the same term":     {Term: 3, Index: 7, Time: 950},
		"before the beginning of the other term": {Term: 3, Index: 3, Time: 200},
	}
	for _, terms := range []Terms{applied, restored} {
		for i, e := range log {
			if own := (Entry{Term: uint64(e[0]), Index: uint64(i + 1), Time: int64(e[1])}); !terms.Contains(own) {
				t.Errorf("the applied entry %+v is not contained", own)
			}
		}
		for name, e := range foreign {
			if terms.Contains(e) {
				t.Errorf("an entry that is %s is contained", name)
			}
		}
	}
}

func TestTermsForgetWhatTheyCannotKnow(t *testing.T) {
	first, later := Entry{Term: 1, Index: 1, Time: 10}, Entry{Term: 1, Index: 5, Time: 50}

	gap := termsOf([2]int{1, 10})
	outdated, _ := RestoreTerms(gap.Append(nil), later)
	absent, _ := RestoreTerms(nil, later)
	gap.Note(later)
	for name, terms := range map[string]Terms{"a gap": gap, "an outdated section": outdated, "no section": absent} {
		if terms.Contains(first) || !terms.Contains(later) {
			t.Errorf("after %s, the terms are %+v, want only the later entry", name, terms)
		}
	}

	var many Terms
	for i := range uint64(2 * startsMax) {
		many.Note(Entry{Term: i + 1, Index: i + 1, Time: 10})
	}
	if len(many.starts) > startsMax || many.Contains(first) || !many.Contains(many.last) {
		t.Errorf("after many elections, there are %d starts from %+v on", len(many.starts), many.starts[0])
	}

	if _, err := RestoreTerms([]byte{1, 0x80}, later); !errors.Is(err, checkpoint.ErrCorrupt) {
		t.Errorf("a section that is cut off gives %v", err)
	}
}
