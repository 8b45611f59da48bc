package deployments

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/spec/gate"
)

var linkTarget = regexp.MustCompile(`\]\([^)]*\)`)

// plainText returns a page without its links, its emphasis and its line breaks.
func plainText(page string) string {
	page = strings.NewReplacer("[", "", "**", "").Replace(linkTarget.ReplaceAllString(page, ""))
	return strings.Join(strings.Fields(page), " ")
}

func TestExceptionsQuoteTheManual(t *testing.T) {
	for _, e := range exceptions {
		page, err := os.ReadFile("../../docs/" + e.page)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(plainText(string(page)), e.words) {
			t.Errorf("%s does not say %q; if the exception is gone, delete it from rules.go", e.page, e.words)
		}
	}
}

// An exception that excuses a leak must not hold for the stories next to its own.
func TestOnlyRenamingAtAnotherSiteExcusesALeak(t *testing.T) {
	gate.Only(t, "plays whole deployments")
	const listener, reader = "site shop\nuser alice subscribe.deny=[a.y]\nlisten > as=alice\n", "\npublish a.y\nconsume C0 mode=push stream=S1"
	for streams, excused := range map[string]bool{ // order-free: independent cases
		"stream S0 at=shop subjects=[a.>]\nwait 1s\nstream S1 at=shop from=[S0] from.rename": true,
		"stream S0 at=shop subjects=[a.>]\nwait 1s\nstream S1 at=shop from=[S0]":             false,
		"stream S0 subjects=[a.>]\nwait 1s\nstream S1 from=[S0] from.rename":                 false,
	} {
		v := mustPass(t, parseStory(listener+streams+reader))
		if got := v.excepted[newNamesShow] > 0; got != excused {
			t.Errorf("with the streams\n%s\nthe exception holds: %t, want %t", streams, got, excused)
		}
	}
}

func TestStoriesKeepTheirTextForm(t *testing.T) {
	for seed := range 10 {
		text := stories.Example(seed).String()
		if again := parseStory(parseStory(text).oneLine()).String(); again != text {
			t.Errorf("the story\n%s\nis read as\n%s", text, again)
		}
	}
}

// breaksWith stands for a server that breaks the rule "kept" in each story that has all these lines.
func breaksWith(needs ...string) func(story) *verdict {
	bug := parseOpenBug("", "breaks kept\nneeds "+strings.Join(needs, "\nneeds "))
	return func(s story) *verdict {
		if bug.mayCause("kept", s) {
			return &verdict{findings: []finding{{rule: "kept"}}}
		}
		return &verdict{}
	}
}

var longStory = parseStory("site hub servers=3\nstream S0 max_age=10s subjects=[a.>]\nwait 1s\npublish a.x count=4 delay=2s\nfault pause for=7s")

func TestShrinkingLeavesWhatTheFailureNeeds(t *testing.T) {
	play := breaksWith("stream max_age", "publish delay")
	got := shrink(longStory, func(s story) bool { return play(s).breaks("kept") }).String()
	if want := "stream S0 max_age=10s\npublish a.x delay=2s\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestOpenBugExplainsOnlyItsOwnFindings(t *testing.T) {
	bugs := []openBug{parseOpenBug("aging", "breaks kept\nneeds stream max_age\nabout publish delay")}
	own, plain := finding{rule: "kept", about: longStory.all("publish")}, finding{rule: "kept", about: parseStory("publish a.x")}
	found := func(findings ...finding) *verdict { return &verdict{findings: findings} }
	for _, c := range []struct {
		name          string
		first, replay *verdict
		failures      []string
	}{
		{"its own finding", found(own), found(), nil},
		{"another rule", found(own, finding{rule: "stored-once"}, finding{rule: "sealed"}), found(), []string{"stored-once", "sealed"}},
		{"another message", found(own, plain), found(), []string{"kept"}},
		{"a finding that outlasts the trigger", found(own), found(own), []string{"kept"}},
		{"a replay that stands still", found(own), nil, []string{"playable"}},
	} {
		_, failures := explain(longStory, c.first, bugs, func(story) *verdict { return c.replay })
		var rules []string
		for _, f := range failures {
			rules = append(rules, f.rule)
		}
		if !slices.Equal(rules, c.failures) {
			t.Errorf("with %s, the failures are %v, want %v", c.name, rules, c.failures)
		}
	}
}
