//go:build unix

package bench

import (
	"fmt"
	"strconv"
	"strings"
)

// counters are sums over the servers of a trial, from the metrics of Weir.
type counters struct {
	logSyncs, lockSeconds float64
}

// counters returns zeros for other servers than Weir with its defaults.
func (t *trial) counters() (sum counters, err error) {
	if t.server != t.servers[weirColumn] {
		return sum, nil
	}

	for _, n := range t.nodes {
		text, err := n.Read(t.ctx, "/metrics?jsz=accounts")
		if err != nil {
			return sum, fmt.Errorf("read the metrics of %s: %w", n.Name, err)
		}
		sum.logSyncs += seriesValue(string(text), "weir_log_sync_seconds_count{")
		sum.lockSeconds += seriesValue(string(text), `weir_busy_seconds_total{part="engine"`)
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
