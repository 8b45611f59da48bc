package integration

import (
	"strings"
	"testing"

	"weir/node/engine"
)

func TestGapsOfCopiesAreReported(t *testing.T) {
	for _, c := range []struct {
		name, origin, source string
		gaps                 uint64
	}{
		{name: "limit", origin: `,"max_msgs":2`, gaps: 2},
		{name: "no limit"},
		{name: "filter", origin: `,"max_msgs":2`, source: `,"filter_subject":"o"`},
		{name: "rollups", origin: `,"max_msgs":2,"allow_rollup_hdrs":true`},
		{name: "limit for each subject", origin: `,"max_msgs_per_subject":2`},
	} {
		for _, external := range []string{"", `,"external":{"api":"$JS.D.API"}`} {
			r := newRig(t, func(c *engine.Config) { c.JetStream.Domain = "D" })
			lines := r.limitLines()
			r.open(1, `"headers":true`)
			r.send(1, "SUB answer 1\r\n")
			burst := strings.Repeat("PUB o 1\r\nx\r\n", 10)

			r.api("STREAM.CREATE.O", `{"name":"O","subjects":["o"]`+c.origin+`}`)
			r.send(1, burst)
			r.api("STREAM.CREATE.T", `{"name":"T","sources":[{"name":"O"`+c.source+external+`}]}`)
			for range 2 {
				r.sleep(2e9)
				r.send(1, burst)
				r.runSlices(10)
			}

			if got := r.reached()["origin_retention"]; got != c.gaps || len(*lines) != min(int(c.gaps), 1) {
				t.Errorf("%s%s: %d gaps are counted, want %d; the log has %q", c.name, external, got, c.gaps, *lines)
			}
		}
	}
}
