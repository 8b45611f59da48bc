package readrules_test

import (
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/model/subject"
	_ "weir/spec/testseed"
)

func TestPatternsAgreeWithSubjects(t *testing.T) {
	pattern := rapid.StringMatching(`([ab*]\.){0,2}[ab*>]`)
	denied := rapid.StringMatching(`[ab*]\.[ab]\.[ab*>]`)
	subjects := []string{"a", "b", "c"}
	for i := 0; subject.TokenCount(subjects[i]) < 4; i++ {
		subjects = append(subjects, subjects[i]+".a", subjects[i]+".b", subjects[i]+".c")
	}

	rapid.Check(t, func(t *rapid.T) {
		// Lists of more than eight entries have an index.
		allow, deny := rapid.SliceOfN(pattern, 1, 12).Draw(t, "allow"), rapid.SliceOfN(denied, 0, 12).Draw(t, "deny")
		alsoAllow := []string{">"}
		filters := rapid.SliceOfN(pattern, 0, 12).Draw(t, "filters")
		rules, err := readrules.New(allow, deny)
		if err != nil {
			t.Fatal(err)
		}
		if rapid.Bool().Draw(t, "second user") {
			second := rapid.SliceOfN(pattern, 1, 12).Draw(t, "allowed to the second")
			other, _ := readrules.New(second, nil)
			rules, alsoAllow = readrules.Both(rules, other), second
		}
		narrowed, hidden := rules.Narrow(filters, math.MaxInt)
		if len(narrowed) > 0 && !rules.CoversExcept(narrowed, hidden) {
			t.Fatalf("the filters %v without %v are not covered", narrowed, hidden)
		}

		allReadable := true
		for _, s := range subjects {
			matches := func(pattern string) bool { return subject.Matches(s, pattern) }
			readable := slices.ContainsFunc(allow, matches) && slices.ContainsFunc(alsoAllow, matches) && !slices.ContainsFunc(deny, matches)
			selected := len(filters) == 0 || slices.ContainsFunc(filters, matches)
			wanted := selected && readable
			allReadable = allReadable && (readable || !selected)
			switch {
			case readrules.Permits(rules, s) != readable:
				t.Fatalf("Permits(%s) is not %v", s, readable)
			case (slices.ContainsFunc(narrowed, matches) && !slices.ContainsFunc(hidden, matches)) != wanted:
				t.Fatalf("the narrowed filters %v without %v are wrong about %s", narrowed, hidden, s)
			}
		}
		if rules.CoversAll(filters) != allReadable {
			t.Fatalf("the filters select only readable subjects: %t, but are covered: %t", allReadable, !allReadable)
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

func TestAnyNumberOfFiltersIsCovered(t *testing.T) {
	rules, _ := readrules.Parse("+a.* -a.secret")
	filters := numbered("a.%d", jsapi.FiltersMax)
	if !rules.CoversAll(filters) || rules.CoversAll(append(filters, "a.secret")) {
		t.Error("a long list of filters is not judged by its members")
	}
}

func TestNarrowingStopsAtItsLimit(t *testing.T) {
	rules, _ := readrules.New(numbered("a.%d", 20), nil)
	if narrowed, _ := rules.Narrow(nil, 20); len(narrowed) != 20 {
		t.Errorf("within the limit, the filters are %v", narrowed)
	}
	if narrowed, _ := rules.Narrow(nil, 19); len(narrowed) > 0 {
		t.Errorf("beyond the limit, the filters are %v", narrowed)
	}
}

func TestEntriesCanShareAPattern(t *testing.T) {
	rules, _ := readrules.New([]string{"a.*", "a.*.*", "a.*.*.>", "b.*", "b.*.*.>"}, nil)
	if !rules.Covers("a.>") || rules.Covers("b.>") {
		t.Errorf("a.> is covered: %t, b.> is covered: %t", rules.Covers("a.>"), rules.Covers("b.>"))
	}
}
