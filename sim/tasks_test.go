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
