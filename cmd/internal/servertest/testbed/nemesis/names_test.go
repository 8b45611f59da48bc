//go:build unix

package nemesis

import (
	"slices"
	"strings"
	"testing"
)

func TestSelect(t *testing.T) {
	for _, c := range []struct{ names, want, warning, refusal string }{
		{names: "", want: ""},
		{names: "none", want: "none"},
		{names: "off", want: "none"},
		{names: "all", want: strings.Join(Kinds(), " ")},
		{names: "all lose_message", refusal: "replaced by `weir test"},
		{names: "isolate kill_leader", want: "isolate kill-leader"},
		{names: "partition slow_network slow_disk", want: "isolate slow hung-disk"},
		{names: "kill puase", want: "kill", warning: `there is no fault "puase"; did you mean pause?`},
		{names: "partiton", refusal: "did you mean partition?"},
		{names: "power_cut", refusal: `there is no fault "power_cut"; there are kill, `},
	} {
		faults, warnings, err := Select(strings.Fields(c.names))
		if strings.Join(faults, " ") != c.want || strings.Join(warnings, "\n") != c.warning {
			t.Errorf("%q selects %q with the warnings %q, want %q and %q", c.names, faults, warnings, c.want, c.warning)
		}
		if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%q: the error is %v, want %q", c.names, err, c.refusal)
		}
	}

	for name, kind := range synonyms {
		if !slices.Contains(Kinds(), kind) {
			t.Errorf("%s stands for %s, which is no kind of fault", name, kind)
		}
	}
}

func TestMissed(t *testing.T) {
	for _, c := range []struct {
		faults []string
		events []Event
		want   bool
	}{
		{want: true},
		{faults: []string{"split"}, want: true},
		{events: []Event{{Kind: "step-down", Error: "refused"}}, want: true},
		{events: []Event{{Kind: "kill"}}},
		{faults: []string{noFaults}},
	} {
		if o := (Options{Faults: c.faults}); o.Missed(c.events) != c.want {
			t.Errorf("with the faults %q and the events %v, Missed is %v", c.faults, c.events, !c.want)
		}
	}
}
