// Package campaign runs the simulator for hours, guided by coverage, and keeps its progress in a directory:
//
//	report.html   what has been run, reached and found
//	state.json    all that is needed to resume
//	failures/     failing plans, as found and shrunk
//	coverage/     code coverage, in the format of "go tool covdata"
//
// Plans run in worker processes. That attributes coverage counters to single plans, and turns a hang or a fatal error into a finding.
package campaign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"weir/sim/fuzz"
	"weir/sim/plan"
	"weir/sim/shrink"
)

// Options configure a campaign.
type Options struct {
	// Dir is the directory of the campaign. If it holds one, that is resumed.
	Dir string
	// Plans configures the generator, and From is the first seed of a new campaign.
	Plans plan.Options
	From  uint64
	// Past are plans that once failed. A new campaign mutates them first.
	Past []*plan.Plan
	// Runs is how many more plans to run; 0 is until the context ends.
	Runs uint64
	// Worker is the command of a process that calls Serve. If it was built with -cover, new code guides the search too.
	Worker []string
	// Procs is the number of workers.
	Procs int
	// ShrinkRuns bounds the runs spent on shrinking one failure.
	ShrinkRuns int
	// Out receives progress lines.
	Out io.Writer
}

const (
	// saveEvery is how often the state and the report are written, and so how much work a killed campaign loses.
	saveEvery = 30 * time.Second
	// examplesMax bounds the failures of one class that are shrunk and kept. The rest are only counted.
	examplesMax = 5
)

type campaign struct {
	options Options

	mu       sync.Mutex
	state    *state
	coverage *codeCoverage
	started  uint64 // runs, since Run was called
	savedAt  time.Time
}

// Run runs or resumes a campaign, and returns how many of its plans have passed and failed since it was created.
func Run(ctx context.Context, o Options) (passed, failed int, err error) {
	c := &campaign{options: o, savedAt: time.Now()}
	if c.state, err = load(&o); err != nil {
		return 0, 0, err
	}
	c.coverage = &codeCoverage{dir: filepath.Join(o.Dir, coverageDir)}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	errs := make([]error, max(o.Procs, 1))
	var workers sync.WaitGroup
	for i := range errs {
		workers.Go(func() {
			if errs[i] = c.work(ctx); errs[i] != nil {
				stop()
			}
		})
	}
	workers.Wait()
	total := c.state.Total()
	return total.Runs - total.Failed, total.Failed, errors.Join(cmp.Or(errs...), c.save())
}

// work runs plans on one worker until the campaign ends. A plan that has begun is finished, so that no seed is skipped.
func (c *campaign) work(ctx context.Context) error {
	w := &worker{command: c.options.Worker, coverageDir: c.coverage.dir}
	defer w.stop()
	for ctx.Err() == nil {
		p, origin := c.next()
		if p == nil {
			break
		}
		out, err := w.run(p)
		if err != nil {
			return err
		}
		name, err := c.account(p, origin, out)
		if err == nil && name != "" {
			err = c.keep(ctx, w, p, failure{Name: name, Origin: origin, Class: out.Class, Detail: out.Detail})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// next returns the next plan, or nil when enough have been run.
func (c *campaign) next() (*plan.Plan, fuzz.Origin) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.started++; c.options.Runs > 0 && c.started > c.options.Runs {
		return nil, ""
	}
	return c.state.Corpus.Next(c.options.Plans)
}

// account adds a run to the state. For a failure that is to be kept it returns a name.
func (c *campaign) account(p *plan.Plan, origin fuzz.Origin, out *outcome) (name string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	newBlocks, err := c.coverage.add(out.Counters)
	if err != nil {
		return "", err
	}
	s := c.state
	s.Virtual += out.Virtual.Seconds()
	s.Busy += out.Took
	for kind, n := range out.Faults {
		s.Faults[kind] += n
	}
	t := s.Origins[origin]
	t.Runs++
	if out.Class != "" {
		t.Failed++
		if s.Classes[out.Class]++; s.Classes[out.Class] <= examplesMax {
			name = fmt.Sprintf("%s-%d-%d", out.Class, p.Seed, s.Classes[out.Class])
		}
	} else if s.Corpus.AddRun(p, out.States, newBlocks) {
		t.Novel++
	}
	s.Origins[origin] = t
	s.addSample()
	if time.Since(c.savedAt) >= saveEvery {
		err = c.save()
	}
	return name, err
}

// keep shrinks a failing plan, writes both forms to files, and schedules its mutants.
func (c *campaign) keep(ctx context.Context, w *worker, p *plan.Plan, f failure) error {
	base := filepath.Join(c.options.Dir, failuresDir, f.Name)
	err := os.WriteFile(base+"-full.json", p.Encode(), 0o644)
	budget := c.options.ShrinkRuns
	if f.Class == workerDied {
		budget = 0 // Each attempt might take runMax.
	}
	small, _ := shrink.Shrink(p, f.Class, budget, func(candidate *plan.Plan) string {
		out := &outcome{}
		if err == nil && ctx.Err() == nil {
			out, err = w.run(candidate)
		}
		if out.Class == f.Class {
			f.Detail = out.Detail
		}
		return out.Class
	})
	if err := errors.Join(err, os.WriteFile(base+".json", small.Encode(), 0o644)); err != nil {
		return err
	}
	f.Faults, f.Ops = shrink.Size(small)
	f.Replay = "weir sim --replay " + base + ".json"
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintf(c.options.Out, "%s: %s; replay: %s\n", f.Class, f.Detail, f.Replay)
	c.state.Failures = append(c.state.Failures, f)
	c.state.Corpus.AddFailure(p)
	return c.save()
}
