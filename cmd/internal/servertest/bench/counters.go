//go:build unix

package bench

import (
	"fmt"
	"strconv"
	"strings"
)

// counters come from the metrics of Weir.
type counters struct {
	logSyncs    float64                     // of all servers of a trial
	lockSeconds [ReplicasOfClusters]float64 // of each
}

// lockSince returns the seconds that the engines have run since earlier counters: all together, and the busiest one.
func (c *counters) lockSince(before *counters) (sum, busiest float64) {
	for i := range c.lockSeconds {
		seconds := c.lockSeconds[i] - before.lockSeconds[i]
		sum += seconds
		busiest = max(busiest, seconds)
	}
	return sum, busiest
}

// counters returns zeros for a server without Weir's metrics. Answering costs a server time and memory, and any column may hold a
// Weir, so the servers of all columns are asked.
func (t *trial) counters() (sum counters, err error) {
	if t.server.mosquitto { // it has no monitoring port
		return sum, nil
	}

	for i, n := range t.nodes {
		text, err := n.Read(t.ctx, "/metrics?jsz=accounts")
		// nats-server has no such page, and only the counters of the first column are reported.
		if err != nil && t.server == t.servers[weirColumn] {
			return sum, fmt.Errorf("read the metrics of %s: %w", n.Name, err)
		}
		sum.logSyncs += seriesValue(string(text), "weir_log_sync_seconds_count{")
		sum.lockSeconds[i] = seriesValue(string(text), `weir_busy_seconds_total{part="engine"`)
	}
	return sum, nil
}

// seriesValue returns the value of the first series that begins with a prefix, or 0: an older release may lack it.
func seriesValue(metrics, prefix string) float64 {
	_, rest, _ := strings.Cut(metrics, "\n"+prefix)
	line, _, _ := strings.Cut(rest, "\n")
	value, _ := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
	return value
}
