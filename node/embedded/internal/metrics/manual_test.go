package metrics

import (
	"strings"
	"testing"

	"weir/spec/manual"
)

func TestManualHasTheLabelsOfEachMetric(t *testing.T) {
	labels := map[string]string{}
	for _, m := range ownMetrics {
		if m.help == "" {
			t.Errorf("%s has no help, to which the manual refers its readers", m.name)
		}
		// The page says once that each metric has the first label.
		if m.labels[0] != "server_id" {
			t.Errorf("the first label of %s is %s, want server_id", m.name, m.labels[0])
		}

		labels[m.name] = ""
		if others := m.labels[1:]; len(others) > 0 {
			labels[m.name] = "`" + strings.Join(others, "`, `") + "`"
		}
	}

	const page = "../../../../docs/metrics.md"
	manual.Column(t, page, "other labels", labels)
}
