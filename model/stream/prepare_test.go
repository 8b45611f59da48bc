package stream

import (
	"fmt"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/stream/internal/index"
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

// TestOneSubjectIsSearchedInSlices removes a subject that has few messages, in many chunks of the index.
func TestOneSubjectIsSearchedInSlices(t *testing.T) {
	const chunks, chunkSeqs = 40, 1 << 16
	config := unlimited()
	config.AllowRollup = true
	to, rollup := []byte("s.rare"), header.Append(nil, header.Rollup, header.RollupSubject)
	purge := command.PurgeArgs{Filter: string(to), Keep: 1}.Command()
	for name, entry := range map[string][]byte{ // order-free: independent cases
		"purge":  command.Append(command.AppendHeader(nil, 1, 0), &purge),
		"rollup": command.AppendPublish(command.AppendHeader(nil, 1, 0), to, rollup, nil),
	} {
		m, _ := benchMachine(1, config)
		for chunk := range uint64(chunks) {
			for i := range uint64(256) {
				text := []string{"s.rare", "s.other", "s.other", "s.other"}[i%4]
				m.index.Add(chunk*chunkSeqs+i*256+1, []byte(text), index.Attrs{Time: 1})
			}
		}
		if !m.Estimator().Costly(command.Publish, to, rollup) {
			t.Error("the rollup does not count as costly")
		}
		searched := m.index.Searches()
		for ready := false; !ready; m.Work() {
			if n := m.index.Searches() - searched; n > chunks*2/3 {
				t.Fatalf("%s: one step searches %d chunks", name, n)
			}
			searched = m.index.Searches()
			ready = m.PrepareEntry(entry)
		}
		searched = m.index.Searches()
		m.Apply(m.Applied()+1, entry, &effect.List{})
		if n := m.index.Searches() - searched; n > 1 {
			t.Errorf("%s: the entry searches %d chunks", name, n)
		}
		if got := m.State().Msgs; got != chunks*192+1 {
			t.Errorf("%s: %d messages are left", name, got)
		}
	}
}

// Publishes that arrive while an entry waits start searches of their own, which displace others from the cache.
func TestPreparationAdvancesWhileOtherPatternsAreSearched(t *testing.T) {
	fill := command.AppendHeader(nil, 1, 0)
	for i := range 3 * SliceDefault {
		fill = command.AppendPublish(fill, fmt.Appendf(nil, "s.%d.x", i), nil, nil)
	}
	m, _ := benchMachine(1, unlimited())
	m.Apply(m.Applied()+1, fill, &effect.List{})
	expecting := func(i int) []byte {
		return header.Append(nil, header.ExpectedLastSubjectSeqSubject, fmt.Sprintf("s.*.%d", i))
	}
	to := []byte("s.0.x")
	entry := command.AppendPublish(command.AppendHeader(nil, 1, 0), to, expecting(0), nil)
	for steps := 0; !m.PrepareEntry(entry); steps++ {
		if steps == 20 {
			t.Fatal("the entry is never ready")
		}
		for i := range 100 {
			m.Estimator().ScanLength(to, expecting(1+i))
		}
		m.Work()
	}
	if m.Estimator().ScanLength(to, expecting(0)) != 0 {
		t.Error("the prepared search is not available to Apply")
	}
}
