package retained

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"weir/model/mqtt/internal/effort"
	"weir/model/mqtt/internal/held"
	"weir/model/rules"
)

// fixture is a store in a stream that keeps nothing.
type fixture struct {
	*Store
	last uint64
}

func newFixture() *fixture {
	f := new(fixture)
	f.Store = New(f, held.New(f, new(effort.Meter), func(seq uint64) { f.NoteSoleHolder(seq) }))
	return f
}

func (*fixture) Now() int64           { return 1 }
func (*fixture) Rules() rules.Version { return rules.Latest }
func (*fixture) Scaled(bound int) int { return bound }
func (*fixture) Footprint(uint64) int { return 1 }
func (*fixture) Remove(uint64)        {}
func (*fixture) Changed(uint64)       {}

// retainTopic replaces the value of a topic, or clears it if the new one has no bytes.
func (f *fixture) retainTopic(topic string, bytes int) {
	f.Clear([]byte(topic))
	if bytes > 0 {
		f.last++
		f.Put(topic, f.last, 1, 0, Provenance{})
	}
}

func TestSearchByLevelsEqualsTheWalk(t *testing.T) {
	f, random := newFixture(), rand.New(rand.NewPCG(1, 2))
	kind := func() string { return fmt.Sprint("k", random.IntN(1+random.IntN(30))) }
	for range 2000 {
		for range 5 {
			topic := fmt.Sprint("p", random.IntN(2), ".", random.IntN(150), ".", kind(), []string{"", "", ".x"}[random.IntN(3)])
			f.retainTopic(topic, random.IntN(2))
		}
		pattern := []string{"p0.*." + kind(), "*.*." + kind() + ".>", "*.*.*.x", "p1.*", "*.7.*", "p0.>", "*.*." + kind() + ".*"}[random.IntN(7)]

		var got, want []string
		f.byTopic.Query([]byte(pattern), func(topic []byte, _ *uint32) bool {
			want = append(want, string(topic))
			return true
		})
		f.Search(pattern, math.MaxInt, func(r *Value) bool {
			got = append(got, r.Subject)
			return true
		})
		if !slices.Equal(got, want) {
			t.Fatalf("%s finds %q, want %q", pattern, got, want)
		}
	}
	if index, _ := f.byLevel.shortest("*.*.k1.>"); index == nil {
		t.Error("the third level has no index")
	}
}

// A stored subject may have tokens that look like wildcards, for example if it has come from another system.
func TestSearchByDepthFindsSubjectsThatEndInAWildcard(t *testing.T) {
	f := newFixture()
	for i := range 4 * OrdinaryMisses {
		f.retainTopic(fmt.Sprint("site.", i, ".too.deep"), 1)
	}
	want := []string{"site.z.*", "site.z.>", "site.z.a"}
	for _, topic := range want {
		f.retainTopic(topic, 1)
	}

	for range 5 {
		var got []string
		f.Search("site.*.*", math.MaxInt, func(r *Value) bool {
			got = append(got, r.Subject)
			return true
		})
		if !slices.Equal(got, want) {
			t.Fatalf("found %q, want %q", got, want)
		}
	}
	if index, _ := f.byLevel.shortest("site.*.*"); index == nil {
		t.Error("the depth has no index")
	}
}
