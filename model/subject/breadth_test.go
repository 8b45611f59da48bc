package subject

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

func countedSublist() *Sublist[int] {
	list := NewSublist[int]()
	list.Count(func(v int) bool { return v >= 0 })
	return list
}

func TestBreadthIsBounded(t *testing.T) {
	list := countedSublist()
	for i := range BreadthMax {
		pattern := []string{"a.b", "a.*"}[i%2]
		if !list.Fits(pattern) {
			t.Fatalf("value %d does not fit", i)
		}
		list.Insert(pattern, i)
	}
	list.Insert("*.b", -1)
	for pattern, want := range map[string]bool{
		"a.b": false, "a.*": false, "*.b": false, // each would add to the matches of a.b
		"a.c": true, "c.*": true, "a.b.c": true, "a.>": true,
	} {
		if got := list.Fits(pattern); got != want {
			t.Errorf("%s fits: %t, want %t", pattern, got, want)
		}
	}
	if list.Remove("a.b", 0); !list.Fits("*.b") {
		t.Error("a removal makes no room")
	}
}

func TestShapesBoundTheLevelsOfALookup(t *testing.T) {
	list, to := countedSublist(), []byte(strings.Repeat("a.", 15)+"b")
	var patterns []string
	for i := 0; ; i++ {
		pattern := strings.NewReplacer("0", "a.", "1", "*.").Replace(fmt.Sprintf("%015b", i)) + "c"
		if !list.Fits(pattern) {
			break
		}
		list.Insert(pattern, i)
		patterns = append(patterns, pattern)
	}
	if _, scope := list.MatchScope(to, nil, math.MaxInt); scope.Forks > ShapeLevelsMax || scope.Forks < ShapeLevelsMax/2 {
		t.Errorf("%d forks", scope.Forks)
	}
	if _, scope := list.MatchScope(to, nil, 100); !scope.Partial || scope.Family || scope.Forks > 300 {
		t.Errorf("a lookup with a limit has %+v", scope)
	}
	if !list.Fits(strings.ReplaceAll(patterns[5], "a", "other")) {
		t.Error("a known shape does not fit")
	}
	for i, pattern := range patterns {
		list.Remove(pattern, i)
	}
	if b := list.trie.breadth; b.levels != 0 || b.sums[16] != 0 {
		t.Errorf("%d levels and a sum of %d are left", b.levels, b.sums[16])
	}
}
