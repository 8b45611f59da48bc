package step

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	_ "weir/spec/testseed"
)

func TestTimersFireInOrderAndNotEarly(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var heap Timers
		var naive []Timer
		for range rapid.IntRange(0, 200).Draw(t, "steps") {
			if rapid.Bool().Draw(t, "push") {
				e := Timer{At: rapid.Int64Range(1, 20).Draw(t, "at"), Owner: rapid.Uint64Range(0, 5).Draw(t, "owner")}
				heap.Set(e.At, e.Kind, e.Owner)
				naive = append(naive, e)
				continue
			}
			now := rapid.Int64Range(0, 20).Draw(t, "now")
			slices.SortFunc(naive, func(a, b Timer) int {
				if a.Before(b) {
					return -1
				}
				if b.Before(a) {
					return 1
				}
				return 0
			})
			got, ok := heap.Pop(now)
			due := len(naive) > 0 && naive[0].At <= now
			if ok != due || ok && got != naive[0] {
				t.Fatalf("pop(%d) = %v, %v; the earliest of %v is expected", now, got, ok, naive)
			}
			if due {
				naive = naive[1:]
			}
		}
	})
}
