package index

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"weir/model/stream/internal/section"
)

func TestExpectedSubjectFollowsChanges(t *testing.T) {
	searched := 0
	for seed := range uint64(60) {
		n := &naive{T: t, x: New(testConfig, section.NewDirty()), random: rand.New(rand.NewPCG(seed, 1)), subjects: 4}
		n.x.SetSlice(16)
		for range 10 {
			n.add(40)
		}
		text := n.pick().Subject
		step := n.x.ExpectSubject(text)
		if step == nil {
			continue
		}
		searched++
		for range 3 {
			step([]int{0, 1, math.MaxInt}[n.random.IntN(3)])
			n.add(n.random.IntN(40))
			percent := []int{0, 10, 100}[n.random.IntN(3)]
			n.messages = slices.DeleteFunc(n.messages, func(m Meta) bool {
				if m.Subject != text || n.random.IntN(100) >= percent {
					return false
				}
				n.x.Remove(m.Seq)
				return true
			})
			var want []uint64
			for _, m := range n.messages {
				if m.Subject == text {
					want = append(want, m.Seq)
				}
			}
			if got, ok := n.x.Expected(text); !ok || !slices.Equal(all(&got), want) {
				t.Fatalf("seed %d: %s has %v, want %v", seed, text, all(&got), want)
			}
		}
	}
	if searched < 30 {
		t.Errorf("only %d subjects had tallies", searched)
	}
}
