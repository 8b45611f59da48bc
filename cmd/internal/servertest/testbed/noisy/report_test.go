//go:build unix

package noisy

import (
	"strings"
	"testing"
)

func TestTheReportNamesUndecidedStreams(t *testing.T) {
	report := &Report{Gaps: []string{"whether stream V0 is linearizable"}}
	if text := report.String(); !strings.Contains(text, "Not checked: whether stream V0") || strings.Contains(text, "WRONG") {
		t.Error(text)
	}
}
