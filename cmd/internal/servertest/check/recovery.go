package check

import (
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
)

const (
	// recoveryMax is how long the servers may take to serve again after the load.
	recoveryMax = time.Minute
	// lastTryMax replaces recoveryMax once that has passed in vain. It is long enough for an abandoned job to be delivered again.
	lastTryMax = 2*ackWait + time.Second
)

// repeatWithAllServers is what to change if the servers have not done something in time.
const repeatWithAllServers = "make sure that all servers are running and that the account may use the whole API, and repeat the check"

// noteDownServers records which servers of a stream are offline before the check begins. No fault of the check has stopped them, so there is
// no reason to expect them back.
func (s *session) noteDownServers(info *jetstream.StreamInfo) {
	if info.Cluster == nil || s.options.AllReplicas {
		return
	}
	for _, p := range info.Cluster.Replicas {
		reached := slices.ContainsFunc(s.servers, func(o server) bool { return o.Name == p.Name })
		if p.Offline && !reached && !slices.Contains(s.down, p.Name) {
			s.down = append(s.down, p.Name)
			s.say("server %s is down; the check goes on without it, and will not wait for it", p.Name)
			s.note("Server %s was down when the check began, so only the other servers were checked.", p.Name)
		}
	}
}

// await repeats an attempt until it succeeds or the time is over. After the first failure, it says what it waits for. goal continues the
// words "waiting to".
func (s *session) await(goal string, attempt func(context.Context) error) error {
	limit := recoveryMax
	if s.waitedInVain {
		limit = lastTryMax
	}
	end := time.Now().Add(limit)

	err := attempt(context.Background())
	if err != nil && !s.waitedInVain {
		s.say("waiting up to %.0f seconds to %s: %v", limit.Seconds(), goal, err)
	}
	for err != nil && time.Now().Before(end) {
		time.Sleep(retryPause)
		err = attempt(context.Background())
	}

	s.waitedInVain = s.waitedInVain || err != nil
	return err
}

// readBack returns the messages of a stream from a sequence on. If the stream cannot be read, it marks the report as incomplete and
// returns nil.
func (s *session) readBack(name string, from uint64) (final *record.Final) {
	s.say("reading stream %s back", name)

	reader := record.Client{Log: s.log, JS: s.admin}
	err := s.await("read stream "+name+" back", func(ctx context.Context) (err error) {
		final, err = reader.ReadBack(ctx, name, from, s.down...)
		return err
	})
	if err != nil {
		s.report.LeaveOpen("whether stream %s has lost messages, because it cannot be read back (%v); %s", name, err, repeatWithAllServers)
	}
	return final
}
