package subject

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	_ "weir/spec/testseed"
)

func patternsOf(tokens ...string) *rapid.Generator[string] {
	return rapid.Custom(func(t *rapid.T) string {
		list := rapid.SliceOfN(rapid.SampledFrom(tokens), 1, 4).Draw(t, "tokens")
		if slices.Contains(tokens, "*") && rapid.IntRange(0, 4).Draw(t, "tail") == 0 {
			list = append(list, ">")
		}
		return strings.Join(list, ".")
	})
}

// TestPatternsAgreeWithComparingEachPair checks the trie against pairwise comparison.
func TestPatternsAgreeWithComparingEachPair(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		list := rapid.SliceOfN(patternsOf("a", "b", "*"), 0, 8).Draw(t, "set")
		all := NewPatterns(list)
		literal := patternsOf("a", "b").Draw(t, "literal")
		if got, want := all.Matches([]byte(literal)), slices.ContainsFunc(list, func(p string) bool { return Matches(literal, p) }); got != want {
			t.Fatalf("%v matches %s: %t", list, literal, got)
		}
		other := patternsOf("a", "b", "*").Draw(t, "pattern")
		overlaps := func(o string) bool { return Overlaps(other, o) }
		covers := func(o string) bool { return Subset(other, o) }
		if got := all.Overlaps(other, false); got != slices.ContainsFunc(list, overlaps) {
			t.Fatalf("%v overlaps %s: %t", list, other, got)
		}
		if got := all.Covers(other, false); got != slices.ContainsFunc(list, covers) {
			t.Fatalf("%v covers %s: %t", list, other, got)
		}
		for i := range list {
			other = list[i]
			others := slices.Delete(slices.Clone(list), i, i+1)
			if got := all.Overlaps(other, true); got != slices.ContainsFunc(others, overlaps) {
				t.Fatalf("%v overlaps its %s: %t", list, other, got)
			}
			if got := all.Covers(other, true); got != slices.ContainsFunc(others, covers) {
				t.Fatalf("%v covers its %s: %t", list, other, got)
			}
		}
	})
}

// TestScanFindsWhatAnyPatternMatches scans in steps of any size.
func TestScanFindsWhatAnyPatternMatches(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var tree Tree
		stored := rapid.SliceOfN(patternsOf("a", "b", "c", "ab"), 0, 60).Draw(t, "subjects")
		for i, text := range stored {
			tree.Put([]byte(text), uint32(i))
		}
		list := rapid.SliceOfN(patternsOf("a", "b", "ab", "*"), 0, 12).Draw(t, "patterns")
		found := map[string]bool{}
		scan := NewScan(list)
		for steps := 0; ; steps++ {
			budget := rapid.IntRange(2, 20).Draw(t, "budget")
			if tree.Step(scan, &budget, func(text []byte, _ *uint32) bool {
				found[string(text)] = true
				return true
			}) {
				break
			}
			if steps > 10_000 {
				t.Fatal("the scan does not end")
			}
		}
		for _, text := range stored {
			if want := slices.ContainsFunc(list, func(p string) bool { return Matches(text, p) }); found[text] != want {
				t.Fatalf("%v finds %s: %t", list, text, found[text])
			}
		}
	})
}

// TestScanCostsNoMoreThanTheSubjects uses patterns that would each need a full walk on their own.
func TestScanCostsNoMoreThanTheSubjects(t *testing.T) {
	var tree Tree
	const subjects, patterns = 10_000, 5000
	for i := range subjects {
		tree.Put(fmt.Appendf(nil, "s.%d.%d", i%100, i), uint32(i))
	}
	var list []string
	for i := range patterns {
		list = append(list, fmt.Sprintf("s.*.%d", i))
	}
	found := 0
	const room = 10 * subjects
	budget := room
	if !tree.Step(NewScan(list), &budget, func([]byte, *uint32) bool { found++; return true }) || found != patterns {
		t.Errorf("found %d of %d for %d", found, patterns, room-budget)
	}
}
