package rules_test

import (
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/model/stream"
)

// machine is the state machine of a stream or of the catalog.
type machine interface {
	Apply(index uint64, entry []byte, out *effect.List)
	Applied() uint64
	Version() rules.Version
	Digest() uint64
	DirtySections(dst []uint64) []uint64
	AppendSection(dst []byte, id uint64) ([]byte, bool)
	RestoreSection(id uint64, data []byte) error
	Restored() error
}

// newMachine returns an empty stream, or without a configuration an empty catalog.
func newMachine(config *jsapi.StreamConfig) machine {
	if config == nil {
		return meta.New()
	}
	return stream.New(stream.Options{Account: "A", Name: "S", Config: config, ConfigVersion: 1, Created: 1, Incarnation: 16})
}

// reload returns the machine that a checkpoint of m leads to.
func reload(t *testing.T, m machine, config *jsapi.StreamConfig) machine {
	t.Helper()
	return load(t, sectionsOf(m), config)
}

// sectionsOf returns the checkpoint of a machine that has never been loaded or marked clean.
func sectionsOf(m machine) map[uint64][]byte {
	sections := map[uint64][]byte{}
	for _, id := range m.DirtySections(nil) {
		if data, exists := m.AppendSection(nil, id); exists {
			sections[id] = data
		}
	}
	return sections
}

func load(t *testing.T, sections map[uint64][]byte, config *jsapi.StreamConfig) machine {
	t.Helper()
	m := newMachine(config)
	for id, data := range sections { // order-free: sections may arrive in any order
		if err := m.RestoreSection(id, data); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Restored(); err != nil {
		t.Fatal(err)
	}
	return m
}

// raise applies a RaiseVersion and reports whether its effects say that the version rose.
func raise(t *testing.T, m machine, to rules.Version) (rose bool) {
	t.Helper()
	c := command.RaiseVersionArgs{To: to}.Command()
	var out effect.List
	m.Apply(m.Applied()+1, command.Append(command.AppendHeader(nil, 1, 0), &c), &out)
	rose = slices.ContainsFunc(out.Effects, func(e effect.Effect) bool { return e.Kind == effect.VersionRaised })
	if result := out.Effects[len(out.Effects)-1]; result.Kind != effect.Result || result.Changed != rose {
		t.Errorf("the last effect is %v with changed=%t; the version rose: %t", result.Kind, result.Changed, rose)
	}
	return rose
}

func TestVersionRisesOnceAndIsPartOfTheState(t *testing.T) {
	for _, config := range []*jsapi.StreamConfig{nil, {Name: "S", Subjects: []string{"s"}}} {
		held, raised := newMachine(config), newMachine(config)
		if raise(t, held, rules.Base) || held.Version() != rules.Base {
			t.Errorf("a raise to the base version leads to %v", held.Version())
		}
		if !raise(t, raised, rules.Latest) || raised.Version() != rules.Latest {
			t.Errorf("a raise to the latest version leads to %v", raised.Version())
		}
		if held.Digest() == raised.Digest() {
			t.Error("the digest does not cover the version")
		}
		if raise(t, raised, rules.Latest) || raise(t, raised, rules.Base) || raised.Version() != rules.Latest {
			t.Errorf("further raises lead to %v", raised.Version())
		}
		for _, m := range []machine{held, raised} {
			if twin := reload(t, m, config); twin.Version() != m.Version() || twin.Digest() != m.Digest() {
				t.Errorf("a checkpoint of version %v loads as %v", m.Version(), twin.Version())
			}
		}
	}
}
