package docs

import (
	"maps"
	"slices"
	"testing"
)

func TestContentsListEveryPageOnce(t *testing.T) {
	listed := map[string]int{}
	for _, section := range Contents() {
		for _, topic := range section.Topics {
			listed[topic]++
		}
	}

	for _, page := range Pages() {
		if listed[page.Topic] != 1 {
			t.Errorf("contents.go lists %s %d times, want once", page.Topic, listed[page.Topic])
		}
		delete(listed, page.Topic)
	}
	for _, topic := range slices.Sorted(maps.Keys(listed)) {
		t.Errorf("contents.go lists %s, but there is no such page", topic)
	}
}
