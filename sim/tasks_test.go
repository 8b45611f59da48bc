package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/sim/internal/scenario"
	"weir/sim/internal/scenarios/clocksteps"
	"weir/sim/plan"
	"weir/spec/assert"
)

// runScript runs a script on one healthy server. It borrows a row of the table, so its test must not be parallel.
func runScript(options Options, script func(*scenario.Env)) *Result {
	row := &clocksteps.Row
	start := row.Start
	defer func() { row.Start = start }()

	row.Start = func(e *scenario.Env) scenario.Running { return e.Run(func() { script(e) }) }
	return Run(plan.Generate(1, plan.Options{Nodes: 1, Swarm: true, Scenario: row.Name}), options)
}

func brokenScript(e *scenario.Env) {
	e.Sleep(time.Millisecond)
	assert.True(false, "the script works")
}

func TestNoTaskOutlivesItsRun(t *testing.T) {
	for class, script := range map[string]func(*scenario.Env){"": func(*scenario.Env) {}, "assertion": brokenScript} {
		ended := false
		result := runScript(Options{}, func(e *scenario.Env) {
			e.Go(func() {
				defer func() { ended = true }()
				e.GiveUp()
			})
			script(e)
		})
		if result.Class() != class || !ended {
			t.Errorf("the run has the findings %v, want the class %q; its task has ended: %v", result.Findings, class, ended)
		}
	}
}

func TestACrashShowsTheStackOfTheScript(t *testing.T) {
	defer func() {
		if text := fmt.Sprint(recover()); !strings.Contains(text, "the script works") || !strings.Contains(text, "sim.brokenScript") {
			t.Errorf("the panic is %s", text)
		}
	}()
	runScript(Options{Crash: true}, brokenScript)
}

func TestASignalResumesItsTasksOnce(t *testing.T) {
	var waited []time.Duration
	result := runScript(Options{}, func(e *scenario.Env) {
		signal, began := scenario.NewSignal(e), e.World.Now()
		wait := func() {
			signal.Wait()
			waited = append(waited, time.Duration(e.World.Now()-began))
		}
		e.At(began+second, signal.Fire)
		e.At(began+2*second, signal.Fire)

		e.All(wait, wait)
		e.Sleep(2 * time.Second)
		wait()
	})
	if got := fmt.Sprint(waited); got != "[1s 1s 3s]" || result.Class() != "" {
		t.Errorf("the tasks went on after %s, want [1s 1s 3s]; the findings are %v", got, result.Findings)
	}
}
