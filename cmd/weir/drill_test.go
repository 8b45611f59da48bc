//go:build unix

package main

import (
	"context"
	"errors"
	"flag"
	"os"
	"testing"

	"weir/cmd/internal/servertest/drill"
	"weir/spec/soak"
)

var drills = flag.Int("drills", 1, "rounds of TestDrills")

func TestDrillExitsWith2OnlyIfNothingElseIsWrong(t *testing.T) {
	gaps := []string{"whether stream S is linearizable"}
	for want, report := range map[error]*drill.Report{nil: {}, exitCode(1): {Late: []string{"a stop"}, Gaps: gaps}, exitCode(2): {Gaps: gaps}} {
		if got := printDrill(report, nil); !errors.Is(got, want) {
			t.Errorf("%+v: got %v, want %v", *report, got, want)
		}
	}
}

// TestDrills ends servers on purpose under load: by SIGTERM one after the other, by killing leaders, and one with more load
// than its disk takes. No request is refused, and nothing acknowledged is lost. How long things take is judged by the
// command, on a machine that has nothing else to do.
func TestDrills(t *testing.T) {
	soak.Only(t, soak.Elections)
	for name, run := range drill.Drills {
		t.Run(name, func(t *testing.T) {
			report, err := run(t.Context(), drill.Options{
				Binary: os.Args[0], Env: []string{asCommand + "=1"}, Rounds: *drills, Clients: 8, Out: t.Output(),
			})
			if err != nil {
				t.Fatal(err)
			}
			if t.Log(report); len(report.Wrong) > 0 {
				t.Errorf("wrong: %q", report.Wrong)
			}
		})
	}
}

// TestRolloutOnEmptyDisksWithAnOperator wipes the resolver directories too, so each server starts without the account of its streams.
func TestRolloutOnEmptyDisksWithAnOperator(t *testing.T) {
	soak.Only(t, soak.Elections)
	t.Parallel() // it mostly waits for the account
	options := drill.Options{Binary: os.Args[0], Env: []string{asCommand + "=1"}, Rounds: *drills, Clients: 1, Out: t.Output()}
	ctx, cancel := context.WithTimeout(t.Context(), 4*patience)
	defer cancel()
	report, err := drill.Wipe(ctx, drill.WipeOptions{Options: options, Megabytes: 16, Operator: true})
	if err != nil || !report.OK() {
		t.Fatal(report, err)
	}
}

func TestNineServersSurviveEachOfThreeMachines(t *testing.T) {
	soak.Only(t, soak.Elections)
	options := drill.Options{Binary: os.Args[0], Env: []string{asCommand + "=1"}, Rounds: *drills, Clients: 4, Out: t.Output()}
	report, err := drill.Machines(t.Context(), options)
	if err != nil || !report.OK() {
		t.Fatal(report, err)
	}
}

func TestPartialRoutesFoundOneCluster(t *testing.T) {
	soak.Only(t, soak.Elections)
	t.Parallel()
	for _, shape := range []string{drill.Ring, drill.Seed, drill.SharedName} {
		t.Run(shape, func(t *testing.T) {
			if err := drill.CheckSharedName(); err != nil && shape == drill.SharedName {
				t.Skip(err)
			}
			t.Parallel()
			options := drill.Options{Binary: os.Args[0], Env: []string{asCommand + "=1"}, Rounds: *drills, Out: t.Output()}
			report, err := drill.Found(t.Context(), drill.FoundOptions{Options: options, Shapes: []string{shape}})
			if err != nil || !report.OK() {
				t.Fatal(report, err)
			}
		})
	}
}
