package record

import (
	"slices"
	"testing"
)

func TestEveryByteOfAPayloadCounts(t *testing.T) {
	const id = 4711
	for _, padding := range []int{0, 1, 8, 21} {
		payload := Payload(id, padding)
		if got := Value(payload); got != id {
			t.Errorf("%q has the value %d", payload, got)
		}

		for i := range payload {
			flipped := slices.Clone(payload)
			flipped[i] ^= 1
			for _, changed := range [][]byte{flipped, payload[:i], slices.Concat(payload, payload[i:])} {
				if Value(changed) == id {
					t.Errorf("%q passes for %q", changed, payload)
				}
			}
		}
	}
}
