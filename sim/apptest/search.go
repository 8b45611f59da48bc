//go:build unix

package apptest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
)

const (
	// plainRuns is the number of runs without faults, from which a search learns.
	plainRuns = 3
	// A case that has failed is repeated, and is reliable if most of the repeats fail too.
	repeats, reliableRepeats = 4, 3
	// patience is how many more cases a search tries after a failure that is not reliable. Its fault has helped a race by chance, and a fault
	// that forces the race is often near.
	patience = 20
	// controlRuns is the number of further runs without faults that must pass before a failure counts that is not reliable.
	controlRuns = 20
	// progressEvery is the time between two lines of progress.
	progressEvery = 10 * time.Second
)

// finding is a run that has failed after a fault.
type finding struct {
	result
	// number counts the runs with faults, and after is the time from the start of the command.
	number int
	after  time.Duration
	// again is how many of the repeats have failed.
	again int
}

// search is the state of one search.
type search struct {
	*runner
	plan *plan
	// budget is the most runs to start.
	budget int
	// judged counts the runs whose results are known, and passed those that have survived a fault.
	judged, passed int
	// untried counts the cases that have left the plan without a result.
	untried int
	// missedOnce has the cases that have run a second time, because their fault had not met its message. missed counts those that never did.
	missedOnce map[fault]bool
	missed     int

	// findings has the most reliable first.
	findings []finding
	// gaveUp is the first run in which the test has only given up at a write. It is reported if the search finds nothing better.
	gaveUp *finding
	// unprovoked is the first run that has failed before its fault, or without one.
	unprovoked *result
}

// search learns what the test does, and then tries one case after the other.
func (r *runner) search(ctx context.Context) (code int, err error) {
	plain, err := r.runPlain(ctx, plainRuns-1)
	if err != nil {
		return NoVerdict, err
	}
	s := &search{runner: r, plan: newPlan(&r.Options, plain), budget: r.Runs, missedOnce: map[fault]bool{}}
	if len(s.plan.queue) == 0 {
		return NoVerdict, r.nothingFits()
	}

	last := plain[len(plain)-1]
	messages := s.plan.targets(last, 0)
	kinds, _ := s.plan.group(messages)
	r.say("without faults the test passes in %.1f s, with %s of %s to aim at; %s, and second faults add further cases", last.took.Seconds(),
		english.Plural(len(messages), "message", ""), english.Plural(len(kinds), "kind", ""),
		english.Plural(len(s.plan.queue), "single fault fits", "single faults fit"))
	if last.Truncated {
		r.say("the test has more than %d messages, and the later ones get no faults", len(last.Messages))
	}

	if err = s.tryCases(ctx); err == nil && s.gaveUp != nil && !s.foundBug() {
		err = s.confirm(ctx, *s.gaveUp)
	}
	if err == nil && s.foundBug() && s.findings[0].again < reliableRepeats {
		err = s.ruleOutChance(ctx)
	}
	if err != nil && !s.foundBug() {
		s.say("%s", s.tally())
		return NoVerdict, err
	}
	return s.conclude()
}

func (r *runner) nothingFits() error {
	who := "the test"
	if len(r.services) > 0 {
		who = "the services"
	}
	why := fmt.Sprintf("No fault fits the messages of %s. Faults aim at writes, reads, deliveries and acks.", who)
	switch {
	case len(r.services) > 0:
		why += " With --service, the test itself gets no faults, so it has to connect to NATS_URL and give the services work."
	case slices.Equal(r.Faults, []string{crash}):
		why += " Only a program that --service starts can crash."
	}
	return noVerdict(why)
}

// tryCases runs the cases of the plan, several at a time. It judges the results in the order of their cases, because the quickest failure is
// often not the simplest.
func (s *search) tryCases(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	progress := time.NewTicker(progressEvery)
	defer progress.Stop()

	var waiting []chan result // for the runs that have started, and are not judged yet
	defer func() { s.untried += len(waiting) }()
	ended, active := make(chan struct{}, s.Jobs), 0
	for s.All || len(s.findings) == 0 || s.findings[0].again < reliableRepeats {
		for ; active < s.Jobs && s.judged+len(waiting) < s.budget && len(s.plan.queue) > 0; active++ {
			c, outcome := s.plan.next(), make(chan result, 1)
			waiting = append(waiting, outcome)
			running.Go(func() {
				outcome <- s.run(ctx, c)
				ended <- struct{}{}
			})
		}
		var oldest chan result
		if len(waiting) > 0 {
			oldest = waiting[0]
		} else if active == 0 {
			break
		}

		select {
		case <-ended:
			active--
		case <-progress.C:
			s.say("after %s: %s done, %s to go", seconds(time.Since(s.began)), english.Plural(s.judged, "run", ""),
				english.Plural(len(waiting)+len(s.plan.queue), "case", ""))
		case res := <-oldest:
			if res.err != nil {
				return res.err
			}
			waiting = waiting[1:]
			if err := s.judge(ctx, res); err != nil {
				return err
			}
		}
	}
	return nil
}

// judge draws the conclusions from one run.
func (s *search) judge(ctx context.Context, res result) error {
	s.judged++
	found := finding{result: res, number: s.judged, after: time.Since(s.began)}
	switch first := res.faults[0]; {
	case res.failedByFault() && s.hasGivenUp(&res):
		s.spare(found)
	case res.failedByFault():
		return s.confirm(ctx, found)
	case res.failed():
		s.say("run %d has failed before its fault", s.judged)
		if s.untried++; s.unprovoked == nil {
			s.unprovoked = &res
		}
	case res.FaultsMet == len(res.faults):
		s.passed++
		s.plan.survived(res)
	case len(res.faults) == 1 && !s.missedOnce[first]:
		// The test has taken another path this time, so the case has not been tried yet.
		s.missedOnce[first] = true
		s.plan.add(roundFirst, res.faults)
	default:
		s.missed++
	}
	return nil
}

// spare keeps further faults from an operation at which the test gives up. They would only hide the failures that show a wrong result.
func (s *search) spare(f finding) {
	struck := f.struck().last()
	s.untried += s.plan.drop(func(c faults) bool {
		return c.last().Process == struck.Process && c.last().Operation == struck.Operation
	})
	s.say("run %d: the test gives up at its first error in %q, which gets no further faults", f.number, struck.Operation)
	if struck.verb() == "get" {
		s.untried++ // this read is one of the test's checks
	} else if s.gaveUp == nil {
		s.gaveUp = &f
	}
}

// confirm repeats a run that has failed, and adds it to the findings.
func (s *search) confirm(ctx context.Context, f finding) error {
	s.say("run %d has failed, and is repeated %d times", f.number, repeats)
	results, err := s.repeat(ctx, slices.Repeat([]faults{f.struck()}, repeats), func(*result) bool { return false })
	if err != nil {
		return err
	}
	for _, res := range results {
		if res.failedByFault() {
			f.again++
		} else if res.failed() && s.unprovoked == nil {
			s.unprovoked = &res
		}
	}

	s.findings = append(s.findings, f)
	slices.SortStableFunc(s.findings, func(a, b finding) int { return b.again - a.again })
	if f.again > 0 && !s.All {
		s.budget = min(s.budget, s.judged+patience)
	}
	return nil
}

// ruleOutChance looks whether the test also fails without faults. A flaky test fails in its final check, and so after any fault. In a long
// search, some of those failures repeat by chance.
func (s *search) ruleOutChance(ctx context.Context) error {
	s.say("no failure is reliable, so the test runs up to %d more times without faults", controlRuns)
	results, err := s.repeat(ctx, make([]faults, controlRuns), (*result).failed)
	if err == nil && results[len(results)-1].failed() {
		s.unprovoked = &results[len(results)-1]
	}
	return err
}

// foundBug reports whether a fault has made the test fail more often than chance explains.
func (s *search) foundBug() bool {
	return len(s.findings) > 0 && (s.findings[0].again >= reliableRepeats || s.findings[0].again > 0 && s.unprovoked == nil)
}

// conclude prints the verdict.
func (s *search) conclude() (code int, err error) {
	switch {
	case s.foundBug():
		s.showFindings("FAILED")
		return Failed, nil
	case s.unprovoked != nil:
		s.show(s.unprovoked)
		s.say("%s", s.tally())
		return NoVerdict, s.unsteady()
	case len(s.findings) > 0:
		s.showFindings("The test has failed")
		return NoVerdict, noVerdict("No failure has happened twice. The test may be flaky, or the fault may only have helped a rare race.")
	case s.passed == 0:
		s.say("%s", s.tally())
		return NoVerdict, noVerdict("No fault was tried to the end. The test must do the same in each run, and its own checks must not be all that it does.")
	}
	s.say("\nPASSED: %s", s.tally())
	if len(s.plan.queue) > 0 {
		s.say("To try more cases, raise --runs.")
	}
	return Passed, nil
}

func (s *search) showFindings(verdict string) {
	headline := func(f *finding) string {
		return fmt.Sprintf("in run %d after %s, and in %d of %d repeats:\n  %v", f.number, seconds(f.after), f.again, repeats, f.struck())
	}
	best := &s.findings[0]
	s.say("\n%s %s", verdict, headline(best))
	s.show(&best.result)
	for i := range s.findings[1:] {
		s.say("It has also failed %s\n", headline(&s.findings[1+i]))
	}
	s.saveFaults(best.struck())
	s.saveTimeline(&best.result)
	s.say("%s", s.tally())
}

// tally says how far the search has come.
func (s *search) tally() string {
	text := fmt.Sprintf("%s with faults in %s; %s left untried", english.Plural(s.judged, "run", ""), seconds(time.Since(s.began)),
		english.Plural(len(s.plan.queue)+s.untried+s.missed, "case is", "cases are"))
	if s.missed > 0 {
		text += fmt.Sprintf(", of which %d never met the message that they aim at", s.missed)
	}
	return text + "."
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.0f s", d.Seconds()) }
