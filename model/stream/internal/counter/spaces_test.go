package counter

import (
	"strings"
	"testing"

	"weir/model/header"
)

// TestTotalOfASourceSurvivesTheEscapingOfSpaces continues a counter that an earlier version has copied with spaces in the transform.
func TestTotalOfASourceSurvivesTheEscapingOfSpaces(t *testing.T) {
	const transform = "s.{{ wildcard(1) }}"
	v := Value{Total: "0"}
	for _, step := range []struct{ space, total string }{{" ", "5"}, {header.SourceSpace, "6"}, {header.SourceSpace, "7"}} {
		source := "O 1 o.* " + strings.ReplaceAll(transform, " ", step.space) + " o.a"
		next, _, err := v.Add(&Update{Subject: []byte("s.a"), Payload: []byte(`{"val":"` + step.total + `"}`), Incr: []byte("1"), Source: []byte(source)})
		if v = next; err != nil || v.Total != step.total {
			t.Fatalf("the total is %s, want %s: %v", v.Total, step.total, err)
		}
	}
}
