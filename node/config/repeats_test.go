package config

import (
	"slices"
	"strings"
	"testing"
)

func TestLongListInAMessageIsCut(t *testing.T) {
	got := enumerate(slices.Repeat([]string{"x"}, namedMax+2), ", ")
	if strings.Count(got, "x") != namedMax || !strings.HasSuffix(got, "x and 2 more") {
		t.Errorf("got %q", got)
	}
}
