package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"weir/spec/census"
)

const progressEvery = 10 * time.Second

// job holds the flags that choose one seed. Except for --cuts, they mean the same to the counting build and to `weir sim`.
type job []string

func (j job) String() string { return strings.Join(j, " ") }

// result is the outcome of a job, with the processor time that it took.
type result struct {
	census.Outcome
	cost time.Duration
}

// runProcess runs a job in a process of its own, because the counters are global. An error means that the seed could not be run.
func runProcess(program string, j job) (r result, err error) {
	process := exec.Command(program, append(job{"--json"}, j...)...)
	process.Env = append(os.Environ(), "GOMAXPROCS=1")
	var complaint bytes.Buffer
	process.Stderr = &complaint
	output, err := process.Output()

	var exit *exec.ExitError
	switch {
	case err == nil:
		err = json.Unmarshal(output, &r.Outcome)
	case errors.As(err, &exit) && exit.ExitCode() != 1:
		// The program refuses its flags with status 1. Any other end is one that the simulator cannot catch, such as a stack overflow.
		firstLine, _, _ := strings.Cut(complaint.String(), "\n")
		r.Failure, err = fmt.Sprintf("%v: %s", exit, firstLine), nil
	}
	if err != nil {
		return result{}, fmt.Errorf("%s: %w: %s", process, err, bytes.TrimSpace(complaint.Bytes()))
	}
	r.cost = process.ProcessState.UserTime() + process.ProcessState.SystemTime()
	return r, nil
}

// sweep runs seeds, and adds up their results.
type sweep struct {
	run     func(job) (result, error)
	workers int
	// replay is the command that repeats a job, without the job's flags.
	replay string
	// progress also gets each failure at once, and log gets a line for each seed.
	progress, log io.Writer

	// counts has by ID the number of seeds in which a condition has fired.
	counts   map[uint64]int
	passed   int
	failures []string
	cost     time.Duration
}

// runAll goes on after a seed that fails, but not after a seed that cannot be run.
func (s *sweep) runAll(jobs []job) (stopped error) {
	s.counts = map[uint64]int{}
	var mutex sync.Mutex // is held except while a seed runs
	started, reported := 0, time.Now()
	work := func() {
		mutex.Lock()
		defer mutex.Unlock()
		for started < len(jobs) && stopped == nil {
			j := jobs[started]
			started++
			mutex.Unlock()
			r, err := s.run(j)
			mutex.Lock()
			if err != nil {
				stopped = err
				return
			}

			s.add(j, r)
			if time.Since(reported) >= progressEvery {
				reported = time.Now()
				fmt.Fprintf(s.progress, "%d of %d seeds, %d failed; %d conditions have fired\n",
					s.passed+len(s.failures), len(jobs), len(s.failures), len(s.counts))
			}
		}
	}

	var workers sync.WaitGroup
	for range s.workers {
		workers.Go(work)
	}
	workers.Wait()
	return stopped
}

func (s *sweep) add(j job, r result) {
	s.cost += r.cost
	for _, id := range r.Fired {
		s.counts[id]++
	}
	fmt.Fprintf(s.log, "%s\t%016x\t%.2f\t%q\n", j, r.Hash, r.cost.Seconds(), r.Failure)
	if r.Failure == "" {
		s.passed++
		return
	}
	failure := fmt.Sprintf("a seed failed: %s; replay: %s %s", r.Failure, s.replay, j)
	s.failures = append(s.failures, failure)
	fmt.Fprintln(s.progress, failure)
}
