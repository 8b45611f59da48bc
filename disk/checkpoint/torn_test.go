package checkpoint

import (
	"bytes"
	"errors"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
)

// TestTwoTornUpdatesDoNotAddUp tears an update whose frames have the same sizes as those that an earlier attempt left at the same place.
func TestTwoTornUpdatesDoNotAddUp(t *testing.T) {
	update := func(index uint64, text string) Update {
		return Update{Index: index, Put: []Section{{1, []byte(text)}, {2, bytes.Repeat([]byte{7}, 1200)}}}
	}
	for _, restart := range []bool{false, true} {
		fs := memfs.New(memfs.Options{})
		s := newStore(fs, "g")
		first, last := Update{Index: 1, Put: []Section{{1, []byte("one")}}}, update(3, "new")
		must(t, s.Write(first))
		fs.SetCapacity(fs.Used() + 600)
		if err := s.Write(update(2, "old")); !errors.Is(err, vfs.ErrNoSpace) {
			t.Fatalf("got %v, want ErrNoSpace", err)
		}
		fs.SetCapacity(0)
		if restart {
			s = newStore(fs, "g")
		}
		before := twin{}.apply(first)
		after := before.apply(last)
		fs.OnOp(func(op memfs.Op) {
			for key := range uint64(64) {
				got, err := load(fs.Crash(memfs.Subset, key), "g")
				must(t, err)
				if text := describe(got); text != before.String() && text != after.String() {
					t.Fatalf("restart %t, crash %d at %s: the state was never written: %.40s", restart, key, op, text)
				}
			}
		})
		must(t, s.Write(last))
	}
}
