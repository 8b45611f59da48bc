package splitmix

import "testing"

func TestNextGivesTheReferenceSequence(t *testing.T) {
	state := uint64(0)
	for i, want := range []uint64{0xe220a8397b1dcdaf, 0x6e789e6aa1b965f4, 0x06c45d188009454f} {
		if got := Next(&state); got != want {
			t.Errorf("number %d of seed 0 is %#x, want %#x", i, got, want)
		}
	}
}
