package simulate

import (
	"strings"
	"testing"

	"weir/sim/plan"
)

func TestTheOutputExplainsSitesAndProfiles(t *testing.T) {
	for want, o := range map[string]Options{
		"buggify sites of this run: seal-block\n": {Replay: "1", Profile: "calm", Buggify: "seal-block", Details: true},
		`"all" only by itself`:                    {Replay: "1", Buggify: "seal-block,all"},
		"use it with --nodes 3":                   {Replay: "1", Profile: "busy-cluster"},
	} {
		if out, _ := run(t, o); !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func TestAnIgnoredBuggifyFlagGetsAWarning(t *testing.T) {
	for _, c := range []struct {
		flag            string
		sites           []string
		fromFile, warns bool
	}{
		{flag: "", fromFile: true},
		{flag: "none", fromFile: true, warns: true},
		{flag: "none"},
		{flag: "seal-block", sites: []string{"seal-block"}},
		{flag: "seal-block", warns: true},
	} {
		var out strings.Builder
		warnOfIgnoredBuggify(&Options{Buggify: c.flag}, &plan.Plan{Buggify: c.sites}, c.fromFile, &out)
		if warned := out.Len() > 0; warned != c.warns {
			t.Errorf("%+v: the warning is %q", c, &out)
		}
	}
}
