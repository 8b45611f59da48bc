package step

import "testing"

// Recorded seeds depend on this sequence.
func TestSeededSourceIsSplitmix64(t *testing.T) {
	r := NewRandom(0, nil)
	for _, want := range []uint64{0xe220a8397b1dcdaf, 0x6e789e6aa1b965f4, 0x06c45d188009454f} {
		if got := r.Uint64(); got != want {
			t.Errorf("got %#x, want %#x", got, want)
		}
	}
}

func TestSecureSourceReplacesTheSeed(t *testing.T) {
	r := NewRandom(1, func() uint64 { return 42 })
	if got := r.Uint64(); got != 42 {
		t.Errorf("got %d", got)
	}
}
