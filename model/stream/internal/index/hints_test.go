package index

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestHintsNeverChangeWhatFindReturns creates and removes subjects, so that their IDs pass to other subjects, and their rows become stale.
func TestHintsNeverChangeWhatFindReturns(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, names := range []int{hintedFrom, 100, 2 * hintedUpTo} {
		subjects, want := newSubjects(), map[string]uint32{}
		for range max(5*names, 5000) {
			text := fmt.Sprint("s.", random.IntN(names))
			id, exists := want[text]
			if !exists {
				id = NoSubject
			}
			if got := subjects.Find([]byte(text)); got != id {
				t.Fatalf("among %d names, %s has the ID %d, want %d", names, text, got, id)
			}

			switch {
			case !exists:
				want[text] = subjects.create([]byte(text))
			case random.IntN(4) == 0:
				subjects.remove(id, random.IntN(2) == 0)
				delete(want, text)
			}
		}

		if hinted := subjects.hints != nil; hinted != (names <= hintedUpTo) {
			t.Errorf("%d subjects have %d hints", subjects.next, len(subjects.hints))
		}
	}
}
