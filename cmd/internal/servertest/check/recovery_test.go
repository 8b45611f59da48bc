package check

import (
	"strings"
	"testing"
	"time"

	"weir/sim/weirtest"
)

// checkBriefly runs a check of two virtual seconds, and returns its report, its progress lines and the time that it took.
func checkBriefly(t *testing.T, c *weirtest.Cluster, allReplicas bool) (*Report, string, time.Duration) {
	t.Helper()
	var progress strings.Builder
	began := time.Now()
	report, err := Run(t.Context(), Options{
		Servers: strings.Split(c.URL(), ","), Connection: c.Options, Duration: 2 * time.Second, Out: &progress,
		Load: Load{Workloads: Workloads, Clients: 3, Keys: 2, Rate: 50}, AllReplicas: allReplicas,
	})
	if err != nil {
		t.Fatal(err)
	}
	return report, progress.String(), time.Since(began)
}

func TestServerThatWasDownBeforeIsAwaitedOnlyOnRequest(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		c.PowerOff(2)
		time.Sleep(20 * time.Second)

		report, progress, took := checkBriefly(t, c, false)
		named := strings.Contains(progress, "is down") && strings.Contains(report.String(), "was down when the check began")
		if report.Incomplete() || len(report.Violations) > 0 || !named || took >= recoveryMax {
			t.Errorf("after %v:\n%s%s", took, progress, report)
		}

		if report, progress, _ := checkBriefly(t, c, true); !report.Incomplete() {
			t.Errorf("with all replicas demanded:\n%s%s", progress, report)
		}
	}, weirtest.Servers(3))
}

func TestServerThatDiesDuringTheCheckIsAwaitedOnce(t *testing.T) {
	weirtest.Simulate(t, 1, func(t *testing.T, c *weirtest.Cluster) {
		time.AfterFunc(1500*time.Millisecond, func() { c.PowerOff(2) })

		report, progress, took := checkBriefly(t, c, false)
		named := strings.Contains(progress, "waiting up to 60 seconds to read") && strings.Contains(report.String(), "has a replica, is down")
		if !report.Incomplete() || !named || took < recoveryMax || took >= 2*recoveryMax {
			t.Errorf("after %v:\n%s%s", took, progress, report)
		}
	}, weirtest.Servers(3))
}
