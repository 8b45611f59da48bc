//go:build unix

package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
)

const (
	// bystanderStream is the name and the subject of the stream that the bystander publishes to.
	bystanderStream = "BYSTANDER"
	// probePause is the time between two requests of a bystander.
	probePause = 25 * time.Millisecond
)

// bystanderPlan is the argument of the bystander's process, in JSON.
type bystanderPlan struct {
	PublishURL  string
	ConnectURLs []string
	CAFile      string // "" without TLS
}

// longestWaits is the report of a bystander.
type longestWaits struct{ Publish, Connect time.Duration }

// bystanderProcess times requests while a fleet runs. Goroutines of the benchmark cannot do that, because they would wait behind the fleet
// in Go's run queue for much longer than they wait for the server.
type bystanderProcess struct {
	cmd     *exec.Cmd
	stdin   io.Closer
	reports *json.Decoder
	stderr  strings.Builder
}

// startBystander returns once the bystander has connected. The caller must call stop. The process is killed when ctx ends.
func startBystander(ctx context.Context, command []string, plan bystanderPlan) (*bystanderProcess, error) {
	argument, err := json.Marshal(plan)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Args = append(cmd.Args, string(argument))
	cmd.SysProcAttr = testbed.OwnProcessGroup()
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	b := &bystanderProcess{cmd: cmd, stdin: stdin, reports: json.NewDecoder(stdout)}
	cmd.Stderr = &b.stderr

	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the bystander: %w", err)
	}
	if b.reports.Decode(new(longestWaits)) != nil {
		_, err := b.stop() // it fails too, and adds the reason that the process gave
		return nil, err
	}
	return b, nil
}

// stop waits for the requests that are under way, and for the end of the process.
func (b *bystanderProcess) stop() (longest longestWaits, err error) {
	b.stdin.Close()
	reportErr := b.reports.Decode(&longest)
	if err := b.cmd.Wait(); err != nil {
		return longest, fmt.Errorf("the bystander has failed (%w): %s", err, strings.TrimSpace(b.stderr.String()))
	}
	if reportErr != nil {
		return longest, fmt.Errorf("read the report of the bystander: %w", reportErr)
	}
	return longest, nil
}

// RunBystander is the process of Options.Bystander. It writes an empty report to out when it has connected, times requests until in ends,
// and then reports the longest waits.
func RunBystander(ctx context.Context, argument string, in io.Reader, out io.Writer) error {
	var plan bystanderPlan
	if json.Unmarshal([]byte(argument), &plan) != nil || len(plan.ConnectURLs) == 0 {
		return fmt.Errorf("%q is not a plan for a bystander; `weir bench` starts this command itself", argument)
	}
	publisher, err := dialURL(plan.PublishURL, plan.CAFile, fleetPatience)
	if err != nil {
		return err
	}
	defer publisher.Close()
	js, err := jetstream.New(publisher, jetstream.WithDefaultTimeout(fleetPatience))
	if err != nil {
		return err
	}

	publish := probe{do: func() error {
		_, err := js.Publish(ctx, bystanderStream, payload)
		return err
	}}
	connects := 0
	connect := probe{do: func() error {
		connects++ // each server has its turn, because the fleet may keep only one of them busy
		nc, err := dialURL(plan.ConnectURLs[connects%len(plan.ConnectURLs)], plan.CAFile, fleetPatience)
		if err == nil {
			nc.Close()
		}
		return err
	}}

	reports := json.NewEncoder(out)
	if err := reports.Encode(longestWaits{}); err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	var probing sync.WaitGroup
	probing.Go(func() { publish.repeat(running) })
	probing.Go(func() { connect.repeat(running) })
	_, err = io.Copy(io.Discard, in) // the input also ends if the benchmark is killed
	stop()
	probing.Wait()

	if err := errors.Join(err, publish.err, connect.err); err != nil {
		return err
	}
	return reports.Encode(longestWaits{Publish: publish.longest, Connect: connect.longest})
}

// probe times one kind of request of a bystander.
type probe struct {
	do      func() error
	longest time.Duration
	err     error
}

// repeat makes the request at least once, and then until it fails or ctx ends.
func (p *probe) repeat(ctx context.Context) {
	for p.err == nil {
		began := time.Now()
		p.err = p.do()
		p.longest = max(p.longest, time.Since(began))

		select {
		case <-ctx.Done():
			return
		case <-time.After(probePause):
		}
	}
}
