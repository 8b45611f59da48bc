//go:build unix

package apptest

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"weir/sim/internal/testcluster"
)

// replay runs the faults of a file. It repeats the faults, but not the order of threads or the random numbers of the program. So it runs
// several copies, and fails if one of them does.
func (r *runner) replay(ctx context.Context) (code int, err error) {
	names := []string{testName}
	for _, service := range r.services {
		names = append(names, service.name)
	}
	saved, err := readFaults(r.Replay, names)
	if err != nil {
		return NoVerdict, fmt.Errorf("--replay: %w", err)
	}
	if _, err := r.runPlain(ctx, 0); err != nil {
		return NoVerdict, err
	}
	for _, f := range saved {
		if r.Timeout == 0 {
			r.limit += f.duration()
		}
	}

	r.say("replaying %s: %v", r.Replay, saved)
	results, err := r.replayCase(ctx, saved, 0)
	if err != nil {
		return NoVerdict, err
	}
	return r.concludeReplay(results)
}

// replayCase runs the copies of a case, and stops at a failure.
//
// A fix often changes the headers of a write, and so its name. If a fault from the index firstChange on misses its message for that reason,
// each present form of the write takes its place. All copies must have missed it, because a random workload can lack a write by chance, and
// the faults would then pass on another write.
func (r *runner) replayCase(ctx context.Context, c faults, firstChange int) (results []result, err error) {
	// Most bugs fail in the first copy, which spares the others.
	for _, copies := range []int{1, r.Times - 1} {
		more, err := r.repeat(ctx, slices.Repeat([]faults{c}, copies), (*result).failedByFault)
		if results = append(results, more...); err != nil || results[len(results)-1].failedByFault() {
			return results, err
		}
	}

	missed := slices.MaxFunc(results, func(a, b result) int { return a.FaultsMet - b.FaultsMet }).FaultsMet
	if missed == len(c) || missed < firstChange {
		return results, nil
	}
	var messages []testcluster.Recorded
	for i := range results {
		messages = append(messages, results[i].Messages...)
	}
	for _, operation := range presentForms(c[missed], messages, missed) {
		r.say("the test no longer has %q, so the fault aims at %q", c[missed].Operation, operation)
		changed := slices.Clone(c)
		changed[missed].Operation = operation
		more, err := r.replayCase(ctx, changed, missed+1)
		if results = append(results, more...); err != nil || results[len(results)-1].failedByFault() {
			return results, err
		}
	}
	return results, nil
}

// presentForms returns the operations after some faults that differ from that of f only in their headers. It returns none if the operation of
// f occurs itself.
func presentForms(f fault, messages []testcluster.Recorded, afterFaults int) (operations []string) {
	bare, headers := testcluster.CutHeaders(f.Operation)
	if headers == "" {
		return nil
	}
	for _, m := range messages {
		if m.Process != f.Process || m.Faults < afterFaults || !m.Operation.Fits(bare) {
			continue
		}
		if m.Operation.Fits(f.Operation) {
			return nil
		}
		if name := bare + strings.TrimPrefix(m.Operation.WithHeaders(), m.Operation.String()); !slices.Contains(operations, name) {
			operations = append(operations, name)
		}
	}
	return operations
}

func (r *runner) concludeReplay(results []result) (code int, err error) {
	if last := &results[len(results)-1]; last.failedByFault() {
		r.say("\nFAILED in run %d of the replay:\n  %v", len(results), last.struck())
		r.show(last)
		r.saveTimeline(last)
		return Failed, nil
	}

	met, furthest := 0, &results[0]
	for i := range results {
		switch res := &results[i]; {
		case res.failed():
			r.show(res)
			return NoVerdict, r.unsteady()
		case res.FaultsMet == len(res.faults):
			met++
		case res.FaultsMet > furthest.FaultsMet:
			furthest = res
		}
	}
	if met == 0 {
		missed := furthest.faults[furthest.FaultsMet].words(furthest.FaultsMet > 0)
		return NoVerdict, noVerdict(fmt.Sprintf("The replay has never met the message of this fault: %s.\n"+
			"If the program no longer has that message, delete %s, and run weir test without --replay.", missed, r.Replay))
	}
	r.say("\nPASSED: %s with the faults of %s.", english.Plural(met, "run", ""), r.Replay)
	return Passed, nil
}
