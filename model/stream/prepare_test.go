package stream

import (
	"fmt"
	"testing"

	"weir/model/command"
	"weir/model/effect"
)

// TestPreparationDoesNotChangeTheOutcome applies the same entries to replicas that prepare them not at all, in part and in full.
func TestPreparationDoesNotChangeTheOutcome(t *testing.T) {
	fill := command.AppendHeader(nil, 1, 0)
	for i := range 3 * SliceDefault {
		fill = command.AppendPublish(fill, fmt.Appendf(nil, "s.%d.%d", i, i%8), nil, nil)
	}
	var want string
	for _, stepsMax := range []int{0, 1, 100} {
		m, _ := benchMachine(1, unlimited())
		m.Apply(m.Applied()+1, fill, &effect.List{})
		got := ""
		for _, c := range []command.Command{putConsumer("c", "*.*.1"), command.PurgeArgs{Filter: "s.*.1", Keep: 2}.Command()} {
			entry := command.AppendPublish(command.Append(command.AppendHeader(nil, 1, 0), &c), []byte("s.0.1"), nil, nil)
			steps := 0
			for steps < stepsMax && !m.PrepareEntry(entry) {
				m.Work()
				steps++
			}
			if stepsMax == 100 && (steps < 2 || steps == stepsMax) {
				t.Errorf("%v was prepared in %d steps", c.Kind, steps)
			}
			m.Apply(m.Applied()+1, entry, &effect.List{})
			got += fmt.Sprintln(m.Digest(), m.ConsumerByName("c").NumPending())
		}
		if m.consumers.Views.Indexed("s.*.1") != nil {
			t.Error("the view of the purge was not released")
		}
		if stepsMax == 0 {
			want = got
		} else if got != want {
			t.Errorf("after up to %d steps: %q, want %q", stepsMax, got, want)
		}
	}
}
