//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/linearizability/history"
)

// appsLoad is all applications on one cluster.
type appsLoad struct {
	*run
	leafURL   string
	instances []*instance
	result    *column

	// Senders stop first, so that receivers can get the rest.
	sending            context.Context
	senders, receivers sync.WaitGroup
	received           sync.Map // has receipts as keys
	// newestJob is the highest sequence that a busy worker has reached.
	newestJob atomic.Uint64
	// imminent is set during the warning before each outage.
	imminent atomic.Bool
}

// receipt says that a subscriber has got the message of a publish.
type receipt struct {
	subscriber string
	publish    uint64
}

// instance is one copy of an application, with a connection of its own.
type instance struct {
	*record.Client
	meter
	load *appsLoad
	app  string
	// id is unique, and valid as a name of any kind.
	id string
	// home is the number of the server to which it connects first.
	home int
	// maxAckPending is the option of its consumer, or 0 for the default.
	maxAckPending int
	// otherServer holds the name of its server if the application does not work through Client.
	otherServer atomic.Value
	// settle, if not nil, waits for those effects of an outage that may come after the next success.
	settle func(context.Context) error
	// verify, if not nil, checks at the end what the log does not record.
	verify func() error

	// round is the one for which the meter counts, from 1, and survives says that the instance's server did not fail in that round.
	round    int
	survives bool
	oldPulls bool // as in observation
}

// recoveryPatience is how long a round waits for the instances. Fetch needs 10 s to notice that its own server has failed.
const recoveryPatience = 15 * time.Second

// warningTime precedes each outage. It lets every instance finish its pause and see appsLoad.imminent.
const warningTime = objectPause + appPause

// underApps causes an outage in each round, while the applications of a column are at work on each server, and fills in that column. The
// column gets no observations if the applications could not begin.
func (r *run) underApps(ctx context.Context, leafURL, outage string, result *column) (err error) {
	ctx, stopAll := context.WithCancel(ctx)
	sending, stopSending := context.WithCancel(ctx)
	l := &appsLoad{run: r, leafURL: leafURL, result: result, sending: sending}
	defer func() {
		stopSending()
		stopAll()
		l.senders.Wait()
		l.receivers.Wait()
	}()

	if err := l.start(ctx); err != nil {
		return err
	}

	err = l.runRounds(ctx, outage)
	for _, in := range l.instances {
		in.endRound()
	}
	if err != nil {
		return err
	}

	// From here on subscribers wait for lack of messages, which is no stall.
	stopSending()
	l.senders.Wait()
	_ = retry(ctx, l.checkReceived) // The judge says which messages are missing.
	for _, in := range l.instances {
		if in.verify == nil {
			continue
		}
		if err := in.verify(); err != nil {
			l.violated(err)
		}
	}
	return nil
}

// start starts all instances, and waits until each works.
func (l *appsLoad) start(ctx context.Context) error {
	if err := l.startJobs(ctx); err != nil {
		return fmt.Errorf("fill the stream %s: %w", jobStream, err)
	}

	l.subscribers = map[string][]string{}
	for _, a := range l.result.apps {
		for home := range clusterSize {
			client, err := l.connectAt(ctx, home)
			if err != nil {
				return err
			}

			id := fmt.Sprint(strings.NewReplacer(" ", "-", ".", "-").Replace(a.name), home+1)
			in := &instance{Client: client, load: l, app: a.name, id: id, home: home}
			l.instances = append(l.instances, in)
			if err := retry(ctx, func(context.Context) error { return a.start(in, ctx) }); err != nil {
				return fmt.Errorf("start %s: %w", in.id, err)
			}
		}
	}
	return errors.Join(l.awaitRecovery(ctx, readyMax)...)
}

// urlsAt returns the servers that a client knows: the one of a number, and the next. Clients that knew all servers would gather on one of
// them after a few outages, and then no instance of an application would survive the outage of that server.
func (l *appsLoad) urlsAt(server int) string {
	return l.cluster.URL(server) + "," + l.cluster.URL((server+1)%clusterSize)
}

// connectAt returns a client that begins with the server of a number, and is closed when ctx ends.
func (l *appsLoad) connectAt(ctx context.Context, server int) (*record.Client, error) {
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}) // The default would print into the table.
	client, err := l.log.Connect(l.urlsAt(server), nats.DontRandomize(), nats.IgnoreDiscoveredServers(), quiet)
	context.AfterFunc(ctx, client.Close)
	return client, err
}

// runRounds causes the outages, and waits until the instances have recovered from the last one.
func (l *appsLoad) runRounds(ctx context.Context, outage string) error {
	for round := 1; round <= l.result.rounds; round++ {
		if err := l.runRound(ctx, outage, round); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
	}

	for _, err := range l.awaitRecovery(ctx, readyMax) {
		if err != nil {
			l.violated(err)
		}
	}
	return nil
}

func (l *appsLoad) runRound(ctx context.Context, outage string, round int) (err error) {
	var leader *testbed.Server
	if outage != stepDownOutage {
		if leader, err = l.gatherLeaders(ctx); err != nil {
			return err
		}
	}

	patience := recoveryPatience
	if round == 1 {
		patience = readyMax
	}
	for i, err := range l.awaitRecovery(ctx, patience) {
		in := l.instances[i]
		// What an instance notices before it has recovered is still the effect of its last round, in which its own server may have failed.
		if err != nil {
			l.result.unrecovered = append(l.result.unrecovered, in.id)
			continue
		}
		in.endRound()
		// A leader that is killed takes the pull requests of its clients with it. Only one that shuts down passes them to its successor.
		lostServer := in.round > 0 && !in.survives
		in.oldPulls = lostServer && outage == restartOutage
		in.round = round
		in.survives = leader == nil || in.server() != leader.Name
	}

	took, err := l.warnAndInflict(ctx, outage, leader, round)
	if took != (failover{}) {
		l.result.failovers = append(l.result.failovers, took)
	}
	testbed.Sleep(ctx, calmTime)
	return err
}

// warnAndInflict is inflict, after the instances have had time to see that the outage is imminent.
func (l *appsLoad) warnAndInflict(ctx context.Context, outage string, leader *testbed.Server, round int) (failover, error) {
	l.imminent.Store(true)
	defer l.imminent.Store(false) // in case the outage cannot begin
	testbed.Sleep(ctx, warningTime)

	return l.inflict(ctx, outage, leader, round-1, func() {
		l.imminent.Store(false)
		for _, in := range l.instances {
			in.noteOutage()
		}
	})
}

// awaitRecovery waits until the instances work again, and have got their redeliveries. It returns an error or nil for each.
func (l *appsLoad) awaitRecovery(ctx context.Context, patience time.Duration) []error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	errs := make([]error, len(l.instances))
	var waiting sync.WaitGroup
	for i, in := range l.instances {
		waiting.Go(func() {
			if err := in.awaitRecovery(ctx); err != nil {
				errs[i] = fmt.Errorf("%s has not recovered within %v on healthy servers: %w", in.id, patience, err)
			}
		})
	}
	waiting.Wait()
	return errs
}

func (in *instance) awaitRecovery(ctx context.Context) error {
	for begin := time.Now(); !in.succeededAfter(begin); {
		if !testbed.Sleep(ctx, pollEvery) {
			return fmt.Errorf("it stands still; its errors: %v", in.errorsSoFar())
		}
	}
	if in.settle == nil {
		return nil
	}
	return in.settle(ctx)
}

// server returns the name of the server to which the application is connected.
func (in *instance) server() string {
	if name, ok := in.otherServer.Load().(string); ok {
		return name
	}
	return in.JS.Conn().ConnectedServerName()
}

// endRound moves the meter's figures into the column. Those from before the first round are dropped.
func (in *instance) endRound() {
	seen := observation{cell: in.take(), app: in.app, round: in.round, survives: in.survives, oldPulls: in.oldPulls}
	if in.round > 0 {
		in.load.result.observations = append(in.load.result.observations, seen)
	}
}

// checkReceived fails unless all subscribers have all acknowledged messages. The senders must have stopped.
func (l *appsLoad) checkReceived(context.Context) error {
	for _, op := range l.log.Ops() {
		if op.Kind != history.Publish || op.Outcome != history.OK {
			continue
		}
		for _, name := range l.subscribers[op.Stream] {
			if _, ok := l.received.Load(receipt{name, op.ID}); !ok {
				return fmt.Errorf("%s lacks publish #%d", name, op.ID)
			}
		}
	}
	return nil
}

// violated reports a broken promise, from any goroutine.
func (l *appsLoad) violated(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.report.Wrong = append(l.report.Wrong, err.Error())
}

// repeat takes turns in the background, with a pause before each, until the senders stop.
func (in *instance) repeat(pause time.Duration, turn func()) {
	in.load.senders.Go(func() {
		for testbed.Sleep(in.load.sending, max(pause, in.load.brake())) {
			turn()
		}
	})
}

// measure repeats an operation and counts its outcomes.
func (in *instance) measure(pause time.Duration, operation func() error) {
	in.repeat(pause, func() {
		in.begin()
		in.end(operation())
	})
}

// expectAll declares that the instance must get every acknowledged message of a stream.
func (in *instance) expectAll(stream string) {
	in.load.subscribers[stream] = append(in.load.subscribers[stream], in.id)
}

// noteReceipt notes that the instance has the message of a publish, whose delivery the caller has recorded.
func (in *instance) noteReceipt(publish uint64) {
	in.load.received.Store(receipt{in.id, publish}, true)
}
