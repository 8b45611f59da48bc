package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"weir/cmd/internal/overlay"
	"weir/spec/mutant"
)

// mutatedBuild gets the rewritten files and the program.
const mutatedBuild overlay.Overlay = "bin/_mutants"

// program is a build of the command in the directory trial, with mutants.
type program struct {
	path    string
	mutants int
}

// build compiles the checkout in the working directory with the mutants. It changes no source file.
func build(mutants []site) (program, error) {
	texts := map[string]string{}
	for _, m := range mutants {
		if texts[m.file] != "" {
			continue
		}
		source, err := os.ReadFile(m.file)
		if err != nil {
			return program{}, err
		}
		if texts[m.file], err = rewrite(m.file, string(source), mutants); err != nil {
			return program{}, err
		}
	}
	if err := mutatedBuild.Write(texts); err != nil {
		return program{}, err
	}
	p := program{path: filepath.Join(string(mutatedBuild), "trial"), mutants: len(mutants)}
	return p, mutatedBuild.Build("./cmd/internal/mutants/trial", p.path)
}

// run carries out a trial in a process of its own. An error means that the trial says nothing about its mutants.
func (p program) run(t trial) (result, error) {
	args := []string{fmt.Sprint("-mutants=", p.mutants), fmt.Sprint("-nodes=", t.nodes), fmt.Sprint("-seed=", t.seed), "-limit=" + t.limit.String()}
	for _, id := range t.on {
		args = append(args, strconv.Itoa(id))
	}
	process := exec.Command(p.path, args...)
	process.Env = append(os.Environ(), "GOMAXPROCS=1")
	output, err := process.Output()

	r := result{trial: t}
	var exit *exec.ExitError
	switch {
	case err == nil:
		err = json.Unmarshal(output, &r.Outcome)
	case errors.As(err, &exit) && bytes.Contains(exit.Stderr, []byte("fatal error: ")):
		// The simulator turns a panic into a finding, but cannot recover from errors such as a stack overflow.
		r.Outcome, err = mutant.Outcome{Class: "fatal-error", Detail: string(exit.Stderr)}, nil
	}
	if err != nil {
		return result{}, fmt.Errorf("%s: %w", process, err)
	}
	r.cost = (process.ProcessState.UserTime() + process.ProcessState.SystemTime()).Round(time.Millisecond)
	return r, nil
}
