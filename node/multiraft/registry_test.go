package multiraft

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
	_ "weir/spec/testseed"
)

func TestNameFollowsTheStreamThatHasIt(t *testing.T) {
	r := newRegistry()
	group := func(id ident.Group) *Group {
		return &Group{ID: id, Entry: &meta.Stream{Account: "A", Name: "S", Config: &jsapi.StreamConfig{}}}
	}
	expect := func(when string, want *Group) {
		t.Helper()
		if got := r.Named("A", "S"); got != want {
			t.Errorf("%s: got %p, want %p", when, got, want)
		}
	}
	first, second := group(16), group(17)
	expect("at first", nil)
	r.addStream(first)
	expect("after the creation", first)
	r.addStream(second)
	expect("after another has taken the name", second)
	r.removeStream(first)
	expect("after the removal of the first", second)
	if r.Named("B", "S") != nil {
		t.Error("another account sees the stream")
	}
	expect("after that of another account was asked for", second)
	r.removeStream(second)
	expect("after the removal of both", nil)
}

func TestGroupsThatShareASlotAreToldApart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ids := []ident.Group{16, 16 + groupSlots, 16 + 2*groupSlots}
		r, want := newRegistry(), map[ident.Group]*Group{}
		for _, id := range rapid.SliceOf(rapid.SampledFrom(ids)).Draw(t, "changed") {
			g := &Group{ID: id, Entry: &meta.Stream{Config: &jsapi.StreamConfig{}}}
			if rapid.Bool().Draw(t, "added") {
				r.addStream(g)
				want[id] = g
			} else {
				r.removeStream(g)
				delete(want, id)
			}

			for _, asked := range ids {
				if got := r.Get(asked); got != want[asked] {
					t.Fatalf("group %d is %p, want %p", asked, got, want[asked])
				}
			}
		}
	})
}

func TestGroupNoticesThatItsConfigurationBecomesThatOfASuccessor(t *testing.T) {
	ordinary := &jsapi.StreamConfig{}
	g := &Group{}
	for _, config := range []*jsapi.StreamConfig{ordinary, ordinary, ordinary.ForSuccession(16, "a"), ordinary} {
		g.Entry = &meta.Stream{Config: config}
		if got := g.IsSuccessor(); got != config.IsSuccessor() {
			t.Errorf("IsSuccessor is %t with the metadata %v", got, config.Metadata)
		}
	}
}

func TestRunningGroupsKeepTheOrderOfTheirStarts(t *testing.T) {
	r := newRegistry()
	a, b, c := &Group{ID: 18}, &Group{ID: 16}, &Group{ID: 17}
	for _, g := range []*Group{a, b, c} {
		r.replicaStarted(g)
	}

	r.replicaStopped(a)
	r.replicaStarted(a)
	r.replicaStopped(c)
	r.replicaStopped(c)
	if got := slices.Collect(r.All()); !slices.Equal(got, []*Group{b, a}) {
		t.Errorf("running: %v, want %v", got, []*Group{b, a})
	}
	for first := range r.All() {
		if first != b {
			t.Errorf("a loop that ends early begins with group %d, want %d", first.ID, b.ID)
		}
		break
	}
}

func TestLoopVisitsEachReplicaThatStillRunsOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newRegistry()
		groups := make([]*Group, rapid.IntRange(1, 6).Draw(t, "groups"))
		for i := range groups {
			groups[i] = &Group{ID: ident.Group(i)}
			r.replicaStarted(groups[i])
		}

		due := slices.Clone(groups)
		for g := range r.All() {
			if len(due) == 0 || g != due[0] {
				t.Fatalf("the loop visits a group out of turn, while %d are due", len(due))
			}
			due = due[1:]
			for _, i := range rapid.SliceOfN(rapid.IntRange(0, len(groups)-1), 0, 3).Draw(t, "stopped") {
				r.replicaStopped(groups[i])
				due = slices.DeleteFunc(due, func(other *Group) bool { return other == groups[i] })
				if rapid.Bool().Draw(t, "restarted") {
					r.replicaStarted(groups[i])
				}
			}
		}
		if len(due) > 0 {
			t.Fatalf("the loop has left out group %d", due[0].ID)
		}
	})
}
