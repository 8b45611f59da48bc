package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"weir/cmd/internal/overlay"
	"weir/spec/mutant"
)

// mutatedBuild gets the rewritten files, the program and the test binaries.
const mutatedBuild overlay.Overlay = "bin/_mutants"

// program is a build of the command in the directory trial, with mutants.
type program struct {
	path, fingerprint string
	mutants           int
	journal           *journal
}

// trialCommand is the main package of that program.
const trialCommand = "./cmd/internal/mutants/trial"

// rewriteAll returns by name the text of each file that a build with the mutants replaces or adds.
func rewriteAll(checkout fs.FS, mutants []site) (map[string]string, error) {
	texts := map[string]string{}
	for _, m := range mutants {
		if texts[m.file] != "" {
			continue
		}
		source, err := fs.ReadFile(checkout, m.file)
		if err != nil {
			return nil, err
		}
		if texts[m.file], err = rewrite(m.file, string(source), mutants); err != nil {
			return nil, err
		}
	}
	for _, s := range suitesFor(mutants) {
		name, text := s.switchFile()
		texts[name] = text
	}
	return texts, nil
}

// build compiles the checkout in the working directory with the mutants. It changes no source file.
func build(mutants []site, j *journal) (program, error) {
	texts, err := rewriteAll(os.DirFS("."), mutants)
	if err != nil {
		return program{}, err
	}
	if err := mutatedBuild.Write(texts); err != nil {
		return program{}, err
	}
	p := program{path: filepath.Join(string(mutatedBuild), "trial"), mutants: len(mutants), journal: j}
	err = mutatedBuild.Build(trialCommand, p.path)
	if err == nil {
		p.fingerprint, err = fingerprint(p.path)
	}
	return p, err
}

// verdict is what a process has reported, with the processor time that it took.
type verdict struct {
	mutant.Outcome
	Cost time.Duration
}

// run carries out a trial in a process of its own. An error means that the trial says nothing about its mutants.
func (p program) run(t trial) (result, error) {
	args := []string{fmt.Sprint("-mutants=", p.mutants), fmt.Sprint("-nodes=", t.nodes), fmt.Sprint("-seed=", t.seed), "-limit=" + t.limit.String()}
	for _, id := range t.on {
		args = append(args, strconv.Itoa(id))
	}
	v, err := remembered(p.journal, fmt.Sprint(p.fingerprint, args), func() (verdict, error) { return p.execute(args) })
	return result{trial: t, Outcome: v.Outcome, cost: v.Cost}, err
}

func (p program) execute(args []string) (verdict, error) {
	process := exec.Command(p.path, args...)
	process.Env = append(os.Environ(), "GOMAXPROCS=1")
	output, err := process.Output()

	var v verdict
	var exit *exec.ExitError
	switch {
	case err == nil:
		err = json.Unmarshal(output, &v.Outcome)
	case errors.As(err, &exit) && bytes.Contains(exit.Stderr, []byte("fatal error: ")):
		// The simulator turns a panic into a finding, but cannot recover from errors such as a stack overflow.
		v.Outcome, err = mutant.Outcome{Class: "fatal-error", Detail: string(exit.Stderr)}, nil
	}
	if err != nil {
		return verdict{}, fmt.Errorf("%s: %w", process, err)
	}
	v.Cost = processorTime(process)
	return v, nil
}

// processorTime returns what a process that has ended has used.
func processorTime(process *exec.Cmd) time.Duration {
	return (process.ProcessState.UserTime() + process.ProcessState.SystemTime()).Round(time.Millisecond)
}
