package storage

import (
	"errors"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
)

func TestOpenLocksOutServersOfFormat1(t *testing.T) {
	for _, key := range []string{"", "key"} {
		fs := memfs.New(memfs.Options{})
		s, _, err := Open(fs, "data", Options{})
		if err == nil {
			err = errors.Join(s.writeDurably("data/format", []byte(format1)), s.Close())
		}
		if err == nil {
			_, _, err = Open(fs, "data", Options{Encryption: Encryption{Key: key, Iterations: 1}})
		}
		if err != nil {
			t.Fatal(err)
		}
		// Those servers accept every prefix of their own text.
		if text, err := vfs.ReadFile(fs.Crash(memfs.LoseAll, 0), "data/format"); err != nil || strings.HasPrefix(format1, string(text)) {
			t.Errorf("key %q: the format is %q (%v)", key, text, err)
		}
	}
}
