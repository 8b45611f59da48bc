package check

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"weir/cmd/internal/servertest/check/faults"
)

// Faults say what is broken during a check. The kinds take turns, one fault at a time.
type Faults struct {
	faults.Options
	// Every is the time from the end of a fault to the next one, Hold how long each lasts.
	Every, Hold time.Duration
	// Streams are the streams whose leaders are hit. Run adds its own. Without any, servers are chosen at random.
	Streams []string
}

// leaderMax bounds the wait for an answer that the check can do without.
const leaderMax = 2 * time.Second

// prepareFaults returns the chosen faults, in the order of their turns.
func (s *session) prepareFaults() ([]faults.Fault, error) {
	var servers []faults.Server
	for _, server := range s.servers {
		servers = append(servers, server.Server)
	}
	return faults.Prepare(s.options.Faults.Options, servers)
}

// injectFaults injects faults until ctx ends, and heals the last one.
func (s *session) injectFaults(ctx context.Context, faults []faults.Fault) error {
	options := &s.options.Faults
	for round := 0; len(faults) > 0 && sleep(ctx, options.Every); round++ {
		fault, victim := faults[round%len(faults)], s.victim(ctx)
		if ctx.Err() != nil {
			break
		}
		s.say("%s %s for %v", fault.Name, victim.Name, options.Hold)
		began := time.Now()
		heal, err := fault.Begin(victim)
		if err != nil {
			return fmt.Errorf("%s %s: %w", fault.Name, victim.Name, err)
		}
		if fault.Caveat != "" && round < len(faults) {
			s.note("%s", fault.Caveat)
		}
		sleep(ctx, options.Hold)
		if err := heal(); err != nil {
			return fmt.Errorf("%s may still be broken: undo %s: %w", victim.Name, fault.Name, err)
		}
		s.report.Faults = append(s.report.Faults, Injected{Name: fault.Name, Label: fault.Label, Server: victim.Name, Began: began, Ended: time.Now()})
	}
	<-ctx.Done()

	for _, missed := range faults[min(len(s.report.Faults), len(faults)):] {
		if missed.Flag != "" {
			s.report.LeaveOpen("the fault %s, because the check ended before its turn; raise --duration, or lower --every and --hold", missed.Flag)
		}
	}
	return nil
}

// victim returns the leader of one of the streams, or any server if no leader is known.
func (s *session) victim(ctx context.Context) faults.Server {
	if names := s.options.Faults.Streams; len(names) > 0 {
		ctx, cancel := context.WithTimeout(ctx, leaderMax)
		defer cancel()
		if stream, err := s.admin.Stream(ctx, names[rand.IntN(len(names))]); err == nil && stream.CachedInfo().Cluster != nil {
			if i := slices.IndexFunc(s.servers, func(o server) bool { return o.Name == stream.CachedInfo().Cluster.Leader }); i >= 0 {
				return s.servers[i].Server
			}
		}
	}
	return s.servers[rand.IntN(len(s.servers))].Server
}
