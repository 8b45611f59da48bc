//go:build unix

package bench

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"time"
)

// The speed of a virtual machine can halve within seconds, so two measurements of a second each, with the start of a server between them,
// can differ by a fifth. The servers of a load therefore stay up, and take many short turns.

// turnsPerRound is the number of turns into which each round of a load, and its span, is divided.
const turnsPerRound = 4

// standingLoads holds the servers and clients of all columns while one load is measured.
type standingLoads struct {
	run   *run
	loads map[*contender]*runningLoad
	ends  []func() error
}

// measureLoad is measure for a work with a load.
func (r *run) measureLoad(w work) ([]Row, error) {
	s := &standingLoads{run: r, loads: map[*contender]*runningLoad{}}
	rows, err := r.measure(w, s.sample)
	for _, end := range slices.Backward(s.ends) {
		err = errors.Join(err, end())
	}
	return rows, err
}

// sample is a sampler. The first turn of a server starts it, and warms it up.
func (s *standingLoads) sample(w work, server *contender, _ int, _ time.Duration) (sample, error) {
	l := s.loads[server]
	if l == nil {
		t, end, err := s.run.begin(w, server, 0, sampleMax)
		if err != nil {
			return nil, err
		}
		l, err = w.load.start(t)
		s.loads[server] = l
		s.ends = append(s.ends, func() error {
			s.signal(t, syscall.SIGCONT)
			l.stop()
			return end(nil)
		})
		if err == nil {
			_, _, err = l.run(s.run.Span / 2)
		}
		if err != nil {
			s.signal(t, syscall.SIGSTOP)
			return nil, err
		}
	}

	s.signal(l.trial, syscall.SIGCONT)
	defer s.signal(l.trial, syscall.SIGSTOP)
	return l.measure(s.run.Span / turnsPerRound)
}

// signal pauses or resumes a single server, so that the work which it puts off falls into its own turns. The servers of a cluster keep
// running, because they would hold elections after a pause.
func (s *standingLoads) signal(t *trial, signal syscall.Signal) {
	if s.run.Peer && len(t.nodes) == 1 {
		t.nodes[0].Signal(signal)
	}
}

// measure takes one turn. The time under the lock is the last figure, because only Weir has it.
func (r *runningLoad) measure(span time.Duration) (sample, error) {
	name := r.trial.work
	var waits []time.Duration
	var operations int
	var ownCPU time.Duration
	s, err := r.trial.once(name, func() (_ int, err error) {
		before := cpuTime(os.Getpid())
		operations, waits, err = r.run(span)
		ownCPU = cpuTime(os.Getpid()) - before
		return operations, err
	})
	if err != nil {
		return nil, err
	}

	slices.Sort(waits)
	s = append(s,
		figure{work: name + "-wait", unit: "ms", value: waits[len(waits)/2].Seconds() * 1e3},
		figure{work: name + "-longest-wait", unit: "ms", value: waits[len(waits)-1].Seconds() * 1e3},
		figure{work: name + "-client-cpu", unit: "us", value: ownCPU.Seconds() * 1e6 / float64(max(operations, 1))},
	)
	if s[0].lock > 0 {
		s = append(s, figure{work: name + "-lock", unit: "us", value: s[0].lock})
	}
	return s, nil
}
