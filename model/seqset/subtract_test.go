package seqset

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	_ "weir/spec/testseed"
)

// sets draws sets of all forms.
var sets = rapid.Custom(func(t *rapid.T) *Set {
	var s Set
	for range rapid.IntRange(0, 4).Draw(t, "pieces") {
		first := rapid.Uint64Range(1, 200_000).Draw(t, "first")
		step := rapid.SampledFrom([]uint64{1, 2, 3, 70, 70_000}).Draw(t, "step")
		for i := range rapid.Uint64Range(1, 1500).Draw(t, "length") {
			s.Add(first + i*step)
		}
	}
	return &s
})

// TestSubtractRemovesWhatTheOtherSetHas compares Subtract with removing one sequence after the other, on sets of all forms.
func TestSubtractRemovesWhatTheOtherSetHas(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := sets.Draw(t, "set"), sets.Draw(t, "other")
		want, other := a.Clone(), b.runs()
		for _, run := range other {
			want.RemoveRange(run[0], run[1])
		}
		a.Subtract(b)
		if !slices.Equal(a.runs(), want.runs()) || a.Len() != want.Len() {
			t.Fatalf("%d sequences left, want %d", a.Len(), want.Len())
		}
		if !slices.Equal(b.runs(), other) {
			t.Fatal("the other set has changed")
		}
	})
}

// TestUniteAddsWhatTheOtherSetHas compares Unite with adding one run after the other. A change of the result leaves the other set alone.
func TestUniteAddsWhatTheOtherSetHas(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := sets.Draw(t, "set"), sets.Draw(t, "other")
		want, other := a.Clone(), b.runs()
		for _, run := range other {
			want.AddRange(run[0], run[1])
		}
		a.Unite(b)
		if !slices.Equal(a.runs(), want.runs()) || a.Len() != want.Len() {
			t.Fatalf("%d sequences, want %d", a.Len(), want.Len())
		}
		a.RemoveRange(1, 100_000)
		if !slices.Equal(b.runs(), other) {
			t.Fatal("the other set has changed")
		}
	})
}
