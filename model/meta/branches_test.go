package meta

import (
	"strings"
	"testing"

	"weir/model/subject"
)

// TestIndexingAllocatesOncePerToken guards the cost of the tries that are built for each stream configuration.
func TestIndexingAllocatesOncePerToken(t *testing.T) {
	const tokens, fixed = 100, 2
	patterns := []string{"a" + strings.Repeat(".a", tokens-1)}
	for name, build := range map[string]func(){
		"claims":   func() { Want(patterns).root() },
		"patterns": func() { subject.NewPatterns(patterns) },
	} {
		if n := testing.AllocsPerRun(10, build); n > tokens+fixed {
			t.Errorf("%s: %v allocations for %d tokens", name, n, tokens)
		}
	}
}
