package source

import (
	"fmt"
	"strings"
	"testing"
)

func TestLineagesTellWhatTwoStreamsHaveInCommon(t *testing.T) {
	spell := strings.NewReplacer("A", "AAAAAAAA", "B", "BBBBBBBB", "C", "CCCCCCCC").Replace
	for _, c := range []struct{ origin, followed, want string }{
		{"B:99,A:10", "A:99", "10"},
		{"B:99,A:7", "A:99", "7"},
		{"C:99,B:20,A:15", "A:99", "10"},
		{"C:99,B:3,A:15", "A:99", "3"},
		{"C:99,A:8", "B:99,A:5", "5"},
		{"A:99", "B:99,A:5", "5"},
		{"B:99", "A:99", "0"},
		{"B:99,A:10;mirror", "A:99;mirror", "10"},
		{"B:99;mirror", "A:99;mirror", "0"},
		{"B:99,A:7;mirror", "A:99;mirror", "unknown"},
		{"B:99,?:50", "A:99,?:50", "unknown"},
		{"A:99", "A:99", "unknown"},
		{"", "A:99", "unknown"},
		{"B:99,A:010", "A:99", "unknown"},
		{"B:99,x\r\ny: zz:1", "A:99", "unknown"},
	} {
		got := "unknown"
		if through, known := Lineage(spell(c.origin)).Common(Lineage(spell(c.followed)), 10); known {
			got = fmt.Sprint(through)
		}
		if got != c.want {
			t.Errorf("%q and a copy of %q at 10: %s, want %s", c.origin, c.followed, got, c.want)
		}
	}
}

func TestForgottenAncestorIsNotTakenForAStranger(t *testing.T) {
	const first = Lineage("00000000:5")
	lineage := first
	for i := 1; i < 2*ancestorsMax; i++ {
		lineage = lineage.Extend(fmt.Sprintf("%08d", i), 5)
		if _, known := lineage.Common(first, 5); known != (i < ancestorsMax) || lineage.Identity() == "" {
			t.Fatalf("after %d restores: known is %t in %s", i, known, lineage)
		}
	}
}

func TestShortenedArchiveSharesOnlyWhatItHas(t *testing.T) {
	if got := Lineage("CCCCCCCC:30,BBBBBBBB:20,AAAAAAAA:10").Through(15); got != "CCCCCCCC:15,BBBBBBBB:15,AAAAAAAA:10" {
		t.Errorf("got %s", got)
	}
}
