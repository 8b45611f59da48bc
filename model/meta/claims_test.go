package meta

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/model/subject"
	"weir/spec/ident"
	_ "weir/spec/testseed"
)

func TestClaimsAgreeWithComparingAllPairs(t *testing.T) {
	token := rapid.SampledFrom([]string{"a", "b", "*"})
	pattern := rapid.Custom(func(t *rapid.T) string {
		text := token.Draw(t, "first")
		for range rapid.IntRange(0, 3).Draw(t, "more") {
			text += "." + token.Draw(t, "token")
		}
		if rapid.IntRange(0, 3).Draw(t, "rest") == 0 {
			return text + ".>"
		}
		return text
	})
	rapid.Check(t, func(t *rapid.T) {
		var c claims
		plain := map[string]ident.Group{}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			p, group := pattern.Draw(t, "pattern"), rapid.Uint64Range(1, 3).Draw(t, "group")
			want := false
			for other, owner := range plain { // order-free: any overlap is one
				want = want || owner != ident.Group(group) && subject.Overlaps(other, p)
			}
			if got := c.taken(Want([]string{p}), ident.Group(group)); got != want {
				t.Fatalf("%q for group %d beside %v: taken %v, want %v", p, group, plain, got, want)
			}
			switch {
			case plain[p] == ident.Group(group):
				c.drop(p, ident.Group(group))
				delete(plain, p)
			case !want:
				c.add(p, ident.Group(group))
				plain[p] = ident.Group(group)
			}
			literal, owner := strings.NewReplacer("*", "a", ">", "b.a").Replace(pattern.Draw(t, "subject")), ident.Group(0)
			for other, group := range plain { // order-free: all that match have one owner
				if subject.Overlaps(other, literal) {
					owner = group
				}
			}
			if got := c.root.ownerOf([]byte(literal), 0); got != owner {
				t.Fatalf("%q belongs to group %d in %v, want %d", literal, got, plain, owner)
			}
			if c.taken(Want([]string{">"}), 0) != (len(plain) > 0) {
				t.Fatalf("%d patterns, but > is taken: %v", len(plain), len(plain) == 0)
			}
		}
		for p, group := range plain { // order-free: all of them go
			c.drop(p, group)
		}
		if c.root.below.len() != 0 {
			t.Fatalf("%d branches are left of nothing", c.root.below.len())
		}
	})
}

// TestComparingManySubjectsIsCheap checks that comparing long disjoint lists takes linear work, and that other lists are rejected before
// they are proposed.
func TestComparingManySubjectsIsCheap(t *testing.T) {
	const many = 5000
	list := func(format string) []string {
		patterns := make([]string, many)
		for i := range patterns {
			patterns[i] = fmt.Sprintf(format, i)
		}
		return patterns
	}
	for _, c := range []struct{ claimed, wanted string }{
		{"l.%d", "l.*.%d"}, {"l.*.%d", "l.%d"}, {"l.%d.x", "l.*.y%d"}, {"a.%d", "b.%d"}, {"a%d.x", "b%d.>"}, {"a.%d", "a.x%d.*"},
	} {
		search := comparison{left: math.MaxInt}
		if search.overlap(Want(list(c.wanted)).root(), Want(list(c.claimed)).root()) {
			t.Errorf("%s overlaps with %s", c.wanted, c.claimed)
		}
		if work := math.MaxInt - search.left; work > 4*many {
			t.Errorf("comparing %s with %s took %d steps", c.wanted, c.claimed, work)
		}
	}
	m := New()
	for _, pattern := range list("*.%d.a") {
		m.claimsOf("A").add(pattern, 7)
	}
	if err := m.CheckSubjects("A", "S", Want(list("x%d.*.b"))); !jsapi.CodeStreamInvalidConfig.Is(err) {
		t.Errorf("subjects that take long to compare: %v", err)
	}
	if err := m.CheckSubjects("A", "S", Want(list("x.%d.*"))); err != nil {
		t.Errorf("subjects that are compared at once: %v", err)
	}
}

// TestAppliedComparisonIsBounded compares two lists that do not overlap but need a step for each pair. Two creates that are proposed
// together get that far.
func TestAppliedComparisonIsBounded(t *testing.T) {
	for n, refused := range map[int]bool{100: false, 1100: true} { // order-free: independent cases
		var c claims
		var patterns []string
		for i := range n {
			c.add(fmt.Sprintf("a%d.*.x", i), 2)
			patterns = append(patterns, fmt.Sprintf("*.b%d.y", i))
		}
		if got := c.taken(Want(patterns), 3); got != refused {
			t.Errorf("%d patterns on each side: refused %v", n, got)
		}
	}
}
