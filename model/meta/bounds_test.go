package meta

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"weir/model/jsapi"
)

// costlySubjects returns a catalog, and a configuration that overlaps nothing in it but takes the given number of steps to compare.
func costlySubjects(t *testing.T, steps int) (*Machine, *jsapi.StreamConfig) {
	const patterns = 512
	m, config := New(), &jsapi.StreamConfig{Name: "S"}
	for i := range patterns {
		config.Subjects = append(config.Subjects, fmt.Sprintf("*.b%d.y", i))
	}
	for i := range steps/(2*patterns+2) - 1 { // two steps for each pair
		m.claimsOf("A").add(fmt.Sprintf("a%d.*.x", i), FirstGroup)
	}
	measure := func() int {
		search := comparison{left: math.MaxInt}
		search.overlap(Want(config.Subjects).root(), &m.claimsOf("A").root)
		return math.MaxInt - search.left
	}
	for i := range steps - measure() { // one step each
		m.claimsOf("A").add(fmt.Sprint("p", i), FirstGroup)
	}
	if got := measure(); got != steps {
		t.Fatalf("the comparison takes %d steps, want %d", got, steps)
	}
	return m, config
}

// The step that uses up the budget is refused. Existing logs depend on that for appliedComparedMax.
func TestComparisonsAroundTheirBounds(t *testing.T) {
	for _, steps := range []int{comparedMax - 1, comparedMax, appliedComparedMax - 1, appliedComparedMax} {
		m, config := costlySubjects(t, steps)
		if err := m.CheckSubjects("A", config.Name, Want(config.Subjects)); (err == nil) != (steps < comparedMax) || err != nil && !jsapi.CodeStreamInvalidConfig.Is(err) {
			t.Errorf("%d steps before the proposal: %v", steps, err)
		}
		err := result(t, apply(m, 1, Create("A", config, limitsOf(jsapi.Unlimited())))).Err
		if fits := steps < appliedComparedMax; (m.Stream("A", "S") != nil) != fits || jsapi.CodeStreamSubjectOverlap.Is(err) == fits {
			t.Errorf("%d steps in the log: %v", steps, err)
		}
	}
}

func TestStreamsAroundTheirBound(t *testing.T) {
	m, limits := New(), limitsOf(jsapi.Unlimited())
	m.order = slices.Repeat([]*Stream{{Account: "A"}}, StreamsMax-2) // stand-ins, since creating so many takes seconds
	create := func(name string) *jsapi.Error {
		return result(t, apply(m, 1, Create("B", normalised(t, jsapi.StreamConfig{Name: name}), limits))).Err
	}
	for _, name := range []string{"S1", "S2", "S2"} { // repeating a create needs no room
		if err := create(name); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	if err := create("S3"); !jsapi.CodeMaximumStreamsLimit.Is(err) || len(m.All()) != StreamsMax {
		t.Fatalf("one stream too many: %v; the catalog has %d", err, len(m.All()))
	}
	if err := result(t, apply(m, 1, Update("B", normalised(t, jsapi.StreamConfig{Name: "S2", MaxMsgs: 1}), limits))).Err; err != nil {
		t.Errorf("an update in a full catalog: %v", err)
	}
	apply(m, 1, Delete(m.Stream("B", "S1")))
	if err := create("S3"); err != nil {
		t.Errorf("after a deletion: %v", err)
	}
}
