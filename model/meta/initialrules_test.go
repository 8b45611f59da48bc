package meta

import (
	"errors"
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/ident"
)

// raisedBetween returns a catalog that created the stream OLD before it was raised, and NEW after.
func raisedBetween(t *testing.T) *Machine {
	t.Helper()
	m := New()
	create := func(name string) command.Command {
		return Create("A", normalised(t, jsapi.StreamConfig{Name: name}), limitsOf(jsapi.Unlimited()))
	}
	apply(m, 1, create("OLD"))
	apply(m, 2, command.RaiseVersionArgs{To: rules.Latest}.Command())
	apply(m, 3, create("NEW"))
	return m
}

func TestStreamBeginsWithTheRulesOfItsCreation(t *testing.T) {
	m := raisedBetween(t)
	for name, want := range map[string]rules.Version{"OLD": 0, "NEW": rules.Latest} {
		apply(m, 4, Update("A", normalised(t, jsapi.StreamConfig{Name: name, MaxMsgs: 1}), limitsOf(jsapi.Unlimited())))
		s := m.Stream("A", name)
		if s.Version != 2 || s.InitialRules != want {
			t.Errorf("configuration %d of %s begins with rules %d, want 2 and %d", s.Version, name, s.InitialRules, want)
		}
		for _, undo := range []*Undo{nil, {Servers: []ident.Server{1}}} {
			moving := *s
			moving.Undo = undo
			if restored, err := parseStream(appendStream(nil, &moving)); err != nil || restored.InitialRules != want {
				t.Errorf("%s with undo %v is restored as %+v, %v", name, undo, restored, err)
			}
		}
	}
}

func TestSectionWithInvalidInitialRulesIsRefused(t *testing.T) {
	s := raisedBetween(t).Stream("A", "NEW")
	whole := appendStream(nil, s)
	sections := [][]byte{whole[:1], whole[:2], whole[:3], slices.Concat(whole[:2], whole)}
	for _, version := range []rules.Version{0, rules.Base, rules.Latest + 1} {
		sections = append(sections, slices.Concat([]byte{versionInitialRules, byte(version)}, whole[2:]))
	}
	for _, section := range sections {
		if err := New().RestoreSection(uint64(s.Group), section); !errors.Is(err, ErrSection) {
			t.Errorf("section % .4x of %d bytes: got %v, want ErrSection", section, len(section), err)
		}
	}
}
