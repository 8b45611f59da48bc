package repair

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestTransitions prints the events that lead from each state to others.
func TestTransitions(t *testing.T) {
	datadriven.RunTest(t, "testdata/health/transitions", func(t *testing.T, d *datadriven.TestData) string {
		var out strings.Builder
		for from := Healthy; from < states; from++ {
			fmt.Fprintf(&out, "%v\n", from)
			for event := readFailed; event < events; event++ {
				if h := (Health{state: from}); h.note(event, errors.New("why")) {
					fmt.Fprintf(&out, "  %v: %v\n", event, h.state)
				}
			}
		}
		return out.String()
	})
}

func TestHealthHasACauseWhileSomethingIsWrong(t *testing.T) {
	for from := Healthy; from < states; from++ {
		for event := readFailed; event < events; event++ {
			h := Health{state: from, cause: errors.New("old")}
			if from == Healthy {
				h.cause = nil
			}
			h.note(event, errors.New("new"))
			if (h.Cause() == nil) != (h.State() == Healthy) {
				t.Errorf("%v, %v: %v because of %v", from, event, h.State(), h.Cause())
			}
			if from == Stopped && h.Cause().Error() != "old" {
				t.Errorf("%v: why the replica was stopped is forgotten", event)
			}
		}
	}
}

func TestEveryStateAndEventHasAName(t *testing.T) {
	for s := Healthy; s < states; s++ {
		if s.String() == "" {
			t.Errorf("state %d has no name", s)
		}
	}
	for e := readFailed; e < events; e++ {
		if e.String() == "" {
			t.Errorf("event %d has no name", e)
		}
	}
}
