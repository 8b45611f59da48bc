package jsonfields

import (
	"slices"
	"testing"
	"time"
)

type inner struct {
	Name string `json:"name"`
	Next *inner `json:"next,omitempty"`
}

type embedded struct {
	Type string `json:"type"`
}

type outer struct {
	embedded
	Time   time.Time        `json:"time"`
	List   []*inner         `json:"list"`
	Map    map[string]inner `json:"map"`
	Plain  int
	Hidden int `json:"-"`
}

func TestMembersAreListed(t *testing.T) {
	want := []string{"Plain", "list", "list.name", "list.next", "map", "map.name", "map.next", "time", "type"}
	if got := Of(&outer{}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMissingMembersAreExplainedOrReported(t *testing.T) {
	missing, stale := Missing(outer{}, embedded{}, map[string]string{"list": "why", "Plain": "why", "time": "why", "type": "it is there"})
	if !slices.Equal(missing, []string{"map"}) || !slices.Equal(stale, []string{"type"}) {
		t.Errorf("missing %q, stale %q", missing, stale)
	}
}
