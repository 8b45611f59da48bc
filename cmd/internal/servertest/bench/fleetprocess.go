//go:build unix

package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
)

// A fleet has a process of its own. In the benchmark's process, its goroutines would fill Go's run queue. The bystander would wait there
// much longer than for the server, and so would the goroutines that end the delay of Options.SyncDelay.

// fleetPlan is the argument of a fleet's process, in JSON.
type fleetPlan struct {
	Work    string // a key of fleetClients
	Clients int
	Backlog int // the keys or jobs that each client must get
	URLs    []string
	CAFile  string // "" without TLS
}

// fleetClients has, for each work, what client i does on its own connection.
var fleetClients = map[string]func(p fleetPlan, ctx context.Context, js jetstream.JetStream, i int) error{
	besideWatchers:  fleetPlan.watch,
	besideWorkers:   fleetPlan.consume,
	besideDownloads: fleetPlan.download,
}

// runWith runs the fleet with the command of Options.Fleet, and returns how long its clients took. The process is killed when ctx ends.
func (p fleetPlan) runWith(ctx context.Context, command []string) (time.Duration, error) {
	argument, err := json.Marshal(p)
	if err != nil {
		return 0, err
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Args = append(cmd.Args, string(argument))
	cmd.SysProcAttr = testbed.OwnProcessGroup()
	cmd.Stderr = &stderr

	report, err := cmd.Output()
	if err != nil {
		return 0, fmt.Errorf("the fleet has failed (%w): %s", err, strings.TrimSpace(stderr.String()))
	}
	return time.ParseDuration(string(report))
}

// RunFleet is the process of Options.Fleet. It starts all clients at once, and writes their time to out when all have finished. If one
// fails, it returns without waiting for the others.
func RunFleet(ctx context.Context, argument string, out io.Writer) error {
	var plan fleetPlan
	err := json.Unmarshal([]byte(argument), &plan)
	complete := fleetClients[plan.Work] != nil && plan.Clients > 0 && len(plan.URLs) > 0
	if err != nil || !complete {
		return fmt.Errorf("%q is not a plan for a fleet; `weir bench` starts this command itself", argument)
	}

	// Without a deadline, nats.go allows only five seconds for the creation of a watcher, whatever the default timeout is.
	ctx, cancel := context.WithTimeout(ctx, sampleMax)
	defer cancel()

	began := time.Now()
	results := make(chan error, plan.Clients)
	for i := range plan.Clients {
		go func() { results <- plan.runClient(ctx, i) }()
	}
	for range plan.Clients {
		if err := <-results; err != nil {
			return err
		}
	}
	_, err = fmt.Fprint(out, time.Since(began))
	return err
}

// runClient connects client i, runs it, and closes its connection.
func (p fleetPlan) runClient(ctx context.Context, i int) error {
	nc, err := dialURL(p.URLs[i%len(p.URLs)], p.CAFile, fleetPatience)
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(fleetPatience))
	if err != nil {
		return err
	}
	return fleetClients[p.Work](p, ctx, js, i)
}

func (p fleetPlan) watch(ctx context.Context, js jetstream.JetStream, _ int) error {
	kv, err := js.KeyValue(ctx, bucket)
	if err != nil {
		return err
	}
	watcher, err := kv.WatchAll(ctx)
	if err != nil {
		return err
	}
	got := 0
	for <-watcher.Updates() != nil {
		got++
	}
	if got != p.Backlog {
		return fmt.Errorf("a watcher has got %d of %d keys", got, p.Backlog)
	}
	return nil
}

func (p fleetPlan) consume(ctx context.Context, js jetstream.JetStream, i int) error {
	consumer, err := js.Consumer(ctx, streamName, strconv.Itoa(i))
	if err != nil {
		return err
	}
	return consumeAll(ctx, consumer, p.Backlog)
}

func (fleetPlan) download(ctx context.Context, js jetstream.JetStream, _ int) error {
	store, err := js.ObjectStore(ctx, bucket)
	if err != nil {
		return err
	}
	object, err := store.Get(ctx, objectName)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, object) // it checks the digest
	return errors.Join(err, object.Close())
}
