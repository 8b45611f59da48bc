//go:build unix

package noisy

import (
	"strings"
	"testing"
)

func TestTheReportNamesUndecidedStreams(t *testing.T) {
	report := &Report{Undecided: []string{"V0: undecided"}}
	if text := report.String(); !strings.Contains(text, "Stream V0: undecided") || strings.Contains(text, "WRONG") {
		t.Error(text)
	}
}
