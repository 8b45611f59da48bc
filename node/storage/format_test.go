package storage

import (
	"errors"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
)

func TestOpenLocksOutServersOfEarlierFormats(t *testing.T) {
	for _, c := range []struct{ format, keyBefore, key string }{
		{format1, "", ""}, {format1, "", "key"}, {format2, "", ""}, {format2, "", "key"}, {format2Encrypted, "key", "key"},
		{format3, "", ""}, {format3, "", "key"}, {format3Encrypted, "key", "key"},
		{format4, "", ""}, {format4, "", "key"}, {format4Encrypted, "key", "key"},
	} {
		fs := memfs.New(memfs.Options{})
		s, _, err := Open(fs, "data", Options{Encryption: Encryption{Key: c.keyBefore, Iterations: 1}})
		if err == nil {
			s.fs = fs // the format file is never encrypted
			err = errors.Join(s.writeDurably("data/format", []byte(c.format)), s.Close())
		}
		if err == nil {
			_, _, err = Open(fs, "data", Options{Encryption: Encryption{Key: c.key, Iterations: 1}})
		}
		if err != nil {
			t.Fatal(err)
		}
		// Those servers accept every prefix of their own text.
		if text, err := vfs.ReadFile(fs.Crash(memfs.LoseAll, 0), "data/format"); err != nil || strings.HasPrefix(c.format, string(text)) {
			t.Errorf("%+v: the format is %q (%v)", c, text, err)
		}
	}
}

// A file system may make the size of a new file durable before its content. Next to a log, zeros are damage and may hide any version.
func TestFormatOfZerosIsAcceptedOnlyFromAFirstStart(t *testing.T) {
	for _, first := range []bool{true, false} {
		fs := memfs.New(memfs.Options{})
		s := &Storage{fs: fs, dir: "data"}
		if first {
			must(t, errors.Join(vfs.MakeDir(fs, "data"), s.identify()))
		} else {
			s, _ = open(t, fs)
			must(t, s.Close())
		}
		must(t, s.writeDurably("data/format", make([]byte, len(formatPlain))))
		if _, _, err := Open(fs, "data", Options{}); first && err != nil || !first && !errors.Is(err, ErrVersion) {
			t.Errorf("first start %t: %v", first, err)
		}
	}
}
