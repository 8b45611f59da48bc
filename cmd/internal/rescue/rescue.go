// Package rescue is `weir rescue`: it continues the catalog and the streams of a cluster without servers that are lost for good.
//
// The servers do the work and guard it; see node/jetstream/internal/rescue. This package finds out what needs a rescue (assessment.go),
// tells the operator (report.go), and sends the requests in their order (rescue.go, client.go). An interrupted run can be repeated.
package rescue

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
	"golang.org/x/sync/errgroup"

	"weir/model/jsapi"
)

const (
	// attempts is how often a request is made, with attemptPause in between. Together they outlast an election, and the start of the
	// streams on a server that has waited for the catalog.
	attempts     = 6
	attemptPause = 2 * time.Second
	// parallelRescues is how many streams are rescued at a time. Most of a rescue is waiting for an election.
	parallelRescues = 64
	// progressEvery is the least time between two lines of progress.
	progressEvery = time.Second
)

// Rescue is one run of the command.
type Rescue struct {
	Cluster Cluster
	// In has the operator's answer, unless Yes takes its place.
	In  io.Reader
	Yes bool
	Out io.Writer
}

// Run rescues all that has lost its majority. It fails if the operator declines, or if anything that could be rescued was not.
func (r *Rescue) Run(ctx context.Context) error {
	agreed, err := r.assessSettled(ctx)
	if err != nil {
		return err
	}
	if !agreed.needed() {
		r.say("There is nothing to rescue.")
		r.reportOutcome(agreed)
		return nil
	}

	r.reportPlan(agreed)
	if err := r.confirm(ctx, agreed); err != nil {
		return err
	}
	if agreed.catalog {
		err = r.rescueCatalog(ctx, agreed)
	} else {
		err = r.removeServers(ctx, agreed)
	}
	if err != nil {
		return err
	}
	return r.rescueStreams(ctx, agreed)
}

func (r *Rescue) assess(ctx context.Context) (*assessment, error) {
	plan, err := r.Cluster.Plan(ctx)
	if err != nil {
		return nil, err
	}
	return assess(plan), nil
}

// assessSettled waits while an assessment is in doubt, because an election may be under way, or a failure may not have been noticed yet.
func (r *Rescue) assessSettled(ctx context.Context) (*assessment, error) {
	for attempt := 1; ; attempt++ {
		a, err := r.assess(ctx)
		if err != nil || a.doubt() == nil {
			return a, err
		}
		if attempt == attempts {
			return nil, a.doubt()
		}
		pause(ctx)
	}
}

// confirm gets the operator's consent to give up the servers of an assessment.
func (r *Rescue) confirm(ctx context.Context, a *assessment) error {
	if r.Yes {
		return nil
	}
	fmt.Fprintf(r.Out, "Give up %s for good? Type yes to go on: ", serverNames(a.giveUp))
	answer, err := bufio.NewReader(r.In).ReadString('\n')
	r.say("")
	if !strings.EqualFold(strings.TrimSpace(answer), "yes") {
		if err != nil {
			return errors.New("nothing was changed, because there was no answer; --yes rescues without asking")
		}
		return errors.New("nothing was changed")
	}

	// The operator may have taken minutes, and has agreed to lose only these servers.
	now, err := r.assessSettled(ctx)
	if err != nil {
		return err
	}
	sameID := func(x, y jsapi.MissingServer) bool { return x.ID == y.ID }
	if now.catalog != a.catalog || !slices.EqualFunc(now.giveUp, a.giveUp, sameID) {
		return errors.New("nothing was changed, because a server has come or gone meanwhile; run this again")
	}
	return nil
}

func (r *Rescue) rescueCatalog(ctx context.Context, a *assessment) error {
	r.say("Rescuing the catalog...")
	// With this quorum the servers refuse if another survivor has just failed.
	if err := r.Cluster.Rescue(ctx, jsapi.RescueRequest{QuorumNeeded: len(a.remaining())}); err != nil {
		return fmt.Errorf("the catalog was not rescued: %w; see `weir help lost-majority`", err)
	}
	r.say("The catalog continues on %s.", strings.Join(a.remaining(), ", "))
	return nil
}

// removeServers prepares the rescue of streams in a cluster whose catalog works.
func (r *Rescue) removeServers(ctx context.Context, a *assessment) error {
	for _, server := range a.giveUp {
		if server.Removed {
			continue
		}
		if err := r.Cluster.Remove(ctx, server.ID); err != nil {
			return fmt.Errorf("server %s was not removed: %w", server.Name, err)
		}
		r.say("Server %s is removed.", server.Name)
	}
	return nil
}

// rescueStreams rescues streams until none lacks a majority, and reports the outcome. It goes by the state of the cluster and not by the
// answers, because a refusal can also mean that a stream has found a leader by itself.
func (r *Rescue) rescueStreams(ctx context.Context, agreed *assessment) error {
	givenUp := map[string]bool{}
	for _, server := range agreed.giveUp {
		givenUp[server.ID] = true
	}

	refusals := map[streamKey]error{}
	for attempt := 0; ; attempt++ {
		// The rescued catalog may know streams that the first server to be asked did not.
		now, err := r.assessSettled(ctx)
		if err != nil {
			return fmt.Errorf("%w; the rescue is not complete, so run this again", err)
		}
		for _, server := range now.Missing {
			givenUp[server.ID] = givenUp[server.ID] || agreed.catalog && server.Gone
		}

		// The rescue of a stream bans its missing servers, so leave out those that depend on a server which has failed since.
		due := slices.DeleteFunc(slices.Clone(now.rescuable), func(s jsapi.ImpairedStream) bool {
			return slices.ContainsFunc(s.Missing, func(id string) bool { return !givenUp[id] })
		})
		if len(due) == 0 || attempt == attempts {
			return r.finish(now, refusals)
		}
		if refused := r.rescueEach(ctx, due, refusals); refused > 0 {
			pause(ctx)
		}
	}
}

// rescueEach asks for the rescue of each stream, notes the outcomes in refusals, and returns how many were refused.
func (r *Rescue) rescueEach(ctx context.Context, streams []jsapi.ImpairedStream, refusals map[streamKey]error) (refused int) {
	r.say("Rescuing %s...", english.Plural(len(streams), "stream", ""))
	var mutex sync.Mutex
	rescued, reported := 0, time.Now()

	var group errgroup.Group
	group.SetLimit(parallelRescues)
	for _, s := range streams {
		group.Go(func() error {
			err := r.Cluster.Rescue(ctx, jsapi.RescueRequest{QuorumNeeded: 1, Account: s.Account, Stream: s.Stream})

			mutex.Lock()
			defer mutex.Unlock()
			refusals[keyOf(s)] = err
			if err != nil {
				refused++
			} else {
				rescued++
			}
			if rescued+refused == len(streams) || time.Since(reported) >= progressEvery {
				r.say("  %d of %d rescued", rescued, len(streams))
				reported = time.Now()
			}
			return nil
		})
	}
	_ = group.Wait() // the errors are in refusals
	return refused
}

// finish reports the state after a rescue, and fails if anything still lacks a majority.
func (r *Rescue) finish(now *assessment, refusals map[streamKey]error) error {
	left := now.rescuable
	r.reportOutcome(now)
	if now.catalog {
		return errors.New("the catalog has lost its majority again; start the server that has failed, and run this again")
	}
	if len(left) == 0 {
		return nil
	}

	r.list("NOT RESCUED:", left, func(s jsapi.ImpairedStream) string {
		if err := refusals[keyOf(s)]; err != nil {
			return err.Error()
		}
		return "no majority without " + serverNames(now.missingOf(s))
	})
	return fmt.Errorf("%s could not be rescued; see `weir help lost-majority`, and run this again", english.Plural(len(left), "stream", ""))
}

// pause waits between two attempts. If ctx ends, the next request fails.
func pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(attemptPause):
	}
}
