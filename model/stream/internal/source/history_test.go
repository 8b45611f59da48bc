package source

import (
	"testing"

	"weir/model/fields"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/stream/internal/section"
)

// configured makes the given sources the configuration, lets new ones follow incarnation 7, and returns the name of the last.
func configured(t *Sources, sources ...*jsapi.StreamSource) (name []byte) {
	t.Configure(sources)
	for _, s := range sources {
		name = []byte(s.IndexName())
		if p, _ := t.Get(name); p.Incarnation == 0 {
			t.Switch(name, Position{Incarnation: 7}, 0)
		}
	}
	return name
}

// reloaded returns the sources as a restart finds them.
func reloaded(t *Sources) *Sources {
	data, _ := t.AppendSection(nil, rules.Latest)
	loaded := NewSources(section.NewDirty())
	loaded.ReadSection(new(fields.NewReader(data)))
	return &loaded
}

func TestASourceInheritsOnlyFromThoseThatItReplaces(t *testing.T) {
	sources := new(NewSources(section.NewDirty()))
	old, beside, next := &jsapi.StreamSource{Name: "O", FilterSubject: "a"}, &jsapi.StreamSource{Name: "O", FilterSubject: "*"}, &jsapi.StreamSource{Name: "O"}
	name := configured(sources, beside, old)
	sources.Advance(name, 2, 20, rules.Latest)
	sources.Advance(name, 5, 50, rules.Latest)
	sources.Advance(name, 7, 0, rules.Latest)
	sources.Advance(name, 8, 80, rules.Latest)
	name = configured(sources, beside, next)
	sources = reloaded(sources)

	for _, m := range []struct {
		point
		subject string
		want    bool
	}{
		{point{1, 10}, "a", false}, {point{2, 20}, "a", true}, {point{3, 30}, "b", false}, {point{4, 40}, "a", true},
		{point{4, 51}, "a", false}, {point{6, 60}, "a", false}, {point{8, 80}, "a", true}, {point{9, 80}, "a", false},
	} {
		if got := sources.Taken(name).Has(m.seq, m.time, []byte(m.subject)); got != m.want {
			t.Errorf("%+v: taken is %t", m, got)
		}
	}
	if sources.Taken([]byte(beside.IndexName())).Has(2, 20, []byte("a")) {
		t.Error("a source passes over what another one has copied beside it")
	}
}

func TestASourceThatIsAddedBesideAnHeirCopiesForItself(t *testing.T) {
	to := func(filter, dest string) *jsapi.StreamSource {
		return &jsapi.StreamSource{Name: "O", SubjectTransforms: []jsapi.SubjectTransform{{Source: filter, Destination: dest}}}
	}
	first, heir, other, last := to("a", "first"), to("a", "heir"), to("b", "other"), to("a", "last")
	type sources = []*jsapi.StreamSource
	for _, c := range []struct {
		name                  string
		before, during, after sources
		want                  bool
	}{
		{name: "it replaces the heir", before: sources{first}, during: sources{heir}, after: sources{last}, want: true},
		{name: "it joins the heir", before: sources{first}, during: sources{heir}, after: sources{heir, last}, want: false},
		{name: "it joins a source of other subjects", before: sources{first}, during: sources{other}, after: sources{other, last}, want: true},
		{name: "it replaces one of two", before: sources{heir, first}, during: sources{heir}, after: sources{heir, last}, want: true},
	} {
		all := new(NewSources(section.NewDirty()))
		all.Advance(configured(all, c.before...), 1, 10, rules.Latest)
		all.Configure(c.during)
		name := configured(all, c.after...)
		if got := reloaded(all).Taken(name).Has(1, 10, []byte("a")); got != c.want {
			t.Errorf("%s: taken is %t", c.name, got)
		}
	}
}

func TestAnotherIncarnationIsTrustedAsFarAsItAgrees(t *testing.T) {
	for _, c := range []struct {
		shared    uint64
		firstTime int64
		want      bool
	}{{5, 10, true}, {1, 10, false}, {5, 11, false}} {
		sources := new(NewSources(section.NewDirty()))
		name := configured(sources, &jsapi.StreamSource{Name: "O"})
		sources.Advance(name, 1, 10, rules.Latest)
		sources.Advance(name, 9, 90, rules.Latest)
		sources.Switch(name, Position{Incarnation: 8}, c.shared)

		running := sources.Taken(name)
		running.Has(1, c.firstTime, nil)
		sources.Advance(name, 1, c.firstTime, rules.Latest)
		if a, b := running.Has(2, 20, nil), reloaded(sources).Taken(name).Has(2, 20, nil); a != c.want || b != c.want {
			t.Errorf("%+v: taken is %t, and %t after a restart", c, a, b)
		}
	}
}

// The origin is replaced by the backup of a mirror, whose timestamps are those of a stream that ran at the same time.
func TestALaterSpanDoesNotKeepAContradictedOneInForce(t *testing.T) {
	sources := new(NewSources(section.NewDirty()))
	name := configured(sources, &jsapi.StreamSource{Name: "O"})
	sources.Advance(name, 1, 10, rules.Latest)
	sources.Advance(name, 8, 80, rules.Latest)
	sources.Switch(name, Position{Incarnation: 8, Through: 8}, 8)
	sources.Advance(name, 9, 90, rules.Latest)
	sources.Switch(name, Position{Incarnation: 9}, 9)

	running := sources.Taken(name)
	running.Has(1, 15, nil)
	sources.Advance(name, 1, 15, rules.Latest)
	if a, b := running.Has(2, 25, nil), reloaded(sources).Taken(name).Has(2, 25, nil); a || b {
		t.Errorf("taken is %t, and %t after a restart", a, b)
	}
}

// A source has copied an earlier stream of its origin's name, and returns after its replacement has copied one that is then restored.
func TestAnUnrelatedHistoryDoesNotHideARestore(t *testing.T) {
	for _, version := range []rules.Version{7, 8} {
		sources := new(NewSources(section.NewDirty()))
		returning, replacement := &jsapi.StreamSource{Name: "O", FilterSubject: "a"}, &jsapi.StreamSource{Name: "O"}
		sources.Advance(configured(sources, returning), 9, 90, version)

		name := configured(sources, replacement)
		sources.Switch(name, Position{Incarnation: 8}, 0)
		sources.Advance(name, 1, 110, version)
		sources.Advance(name, 2, 120, version)

		name = configured(sources, returning)
		sources.Switch(name, Position{Incarnation: 9}, 2)
		if !sources.Taken(name).Has(1, 110, []byte("a")) {
			t.Errorf("version %d: the first message is copied again", version)
		}

		sources.Advance(name, 1, 110, version)
		want := version == 8
		if got := reloaded(sources).Taken(name).Has(2, 120, []byte("a")); got != want {
			t.Errorf("version %d: after a restart, taken is %t for the second message", version, got)
		}
	}
}

func TestAnotherSourceDoesNotOutweighAContradiction(t *testing.T) {
	sources := new(NewSources(section.NewDirty()))
	early, late := &jsapi.StreamSource{Name: "O", FilterSubject: "a"}, &jsapi.StreamSource{Name: "O", FilterSubject: "b"}
	sources.Advance(configured(sources, early, late), 10, 100, rules.Latest)
	name := []byte(early.IndexName())
	sources.Advance(name, 1, 10, rules.Latest)
	sources.Advance(name, 9, 90, rules.Latest)

	sources.Switch(name, Position{Incarnation: 8}, 10)
	sources.Advance(name, 1, 15, rules.Latest)
	if reloaded(sources).Taken(name).Has(2, 25, []byte("a")) {
		t.Error("the source passes over a message from the backup of another stream")
	}
}

func TestLineagesBoundWhatARestoredOriginShares(t *testing.T) {
	sources := new(NewSources(section.NewDirty()))
	name := configured(sources, &jsapi.StreamSource{Name: "O"})
	sources.SetLineage(name, "AAAAAAAA:999")
	sources.Advance(name, 11, 110, rules.Latest)
	sources.SetTime(name, 110)

	for origin, want := range map[Lineage]uint64{
		"BBBBBBBB:999,AAAAAAAA:20":               20,
		"CCCCCCCC:999,BBBBBBBB:20,AAAAAAAA:6":    6,
		"CCCCCCCC:999,BBBBBBBB:20,AAAAAAAA:6;ab": 20, // a mirror has copied the rest again
		"CCCCCCCC:999,DDDDDDDD:20":               20, // it may have been a mirror of the first
		"":                                       20,
	} {
		if got := sources.BoundShared(name, origin, 20); got != want {
			t.Errorf("%q shares up to %d, want %d", origin, got, want)
		}
	}

	restored := new(NewSources(section.NewDirty()))
	restored.Resume(name, 11, rules.Latest)
	restored.SetTime(name, 110)
	restored.ResumeHistory(name, sources.AppendHistory(nil, name), rules.Latest)
	if got := restored.BoundShared(name, "CCCCCCCC:999,BBBBBBBB:20,AAAAAAAA:6", 20); got != 6 {
		t.Errorf("with a restored source the origin shares up to %d, want 6", got)
	}

	// In a new cluster it goes on with a restore of sequence 6, which has got the same number, and then meets one of a later backup.
	sources = restored
	sources.Switch(name, Position{Incarnation: 7, Through: 6}, 6)
	sources.SetLineage(name, "BBBBBBBB:999,AAAAAAAA:6")
	sources.Advance(name, 7, 140, rules.Latest)
	sources.Advance(name, 15, 150, rules.Latest)
	sources.SetTime(name, 150)
	if got := sources.BoundShared(name, "CCCCCCCC:999,AAAAAAAA:20", 20); got != 11 {
		t.Errorf("a later backup of the first incarnation shares up to %d, want 11", got)
	}
}

func TestHistoriesAreBounded(t *testing.T) {
	var filtered, exact history
	for i := range uint64(exactSpansMax + 1) {
		m := point{2*i + 1, int64(i + 1)}
		filtered.runFirst = 0
		filtered.take(7, m, false)
		exact.take(7, m, true)
	}
	if len(filtered.spans) != spansMax || !filtered.spans[0].covers(point{1, 1}) {
		t.Errorf("%d spans, the first %+v", len(filtered.spans), filtered.spans[0])
	}
	if len(exact.spans) != exactSpansMax || exact.spans[0].first.seq != 3 {
		t.Errorf("%d exact spans, the first %+v", len(exact.spans), exact.spans[0])
	}
}

func TestAnotherMirrorSharesNothingWithEitherOfTwoSources(t *testing.T) {
	sources := new(NewSources(section.NewDirty()))
	both := []*jsapi.StreamSource{{Name: "M", FilterSubject: "a"}, {Name: "M", FilterSubject: "b"}}
	configured(sources, both...)
	for _, s := range both {
		name := []byte(s.IndexName())
		sources.SetLineage(name, "AAAAAAAA:999;ab")
		sources.Advance(name, 11, 110, rules.Latest)
		sources.SetTime(name, 110)
	}

	const other = "CCCCCCCC:999,BBBBBBBB:20;cd"
	for _, s := range both {
		name := []byte(s.IndexName())
		for origin, want := range map[Lineage]uint64{
			other:                         0,
			"CCCCCCCC:999,BBBBBBBB:20":    0,  // promoted
			"CCCCCCCC:999,BBBBBBBB:20;ab": 0,  // with the same filters
			"CCCCCCCC:999,AAAAAAAA:20;ab": 20, // the first one
			"CCCCCCCC:999,AAAAAAAA:20":    20, // the first one, promoted
			"CCCCCCCC:999,?:20":           20, // it may be that
		} {
			if got := sources.BoundShared(name, origin, 20); got != want {
				t.Errorf("%q shares up to %d with %q, want %d", origin, got, name, want)
			}
		}
		sources.Switch(name, Position{Incarnation: 8}, 0)
		sources.SetLineage(name, other)
	}
}
