package meta

import (
	"testing"

	"weir/model/jsapi"
	"weir/spec/ident"
)

// TestTiersCountByThemselves limits tier R1 to 100 bytes and one stream, and tier R3 to 50 bytes.
func TestTiersCountByThemselves(t *testing.T) {
	account := jsapi.Unlimited()
	account.Tiers = map[string]jsapi.AccountLimits{"R1": jsapi.Unlimited(), "R3": jsapi.Unlimited()}
	one, three := account.Tiers["R1"], account.Tiers["R3"]
	one.MaxStore, one.MaxStreams, three.MaxStore = 100, 1, 50
	account.Tiers["R1"], account.Tiers["R3"] = one, three
	limits := &jsapi.Limits{Account: account, Clustered: true}
	if _, err := limits.For(2); !jsapi.CodeNoLimits.Is(err) {
		t.Errorf("a tier that there is not: %v", err)
	}
	m := New()
	add := func(name string, replicas int, bytes int64) *jsapi.Error {
		tier, err := limits.For(replicas)
		if err != nil {
			t.Fatal(err)
		}
		config := &jsapi.StreamConfig{Name: name, Subjects: []string{name}, Replicas: replicas, MaxBytes: bytes}
		p := &proposal{Config: config, Limits: *tier}
		if refused := m.checkCreate(key{"A", name}, p); refused != nil {
			return refused
		}
		m.insert(&Stream{Account: "A", Name: name, Config: config, Group: ident.Group(len(m.order)) + 9})
		return nil
	}
	for _, step := range []struct {
		name     string
		replicas int
		bytes    int64
		refused  jsapi.Code
	}{
		{"a", 1, 101, jsapi.CodeStorageResourcesExceeded},
		{"a", 1, 90, 0},
		{"b", 1, 1, jsapi.CodeMaximumStreamsLimit},
		{"b", 3, 40, 0}, // once, not for each replica
		{"c", 3, 11, jsapi.CodeStorageResourcesExceeded},
		{"c", 3, 10, 0},
	} {
		if err := add(step.name, step.replicas, step.bytes); (err != nil) != (step.refused != 0) || err != nil && !step.refused.Is(err) {
			t.Errorf("%s with %d replicas and %d bytes: %v", step.name, step.replicas, step.bytes, err)
		}
	}
	tier, _ := limits.For(1)
	larger := &proposal{Config: &jsapi.StreamConfig{Name: "b", Replicas: 1, MaxBytes: 40}, Limits: *tier}
	if err := m.checkUpdate(m.byName[key{"A", "b"}], larger); !jsapi.CodeStorageResourcesExceeded.Is(err) {
		t.Errorf("a stream moves to a tier without room: %v", err)
	}
}
