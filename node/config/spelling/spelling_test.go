package spelling

import (
	"strings"
	"testing"
)

func TestClosest(t *testing.T) {
	names := []string{"p", "port", "ports", "store_dir", "max_file_store", "duration"}
	for _, c := range []struct{ why, word, want string }{
		{why: "a missing letter", word: "stor_dir", want: "store_dir"},
		{why: "a letter too many", word: "durration", want: "duration"},
		{why: "swapped letters are one error", word: "prot", want: "port"},
		{why: "two errors in a long word", word: "max-file-store", want: "max_file_store"},
		{why: "the first of two equally close names", word: "porst", want: "port"},
		{why: "the closer name wins although it is later", word: "prots", want: "ports"},
		{why: "the beginning of a name", word: "dur", want: "duration"},
		{why: "two errors in a short word", word: "park"},
		{why: "three errors in a long word", word: "max-file-stare"},
		{why: "a single letter is close to every other", word: "x"},
		{why: "an empty word"},
		{why: "a very long word", word: strings.Repeat("port", 1<<20)},
	} {
		if got := Closest(c.word, names); got != c.want {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
	}
}
