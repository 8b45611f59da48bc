package meta

// The recorded logs in model/rules do not reach the rules in this file. Each test applies the same entries at the version before a change,
// as a replay does, and at the version of the change.

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/ident"
)

func worldAt(t *testing.T, version rules.Version, servers int) *world {
	w := newWorld(t, servers)
	w.apply(command.RaiseVersionArgs{To: version}.Command())
	return w
}

// createStamped applies the creation of a stream as an entry of a version before rules.Base, and reports whether it is accepted.
func createStamped(t *testing.T, m *Machine, version rules.Version, config *jsapi.StreamConfig) bool {
	c := Create("A", config, limitsOf(jsapi.Unlimited()))
	entry := command.Append(command.AppendHeader(nil, 1, 0), &c)
	command.Stamp(entry, version)

	var out effect.List
	m.Apply(m.Applied()+1, entry, &out)
	return result(t, out.Effects).Err == nil
}

func TestPatternsAreBoundedFromVersion2(t *testing.T) {
	withSubjects := func(name, format string) *jsapi.StreamConfig {
		config := normalised(t, jsapi.StreamConfig{Name: name})
		config.Subjects = nil
		for i := range 1100 {
			config.Subjects = append(config.Subjects, fmt.Sprintf(format, i))
		}
		return config
	}

	for version, accepted := range map[rules.Version]bool{1: true, 2: false} { // order-free: independent cases
		m := New()
		mirror := normalised(t, jsapi.StreamConfig{Name: "M", Mirror: &jsapi.StreamSource{Name: "O"}})
		mirror.Mirror.FilterSubject = strings.Repeat("a.", 256) + "a"
		if got := createStamped(t, m, version, mirror); got != accepted {
			t.Errorf("version %v: a filter of 257 tokens is accepted: %t", version, got)
		}

		if !createStamped(t, m, version, withSubjects("X", "a%d.*.x")) {
			t.Fatalf("version %v: the first stream with many subjects is refused", version)
		}
		if got := createStamped(t, m, version, withSubjects("Y", "*.b%d.y")); got != accepted {
			t.Errorf("version %v: subjects that take long to compare are accepted: %t", version, got)
		}
	}
}

func TestRemovedServerCanBeBannedFromVersion6(t *testing.T) {
	for version, lost := range map[rules.Version]bool{5: false, 6: true} { // order-free: independent cases
		w := worldAt(t, version, 3)
		w.must(w.apply(w.view.Remove(13)).Err)

		refused := w.apply(Ban(13)).Err
		if w.m.Lost(13) != lost || (refused == nil) != lost {
			t.Errorf("version %v: the server is lost: %t, and the error is %v", version, w.m.Lost(13), refused)
		}
	}
}

func TestRescueSkipsGroupsFromVersion6(t *testing.T) {
	for version, step := range map[rules.Version]ident.Group{5: 1, 6: 1 + 1<<20} { // order-free: independent cases
		w := worldAt(t, version, 3)
		w.must(w.create(jsapi.StreamConfig{Name: "BEFORE"}))
		w.view.Online = []ident.Server{11}
		w.must(w.apply(w.view.Rescue()).Err)
		w.must(w.create(jsapi.StreamConfig{Name: "AFTER"}))

		if got := w.m.Stream("A", "AFTER").Group - w.m.Stream("A", "BEFORE").Group; got != step {
			t.Errorf("version %v: the group ids are %d apart, want %d", version, got, step)
		}
	}
}

func TestMoveHeedsItsTagsFromVersion6(t *testing.T) {
	for version, moves := range map[rules.Version]bool{5: true, 6: false} { // order-free: independent cases
		w := worldAt(t, version, 2)
		w.must(w.create(jsapi.StreamConfig{Name: "S"}))

		s := w.m.Stream("A", "S")
		from := s.Replicas[0].Server
		refused := w.apply(w.view.MoveReplicaTo(s, from, []string{"unknown"})).Err
		if moved := w.m.Stream("A", "S").Replicas[0].Server != from; moved != moves {
			t.Errorf("version %v: the replica moves to a server without the tag: %t, and the error is %v", version, moved, refused)
		}
	}
}

func TestRestoredCopyMayHaveAnyOriginFromVersion6(t *testing.T) {
	for version, accepted := range map[rules.Version]bool{5: false, 6: true} { // order-free: independent cases
		w := worldAt(t, version, 1)
		w.must(w.create(jsapi.StreamConfig{Name: "O", MaxMsgSize: 200}))

		// A new mirror must take messages as large as those of its origin.
		mirror := clustered(t, jsapi.StreamConfig{Name: "M", MaxMsgSize: 100, Mirror: &jsapi.StreamSource{Name: "O"}})
		refused := w.apply(w.view.Create("A", mirror.ForRestore("token"), clusterLimits())).Err
		if (refused == nil) != accepted {
			t.Errorf("version %v: the error of the restore is %v", version, refused)
		}
	}
}
