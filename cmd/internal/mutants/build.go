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

	"weir/spec/mutant"
)

// buildDirectory gets the rewritten files and the program. Go ignores a directory whose name begins with an underscore.
const buildDirectory = "bin/_mutants"

// program is a build of the command in the directory trial, with mutants.
type program struct {
	path    string
	mutants int
}

// build compiles the checkout in the working directory with the mutants. It changes no source file.
func build(mutants []site) (program, error) {
	if err := os.RemoveAll(buildDirectory); err != nil {
		return program{}, err
	}
	overlay, err := writeOverlay(mutants)
	if err != nil {
		return program{}, err
	}
	p := program{path: filepath.Join(buildDirectory, "trial"), mutants: len(mutants)}
	output, err := exec.Command("go", "build", "-overlay", overlay, "-o", p.path, "./cmd/internal/mutants/trial").CombinedOutput()
	if err != nil {
		return program{}, fmt.Errorf("go build with the files in %s: %w\n%s", buildDirectory, err, output)
	}
	return p, nil
}

// writeOverlay writes the files that have mutants, and returns the name of their list for `go build -overlay`.
func writeOverlay(mutants []site) (string, error) {
	replacements := map[string]string{}
	for _, m := range mutants {
		if replacements[m.file] != "" {
			continue
		}
		source, err := os.ReadFile(m.file)
		if err != nil {
			return "", err
		}
		text, err := rewrite(m.file, string(source), mutants)
		if err != nil {
			return "", err
		}
		name := filepath.Join(buildDirectory, m.file)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return "", err
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			return "", err
		}
		replacements[m.file] = name
	}

	list, err := json.Marshal(struct{ Replace map[string]string }{replacements})
	if err != nil {
		return "", err
	}
	name := filepath.Join(buildDirectory, "overlay.json")
	return name, os.WriteFile(name, list, 0o644)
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
