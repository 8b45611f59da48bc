package subject

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestRenamingTranslatesBothWays(t *testing.T) {
	for _, c := range []struct{ there, here, subject, want string }{
		{"$JS.API.>", "main.>", "$JS.API.STREAM.INFO.X", "main.STREAM.INFO.X"},
		{"orders", "from.a.orders", "orders", "from.a.orders"},
		{"a.*.b.*", "x.*.*", "a.1.b.2", "x.1.2"},
		{"a.*.b.*", "x.$2.y.$1", "a.1.b.2", "x.2.y.1"},
		{"a.*.>", "{{wildcard(1)}}.>", "a.1.2.3", "1.2.3"},
		{"a.b", "x.*", "a.b", "x.*"},
		{">", "all.>", "a.b", "all.a.b"},
	} {
		r, err := NewRenaming(c.there, c.here)
		if err != nil {
			t.Fatalf("%s to %s: %v", c.there, c.here, err)
		}
		if got := string(r.AppendHere(nil, []byte(c.subject))); got != c.want {
			t.Errorf("%s is %s here, want %s", c.subject, got, c.want)
		}
		if got := string(r.AppendThere(nil, []byte(c.want))); got != c.subject {
			t.Errorf("%s is %s there, want %s", c.want, got, c.subject)
		}
		if got := string(r.AppendThere(nil, []byte(r.Here()))); got != c.there {
			t.Errorf("the pattern %s is %s there, want %s", r.Here(), got, c.there)
		}
	}
}

func TestRenamingNeedsTheSameWildcards(t *testing.T) {
	for _, c := range [][2]string{
		{"a.*", "b"}, {"a", "b.$1"}, {"a.>", "b"}, {"a", "b.>"}, {"a.*.*", "b.$1.$1"}, {"a.*", "b.$2"}, {"a.*", "b.$0"}, {"a..b", "c"}, {"a", "b c"},
	} {
		if r, err := NewRenaming(c[0], c[1]); err == nil {
			t.Errorf("%s is renamed to %s as %v", c[0], c[1], r)
		}
	}
}

func TestIntersectionIsWhatMatchesBoth(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := patternsOf("a", "b", "*").Draw(t, "a"), patternsOf("a", "b", "*").Draw(t, "b")
		both, found := Intersection(a, b)
		if found != Overlaps(a, b) || found && !Valid(both) {
			t.Fatalf("%s and %s have %q in common, %t", a, b, both, found)
		}
		literal := patternsOf("a", "b", "c").Draw(t, "literal")
		if want := Matches(literal, a) && Matches(literal, b); want != (found && Matches(literal, both)) {
			t.Fatalf("%s and %s have %q in common, and %s matches: %t", a, b, both, literal, want)
		}
	})
}

func TestRenamedPatternsMatchWhatIsRenamed(t *testing.T) {
	r, err := NewRenaming("x.*.*.>", "y.$2.z.$1.>")
	if err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(t *rapid.T) {
		wanted, found := Intersection(patternsOf("y", "z", "a", "*").Draw(t, "pattern"), r.Here())
		literal := "y." + strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"z", "a", "b"}), 4, 5).Draw(t, "tokens"), ".")
		if !found || !Matches(literal, r.Here()) {
			return
		}
		there := r.AppendThere(nil, []byte(literal))
		if got := Matches(there, r.AppendThere(nil, []byte(wanted))); got != Matches(literal, wanted) {
			t.Fatalf("%s matches %s here: %t; there %s: %t", literal, wanted, !got, there, got)
		}
	})
}
