package campaign

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime/coverage"
	"syscall"
	"time"

	"weir/sim"
	"weir/sim/fuzz"
	"weir/sim/plan"
	"weir/sim/plants"
)

const (
	// runMax is the real time after which a run counts as hung.
	runMax = 10 * time.Minute
	// detailBytesMax bounds the description of a failure.
	detailBytesMax = 1000
	// workerDied is the class of a run that hung or ended its process.
	workerDied = "worker-died"
)

// outcome is a worker's answer to a plan.
type outcome struct {
	Class, Detail string // of the failure; empty if the run passed
	Virtual, Took time.Duration
	States        []uint32
	Faults        map[string]int
	Counters      []byte // coverage of this run; nil unless the worker was built with -cover
}

// Serve is the main function of a worker. It announces itself with an empty outcome, then answers each plan until its input ends.
func Serve(in io.Reader, out io.Writer) error {
	signal.Ignore(os.Interrupt, syscall.SIGTERM) // These reach the whole process group, and the campaign wants the current run finished.
	plans, outcomes := json.NewDecoder(in), json.NewEncoder(out)
	for answer := (&outcome{}); ; {
		var p plan.Plan
		if err := outcomes.Encode(answer); err != nil {
			return err
		}
		if err := plans.Decode(&p); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		answer = simulate(&p)
	}
}

func simulate(p *plan.Plan) *outcome {
	if plants.Built {
		plant, _ := plants.Find(p.Plant) // Without a name this activates nothing.
		plants.Activate(&plant)
	}
	probe, began := fuzz.NewProbe(p), time.Now()
	result := sim.Run(p, sim.Options{Watch: probe.Begin})
	out := &outcome{
		Class: result.Class(), Virtual: time.Duration(result.VirtualNanos), Took: time.Since(began), States: probe.States(), Faults: probe.Faults,
	}
	if out.Class != "" {
		out.Detail = fmt.Sprintf("%.*s", detailBytesMax, result.Findings[0].Detail)
	}
	// Both calls fail in a build without coverage.
	if counters := new(bytes.Buffer); coverage.WriteCounters(counters) == nil && coverage.ClearCounters() == nil {
		out.Counters = counters.Bytes()
	}
	return out
}

// worker is the campaign's end of a worker process, which is started when it is needed.
type worker struct {
	command     []string
	coverageDir string

	process  *exec.Cmd
	plans    io.Writer
	outcomes *json.Decoder
}

func (w *worker) start() error {
	process := exec.Command(w.command[0], w.command[1:]...)
	process.Env, process.Stderr = append(os.Environ(), "GOMAXPROCS=1", "GOCOVERDIR="+w.coverageDir), os.Stderr
	in, inErr := process.StdinPipe()
	out, outErr := process.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := process.Start(); err != nil {
		return err
	}
	w.process, w.plans, w.outcomes = process, in, json.NewDecoder(out)
	return w.outcomes.Decode(&outcome{})
}

// stop ends the process, if there is one, and says how it ended.
func (w *worker) stop() string {
	process := w.process
	if process == nil {
		return ""
	}
	w.process = nil
	_ = process.Process.Kill() // It may have ended by itself.
	return fmt.Sprint(process.Wait())
}

// run runs a plan. The outcome is never nil; an error means that no worker could be started.
func (w *worker) run(p *plan.Plan) (*outcome, error) {
	out := &outcome{}
	if w.process == nil {
		if err := w.start(); err != nil {
			return out, fmt.Errorf("start the worker %s: %w", w.command[0], err)
		}
	}
	process, began := w.process.Process, time.Now()
	defer time.AfterFunc(runMax, func() { _ = process.Kill() }).Stop()
	if _, err := w.plans.Write(p.Encode()); err != nil || w.outcomes.Decode(out) != nil {
		out = &outcome{Class: workerDied, Detail: fmt.Sprintf("no answer after %v (%s)", time.Since(began).Round(time.Second), w.stop())}
	}
	return out, nil
}
