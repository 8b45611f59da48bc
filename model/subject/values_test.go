package subject

import (
	"math/rand/v2"
	"slices"
	"testing"

	"weir/spec/gate"
)

// TestValuesAreAList checks order and duplicates against a plain list, with and without the index.
func TestValuesAreAList(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		list := NewSublist[int]()
		var naive []int
		fresh, size := 0, 20+random.IntN(500)
		for step := range 4000 {
			switch {
			case len(naive) < size && random.IntN(100) < 60:
				value := fresh
				if fresh++; len(naive) > 0 && seed%4 == 0 && random.IntN(200) == 0 {
					value = naive[random.IntN(len(naive))]
				}
				list.Insert("a.b", value)
				naive = append(naive, value)
			case len(naive) > 0:
				value := naive[random.IntN(len(naive))]
				if seed%2 == 0 {
					value = naive[len(naive)-1]
				}
				if !list.Remove("a.b", value) || list.Remove("a.b", -1) {
					t.Fatalf("seed %d step %d: wrong answer of Remove", seed, step)
				}
				at := slices.Index(naive, value)
				naive = slices.Delete(naive, at, at+1)
			}
			if got := list.Match([]byte("a.b"), nil); !slices.Equal(got, naive) {
				t.Fatalf("seed %d step %d: %v, want %v", seed, step, got, naive)
			}
		}
	}
}

// TestManyEqualPatternsEndInLinearTime times out if removal is a linear search.
func TestManyEqualPatternsEndInLinearTime(t *testing.T) {
	gate.Only(t, "builds a large state")

	const many = 500_000
	list := NewSublist[int]()
	for i := range many {
		list.Insert("a.>", i)
	}
	for i := range many / 2 {
		list.Remove("a.>", many-1-i)
		list.Remove("a.>", i)
	}
	if list.Len() != 0 {
		t.Fatalf("%d are left", list.Len())
	}
}
