package readrules_test

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/readrules"
	"weir/model/subject"
	_ "weir/spec/testseed"
)

func TestPatternsAgreeWithSubjects(t *testing.T) {
	pattern := rapid.StringMatching(`([ab*]\.){0,2}[ab*>]`)
	subjects := []string{"a", "b", "c"}
	for i := 0; subject.TokenCount(subjects[i]) < 4; i++ {
		subjects = append(subjects, subjects[i]+".a", subjects[i]+".b", subjects[i]+".c")
	}

	rapid.Check(t, func(t *rapid.T) {
		allow, deny := rapid.SliceOfN(pattern, 1, 4).Draw(t, "allow"), rapid.SliceOfN(pattern, 0, 1).Draw(t, "deny")
		filters := rapid.SliceOfN(pattern, 0, 3).Draw(t, "filters")
		rules, err := readrules.New(allow, deny)
		if err != nil {
			t.Fatal(err)
		}
		narrowed, ok := rules.Narrow(filters)

		for _, s := range subjects {
			matches := func(pattern string) bool { return subject.Matches(s, pattern) }
			readable := slices.ContainsFunc(allow, matches) && !slices.ContainsFunc(deny, matches)
			selected := len(filters) == 0 || slices.ContainsFunc(filters, matches)
			wanted := selected && readable
			switch {
			case readrules.Permits(rules, s) != readable:
				t.Fatalf("Permits(%s) is not %v", s, readable)
			case selected && !readable && rules.CoversAll(filters):
				t.Fatalf("the filters are covered, and select %s", s)
			case ok && slices.ContainsFunc(narrowed, matches) != wanted:
				t.Fatalf("the narrowed filters %v are wrong about %s", narrowed, s)
			case !ok && wanted && len(deny) == 0:
				t.Fatalf("the filters are refused, although they select %s", s)
			}
		}
	})
}

func TestMalformedAndOversizedRulesAreRefused(t *testing.T) {
	tooMany, tooLong := strings.Repeat("+a ", readrules.EntriesMax)+"+a", "+"+strings.Repeat("a", readrules.BytesMax)
	for _, text := range []string{"", "+", "a.b", "-a", "+a  +b", "+a -b +c", tooMany, tooLong} {
		if _, err := readrules.Parse(text); err == nil {
			t.Errorf("%.20q is accepted", text)
		}
	}
}

func TestTooManyPatternsAreNotCovered(t *testing.T) {
	rules, _ := readrules.Parse("+a")
	patterns := slices.Repeat([]string{"a"}, readrules.PatternsMax+1)
	if rules.CoversAll(patterns) || !rules.CoversAll(patterns[1:]) {
		t.Error("the bound is not at PatternsMax")
	}
}

func TestEntriesCanShareAPattern(t *testing.T) {
	rules, _ := readrules.New([]string{"a.*", "a.*.*", "a.*.*.>", "b.*", "b.*.*.>"}, nil)
	if !rules.Covers("a.>") || rules.Covers("b.>") {
		t.Errorf("a.> is covered: %t, b.> is covered: %t", rules.Covers("a.>"), rules.Covers("b.>"))
	}
}
