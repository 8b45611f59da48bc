//go:build unix

package drill

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

//go:embed appsnatsjs.js
var natsJSWorker string

// readerPatience is how long the ordered reader waits for a message, before it counts an error and starts again where it is. After a gap,
// nats.js can stand still for 45 s, and would miss the next rounds.
const readerPatience = workerAckWait

// natsJSApplications returns the applications that run consume() of nats.js, each in a process of Node.js.
func natsJSApplications(modules string) []application {
	worker := func(stream string, perMessage time.Duration) func(*instance, context.Context) error {
		return func(in *instance, ctx context.Context) error {
			return in.startNatsJSWorker(ctx, modules, stream, perMessage)
		}
	}
	reader := func(in *instance, ctx context.Context) error { return in.startNatsJSReader(ctx, modules) }
	return []application{
		{name: "calm nats.js", start: worker(streamName, 0)},
		{name: "busy nats.js", start: worker(jobStream, jobTime)},
		{name: "ordered nats.js", start: reader},
	}
}

// The lists and watchers of nats.js share a bucket, so the lists run beside writers.
const (
	listedBucket = "LISTED"
	listedKeys   = 200
)

func listedKey(n int) string { return fmt.Sprint("key", n) }

// natsJSBucketApplications returns the applications that run keys() and watch() of nats.js, or the reason why they cannot run.
func natsJSBucketApplications(ctx context.Context, modules string) ([]application, error) {
	if err := nodeCommand(ctx, modules, `require("@nats-io/kv")`).Run(); err != nil {
		return nil, fmt.Errorf("node cannot load their package (%w); run `npm install @nats-io/kv`", err)
	}
	list := func(in *instance, ctx context.Context) error {
		return in.startNatsJSOnBucket(ctx, modules, "list", fmt.Sprint(listedKeys))
	}
	watch := func(in *instance, ctx context.Context) error {
		return in.startNatsJSOnBucket(ctx, modules, "watch", listedKey(in.home))
	}
	return []application{
		{name: "nats.js keys", start: list},
		{name: "nats.js watch", start: watch},
	}, nil
}

// startNatsJSOnBucket fills the bucket, and starts a role of appsnatsjs.js with its last argument.
func (in *instance) startNatsJSOnBucket(ctx context.Context, modules, role, argument string) error {
	bucket, err := in.JS.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: listedBucket, Replicas: clusterSize})
	if err != nil {
		return err
	}
	status, err := bucket.Status(ctx)
	if err != nil {
		return err
	}
	for n := int(status.Values()); n < listedKeys; n++ {
		if _, err := bucket.Put(ctx, listedKey(n), nil); err != nil {
			return err
		}
	}

	arguments := []string{role, listedBucket, fmt.Sprint(readerPatience.Milliseconds()), fmt.Sprint(appPause.Milliseconds()), argument}
	return in.startNatsJS(ctx, modules, arguments, func(uint64) {})
}

// checkNatsJS returns the reason why nats.js cannot run, or nil.
func checkNatsJS(ctx context.Context, modules string) error {
	if _, err := exec.LookPath("node"); err != nil {
		return errors.New("there is no node on the PATH; install Node.js 26")
	}
	if err := nodeCommand(ctx, modules, `require("@nats-io/transport-node"); require("@nats-io/jetstream")`).Run(); err != nil {
		return fmt.Errorf("node cannot load it (%w); run `npm install @nats-io/transport-node @nats-io/jetstream`, and pass --node-modules", err)
	}
	return nil
}

func nodeCommand(ctx context.Context, modules, script string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "node", append([]string{"--eval", script}, args...)...)
	// testbed.OwnProcessGroup would kill the worker when the thread that has started it ends, and a thread ends with each stopped server.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if modules != "" {
		cmd.Env = append(os.Environ(), "NODE_PATH="+modules)
	}
	return cmd
}

// natsJSEvent is a line of the worker's output: a change of server, an error, or a message.
type natsJSEvent struct {
	Server, Error        string
	Sequence, Deliveries uint64
}

func (in *instance) startNatsJSWorker(ctx context.Context, modules, stream string, perMessage time.Duration) error {
	if _, err := in.createConsumer(ctx, stream); err != nil {
		return err
	}

	arguments := []string{"work", stream, in.id, fmt.Sprint(perMessage.Milliseconds()), fmt.Sprint(jobCatchUp.Milliseconds())}
	return in.startNatsJS(ctx, modules, arguments, func(sequence uint64) {
		if stream == jobStream {
			in.load.noteJob(sequence)
		}
	})
}

// startNatsJSReader reads the stream of the publishing applications through an ordered consumer. Whichever server fails, the reader must
// get each message once and in order.
func (in *instance) startNatsJSReader(ctx context.Context, modules string) error {
	var last uint64
	return in.startNatsJS(ctx, modules, []string{"read", streamName, fmt.Sprint(readerPatience.Milliseconds())}, func(sequence uint64) {
		if sequence != last+1 {
			in.load.violated(fmt.Errorf("%s got sequence %d after %d", in.id, sequence, last))
		}
		last = sequence
	})
}

// startNatsJS starts appsnatsjs.js with the arguments that follow its URLs, and calls handle with the sequence of each message.
func (in *instance) startNatsJS(ctx context.Context, modules string, arguments []string, handle func(sequence uint64)) error {
	cmd := nodeCommand(ctx, modules, natsJSWorker, append([]string{in.load.urlsAt(in.home)}, arguments...)...)
	cmd.Stderr = os.Stderr
	// The worker ends when this pipe closes, so it does not outlive a drill that is killed.
	if _, err := cmd.StdinPipe(); err != nil {
		return err
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	in.load.receivers.Go(func() {
		for events := json.NewDecoder(output); ; {
			var event natsJSEvent
			if err := events.Decode(&event); err != nil {
				in.end(fmt.Errorf("read the output of node: %w", err))
				break
			}
			in.countNatsJS(event, handle)
		}
		_ = cmd.Wait() // An early exit has been counted as a failure.
	})
	return nil
}

func (in *instance) countNatsJS(event natsJSEvent, handle func(sequence uint64)) {
	switch {
	case event.Server != "":
		in.otherServer.Store(event.Server)
	case event.Error != "":
		in.end(errors.New(event.Error))
	default:
		in.delivered(event.Sequence, event.Deliveries)
		handle(event.Sequence)
	}
}
