package check

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"weir/sim/weirtest"
	"weir/spec/gate"
)

func TestBrokenAndRefusedReadersAreReported(t *testing.T) {
	gate.Only(t, "runs several checks")

	for _, test := range []struct {
		workload, pattern, replacement, want string
		incomplete                           bool
	}{
		{workload: streamWorkload, pattern: `"max_deliver":2`, replacement: `"max_deliver":9`, want: "Violations: consumer-max-deliver"},
		{workload: streamWorkload, pattern: `"max_ack_pending":2`, replacement: `"max_ack_pending":9`, want: "Violations: consumer-max-ack-pending"},
		{workload: streamWorkload, pattern: `((?:filtered\.|"filter_subject":")\w+)\.k0`, replacement: `$1.k1`, want: "consumer-invented ("},
		{workload: bucketWorkload, pattern: `(MSG \S+)\.k0( \d+ \$JS\.ACK\.\w+\.\w+\.1\.\d\.\d\.\d+\.0 )`, replacement: `$1.k1$2`, want: "Violations: watch"},
		{workload: streamWorkload, pattern: `((?:filtered\.|"filter_subject":")\w+)\.k0`, replacement: `$1.k9`, want: "because no message has arrived;", incomplete: true},
		// The server refuses these requests.
		{workload: streamWorkload, pattern: `API\.CONSUMER\.DELETE`, replacement: `???.CONSUMER.DELETE`, want: "could not use one (delete a consumer", incomplete: true},
		{workload: streamWorkload, pattern: `"max_deliver":2`, replacement: `"max_deliver":?`, want: "create and delete consumers.", incomplete: true},
		{workload: bucketWorkload, pattern: `"flow_control":true`, replacement: `"flow_control":????`, want: "create and delete consumers.", incomplete: true},
		{workload: streamWorkload, pattern: `API\.STREAM\.MSG\.GET`, replacement: `???.STREAM.MSG.GET`, want: "never succeeded", incomplete: true},
		// From revision 10 on, the updates go to a subscription that does not exist.
		{workload: bucketWorkload, pattern: `(MSG \$KV\S+ )\d(\d? \$JS\.ACK\.\w+\.\w+\.1\.\d\d)`, replacement: `${1}0$2`, want: "beyond revision 9 of", incomplete: true},
	} {
		t.Run(test.replacement, func(t *testing.T) {
			f := forger{pattern: regexp.MustCompile(test.pattern), replacement: test.replacement}
			weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
				report := must(Run(t.Context(), Options{
					Servers: []string{c.URL()}, Connection: func() []nats.Option { return append(c.Options(), f.option) },
					Duration: 10 * time.Second, Out: io.Discard, Load: Load{Workloads: []string{test.workload}, Clients: 1, Keys: 2, Rate: 40},
				}))
				if !strings.Contains(report.summary(), test.want) || report.Incomplete() != test.incomplete {
					t.Error(report)
				}
				checkSavedCopy(t, report)
			})
		})
	}
}
