package source

import (
	"strconv"
	"testing"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/index"
	"weir/model/stream/internal/section"
)

func TestStaleRequestsAreRejected(t *testing.T) {
	p := Position{Incarnation: 7, Through: 10}
	for _, c := range []struct {
		name      string
		got, want bool
	}{
		{"next copy", p.CanAdvance(p, 11), true},
		{"repeated copy", p.CanAdvance(Position{7, 9}, 11), false},
		{"copy after a lost one", p.CanAdvance(Position{7, 11}, 12), false},
		{"copy of another incarnation", p.CanAdvance(Position{8, 10}, 11), false},
		{"copy without progress", p.CanAdvance(p, 10), false},
		{"copy beyond the last sequence", p.CanAdvance(p, index.SeqMax+1), false},
		{"switch", p.CanSwitch(7, Position{8, 0}), true},
		{"stale switch", p.CanSwitch(6, Position{8, 0}), false},
		{"switch to the same", p.CanSwitch(7, Position{7, 0}), false},
		{"switch to none", p.CanSwitch(7, Position{}), false},
	} {
		if c.got != c.want {
			t.Errorf("%s: %t", c.name, c.got)
		}
	}
}

func TestRetiredSourcesAreRememberedUpToTheBound(t *testing.T) {
	sources, first := NewSources(section.NewDirty()), &jsapi.StreamSource{Name: "first"}
	name := []byte(first.IndexName())
	sources.Configure([]*jsapi.StreamSource{first})
	sources.Switch(name, Position{7, 10}, 0)
	for i := range retiredMax {
		sources.Configure([]*jsapi.StreamSource{{Name: strconv.Itoa(i)}})
	}
	data, _ := sources.AppendSection(nil, rules.Latest)
	loaded := NewSources(section.NewDirty())
	loaded.ReadSection(new(fields.NewReader(data)))
	if p, _ := loaded.Get(name); p != (Position{7, 10}) || loaded.Digest(0, rules.Latest) != sources.Digest(0, rules.Latest) {
		t.Errorf("position at the bound: %+v", p)
	}
	loaded.Configure(nil)
	if _, known := loaded.Get(name); known || loaded.Len() != retiredMax {
		t.Errorf("%d sources remain; the oldest: %t", loaded.Len(), known)
	}
}

func TestRestoreKeepsThePositionsOfAllSourcesUpToTheBound(t *testing.T) {
	for version, most := range map[rules.Version]int{rules.Base: retiredMax, rules.Latest: retiredMax + configuredMax} {
		sources := NewSources(section.NewDirty())
		for i := range most + 1 {
			sources.Resume([]byte(strconv.Itoa(i)), uint64(i), version)
		}
		_, oldest := sources.Get([]byte("0"))
		if next, _ := sources.Get([]byte("1")); oldest || next.Through != 1 || sources.Len() != most {
			t.Errorf("version %v: %d sources; the oldest: %t, the next: %+v", version, sources.Len(), oldest, next)
		}
	}
}
