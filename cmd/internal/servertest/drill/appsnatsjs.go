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
)

//go:embed appsnatsjs.js
var natsJSWorker string

// natsJSApplications returns the workers that run consume() of nats.js, each in a process of Node.js.
func natsJSApplications(modules string) []application {
	worker := func(stream string, perMessage time.Duration) func(*instance, context.Context) error {
		return func(in *instance, ctx context.Context) error { return in.startNatsJS(ctx, modules, stream, perMessage) }
	}
	return []application{
		{name: "calm nats.js", start: worker(streamName, 0)},
		{name: "busy nats.js", start: worker(jobStream, jobTime)},
	}
}

// checkNatsJS returns the reason why nats.js cannot run, or nil.
func checkNatsJS(ctx context.Context, modules string) error {
	if _, err := exec.LookPath("node"); err != nil {
		return errors.New("there is no node on the PATH; install Node.js")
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

func (in *instance) startNatsJS(ctx context.Context, modules, stream string, perMessage time.Duration) error {
	if _, err := in.createConsumer(ctx, stream); err != nil {
		return err
	}

	cmd := nodeCommand(ctx, modules, natsJSWorker,
		in.load.urlsAt(in.home), stream, in.id, fmt.Sprint(perMessage.Milliseconds()), fmt.Sprint(jobCatchUp.Milliseconds()))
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
			in.countNatsJS(stream, event)
		}
		_ = cmd.Wait() // An early exit has been counted as a failure.
	})
	return nil
}

func (in *instance) countNatsJS(stream string, event natsJSEvent) {
	switch {
	case event.Server != "":
		in.otherServer.Store(event.Server)
	case event.Error != "":
		in.end(errors.New(event.Error))
	default:
		in.delivered(event.Sequence, event.Deliveries)
		if stream == jobStream {
			in.load.noteJob(event.Sequence)
		}
	}
}
