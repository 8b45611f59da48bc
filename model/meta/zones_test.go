package meta

import (
	"fmt"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/ident"
)

// zoned returns a world with a server for each letter, in the zone of that letter or, for "-", without one. The stream S was placed on the
// first of them before there was a unique tag.
func zoned(t *testing.T, version rules.Version, zones string, replicas int) *fleet {
	f := &fleet{world: newWorld(t, 0)}
	f.apply(command.RaiseVersionArgs{To: version}.Command())
	for i, zone := range zones {
		if i == replicas {
			f.must(f.create(jsapi.StreamConfig{Name: "S", Replicas: replicas}))
		}
		server := &Server{ID: ident.Server(11 + i), Name: fmt.Sprint("n", i), Cluster: "C"}
		if zone != '-' {
			server.Tags = []string{"az:" + string(zone)}
		}
		f.apply(f.view.Register(server))
	}
	f.view.UniqueTag = "az:"
	return f
}

func TestRebalanceRepairsZones(t *testing.T) {
	for _, c := range []struct {
		zones         string
		replicas      int
		version       rules.Version
		before, after string // the critical zone and its replicas
		moves         int
	}{
		{zones: "aaabc", replicas: 3, version: rules.Latest, before: "az:a 3", after: " 0", moves: 2},
		{zones: "aaabb", replicas: 3, version: rules.Latest, before: "az:a 3", after: "az:a 2", moves: 1},
		{zones: "--abc", replicas: 3, version: rules.Latest, before: " 2", after: " 0", moves: 1},
		{zones: "aab", replicas: 2, version: rules.Latest, before: "az:a 2", after: " 0", moves: 1},
		{zones: "aabbcc", replicas: 5, version: rules.Latest, before: " 0", after: " 0", moves: 0},
		{zones: "aaabc", replicas: 3, version: rules.V8, before: "az:a 3", after: "az:a 3", moves: 0},
	} {
		t.Run(fmt.Sprint(c.zones, c.version), func(t *testing.T) {
			f := zoned(t, c.version, c.zones, c.replicas)
			critical := func() string {
				zone, replicas := f.m.CriticalZone(f.stream("S"), &f.view)
				return fmt.Sprint(zone, " ", replicas)
			}
			before := critical()
			f.apply(StartRebalance(0))
			if moves := f.move(); before != c.before || critical() != c.after || moves != c.moves {
				t.Errorf("%d moves lead from %q to %q", moves, before, critical())
			}
		})
	}
}

func TestAStreamThatNamesItsZoneStaysThere(t *testing.T) {
	f := zoned(t, rules.Latest, "aaabc", 3)
	f.must(f.update(jsapi.StreamConfig{Name: "S", Replicas: 3, Placement: &jsapi.Placement{Tags: []string{"az:a"}}}))
	f.apply(StartRebalance(0))
	if _, replicas := f.m.CriticalZone(f.stream("S"), &f.view); replicas > 0 || f.move() > 0 {
		t.Errorf("%d replicas are reported, and the stream is on %v", replicas, f.on("S"))
	}
}

func TestAStreamThatExcludesAZoneStillSpreads(t *testing.T) {
	for _, c := range []struct {
		zones   string
		version rules.Version
		spread  int
	}{
		{zones: "aaabcd", version: rules.Latest, spread: 3},
		{zones: "aaabcd", version: rules.Previous, spread: 1},
		{zones: "aaabd", version: rules.Latest, spread: 1}, // too few zones remain, and the stream is not refused for that
	} {
		f := zoned(t, c.version, c.zones, -1)
		f.must(f.create(jsapi.StreamConfig{Name: "S", Replicas: 3, Placement: &jsapi.Placement{Tags: []string{"!az:d"}}}))
		zones := map[string]bool{}
		for _, r := range f.stream("S").Replicas {
			zones[f.m.Zone(r.Server, "az:")] = true
		}
		if len(zones) != c.spread || zones["az:d"] {
			t.Errorf("%+v: the stream is in the zones %v", c, zones)
		}
	}
}

func TestADrainedZoneDoesNotRemainForAStreamThatExcludesAnother(t *testing.T) {
	f := zoned(t, rules.Latest, "aabcd", -1)
	f.apply(SetDrain(14, Draining, 0))
	f.must(f.create(jsapi.StreamConfig{Name: "S", Replicas: 3, Placement: &jsapi.Placement{Tags: []string{"!az:d"}}}))
	for _, r := range f.stream("S").Replicas {
		if r.Server >= 14 {
			t.Errorf("the stream is on %v", f.on("S"))
		}
	}
}
