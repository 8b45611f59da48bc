package textfile_test

import (
	"strings"
	"testing"

	"weir/disk/textfile"
)

func TestDecode(t *testing.T) {
	for _, c := range []struct{ name, file, want string }{
		{name: "empty"},
		{name: "shorter than a mark", file: "a", want: "a"},
		{name: "UTF-8", file: "é\r\n", want: "é\r\n"},
		{name: "UTF-8 with a mark", file: "\uFEFFé", want: "é"},
		{name: "only a mark", file: "\xff\xfe"},
		{name: "Latin-1", file: "caf\xe9", want: "caf\xe9"},
		{name: "Latin-1 behind a mark", file: "\uFEFFcaf\xe9", want: "caf\xe9"},
		{name: "UTF-16LE", file: "\xff\xfe\xe9\x00\x3d\xd8\x00\xde", want: "é😀"},
		{name: "UTF-16BE", file: "\xfe\xff\x00\xe9\xd8\x3d\xde\x00", want: "é😀"},
		{name: "UTF-16 that is cut off", file: "\xff\xfea\x00b", want: "a\uFFFD"},
		{name: "long UTF-16", file: "\xff\xfea\x00" + strings.Repeat("\x3d\xd8\x00\xde", 5000), want: "a" + strings.Repeat("😀", 5000)},
	} {
		if got := string(textfile.Decode([]byte(c.file))); got != c.want {
			t.Errorf("%s: got %.40q, want %.40q", c.name, got, c.want)
		}
	}
}
