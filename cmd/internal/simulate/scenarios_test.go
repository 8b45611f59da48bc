package simulate

import (
	"regexp"
	"strings"
	"testing"
)

func TestScenarioFlags(t *testing.T) {
	for _, c := range []struct {
		options Options
		code    int
		want    string
	}{
		{Options{Scenario: "reload", Seeds: 1}, 0, `1 passed, 0 failed`},
		{Options{Scenario: "reload", ListScenarios: true, From: 5, Seeds: 3}, 0, `(?m)^reload +3 of 3 seeds  5 6 7$`},
		{Options{Scenario: "relaod"}, 2, `no scenario "relaod", there are .*reload`},
		{Options{Scenario: "growth", Nodes: 1}, 2, `try it with --nodes 3`},
	} {
		var out strings.Builder
		if code := Main(c.options, &out); code != c.code || !regexp.MustCompile(c.want).MatchString(out.String()) {
			t.Errorf("exit code %d and output %q, want %d and %s", code, &out, c.code, c.want)
		}
	}
}
