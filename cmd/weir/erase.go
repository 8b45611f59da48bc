package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"weir/model/jsapi"
	"weir/node/admin/connect"
	"weir/node/admin/terminal"
)

const eraseHelp = `Erases what is left on the disks of all messages that have left a stream, whether they were purged, deleted, overwritten, acknowledged
in a work queue, or removed by a limit. Every replica removes their payloads, headers, subjects and message ids from its files. The command
removes no message, so it also works for buckets, such as KV_PROFILES, and for sealed streams.

The command waits until all replicas are done, and prints what it is waiting for. That takes ten seconds or more, because each replica
rewrites every block that holds a removed message. A server that is down does its part when it is back. The servers go on if you interrupt
the command. Running it again begins another erasure, which rewrites only the blocks that still hold removed messages.

Dead letters, mirrors, sources and backups are separate copies, which this command does not change. "weir help security" has the details.

The command connects to a running server as a NATS client of the stream's account. The user must be allowed to publish to
$JS.API.STREAM.MSG.DELETE.STREAM. The exit code is 0 only if the erasure is complete.`

const (
	// erasePollInterval is the time between two questions about an erasure.
	erasePollInterval = 500 * time.Millisecond
	// eraseRequestTimeout is how long a response may take.
	eraseRequestTimeout = 10 * time.Second
)

// erasureWaits explain the states of a server to the user.
var erasureWaits = map[jsapi.ErasureState]string{
	jsapi.ErasureUnreachable: "cannot be reached",
	jsapi.ErasureStopped:     "has a stopped or damaged replica (see weir health)",
	jsapi.ErasureBehind:      "has yet to catch up, or to give up its replica",
	jsapi.ErasureDiskTrouble: "has a disk that is nearly full or failing (see its log)",
	jsapi.ErasureRewriting:   "is rewriting its files",
	jsapi.ErasureRetained:    "keeps old files until a backup or a snapshot has ended",
}

// errNoAnswer is a failure that passes when the stream has a leader again.
var errNoAnswer = errors.New("the stream does not answer")

func eraseCommand() *cobra.Command {
	var server connect.Settings
	var timeout time.Duration
	c := &cobra.Command{
		Use:   "erase STREAM",
		Short: "Erase the messages that have left a stream from all disks",
		Long:  eraseHelp,
		Args:  cobra.ExactArgs(1),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if !jsapi.ValidName(args[0]) {
			return fmt.Errorf("%q is not the name of a stream", args[0])
		}
		// A denied request gets no response. Closing ends the wait for it, and LastError has the reason.
		closeOnError := nats.ErrorHandler(func(nc *nats.Conn, _ *nats.Subscription, _ error) { nc.Close() })
		conn, err := server.OrEnvironment().Connect("weir erase", closeOnError)
		if err != nil {
			return err
		}
		defer conn.Close()
		return erase(c.Context(), conn, args[0], timeout)
	}
	server.AddFlags(c.Flags(), "the account")
	c.Flags().DurationVar(&timeout, "timeout", 0, "stop waiting after this time, with the exit code 1; 0 waits until the erasure is complete")
	return c
}

// erase begins an erasure, and waits for its end. A timeout of 0 stands for none.
func erase(ctx context.Context, conn *connect.Conn, stream string, timeout time.Duration) error {
	began := time.Now()
	progress, err := requestErasure(ctx, conn, stream, jsapi.Erasure{})
	if err != nil {
		return err
	}

	erasure, printed := progress.Erasure, ""
	for waits := describeWaits(progress.Waiting); waits != ""; {
		if timeout > 0 && time.Since(began) >= timeout {
			return fmt.Errorf("the erasure of %s is not complete after %v, because %s; the servers go on with it", stream, timeout, waits)
		}
		if waits != printed {
			fmt.Fprintf(terminal.Stderr, "Waiting: %s.\n", terminal.Line(waits))
			printed = waits
		}

		time.Sleep(erasePollInterval)
		switch progress, err = requestErasure(ctx, conn, stream, erasure); {
		case errors.Is(err, errNoAnswer):
			waits = errNoAnswer.Error()
		case err != nil:
			return fmt.Errorf("the erasure of %s may not be complete: %w", stream, err)
		default:
			waits = describeWaits(progress.Waiting)
		}
	}
	_, err = fmt.Fprintf(terminal.Stdout, "Erased the removed messages of %s on every replica.\n", textCell(stream))
	return err
}

// describeWaits returns "" if no server is left.
func describeWaits(servers []jsapi.ErasingServer) string {
	var waits []string
	for _, s := range servers {
		waits = append(waits, cmp.Or(s.Name, "a server")+" "+cmp.Or(erasureWaits[s.State], "reports "+string(s.State)))
	}
	return strings.Join(waits, "; ")
}

// requestErasure sends one jsapi.EraseRequest.
func requestErasure(ctx context.Context, conn *connect.Conn, stream string, erasure jsapi.Erasure) (*jsapi.EraseResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, eraseRequestTimeout)
	defer cancel()
	to := conn.API("STREAM.MSG.DELETE." + stream)
	reply, err := conn.RequestWithContext(ctx, to, jsapi.AppendJSON(nil, jsapi.EraseRequest{Erasure: &erasure}))
	switch {
	case conn.IsClosed():
		return nil, fmt.Errorf("request %s: %w", to, cmp.Or(conn.LastError(), nats.ErrConnectionClosed))
	case err != nil:
		return nil, fmt.Errorf("%w: %w; check that the account has JetStream and that the stream has a leader", errNoAnswer, err)
	}

	var response jsapi.EraseResponse
	if err := json.Unmarshal(reply.Data, &response); err != nil {
		return nil, fmt.Errorf("response to %s: %w", to, err)
	}
	switch refusal := response.Error; {
	case refusal == nil && response.Erasure.Index != 0:
		return &response, nil
	case jsapi.CodeClusterNotAvail.Is(refusal), jsapi.CodeStreamOffline.Is(refusal), jsapi.CodeClusterNotLeader.Is(refusal):
		return nil, fmt.Errorf("%w: %s", errNoAnswer, refusal.Description)
	case jsapi.CodeStreamNotFound.Is(refusal):
		return nil, fmt.Errorf("the account has no stream %s; that of a bucket is named KV_BUCKET, and that of an object store OBJ_STORE", stream)
	case refusal == nil, erasure.Index == 0 && takesForDeletion(refusal):
		return nil, errors.New("the server cannot erase removed messages, which needs Weir 0.15.0 or later; nothing was changed")
	default:
		return nil, errors.New(refusal.Description)
	}
}

// takesForDeletion reports whether a refusal is that of a server which expects the sequence of a message in the request.
func takesForDeletion(refusal *jsapi.Error) bool {
	return jsapi.CodeInvalidJSON.Is(refusal) || jsapi.CodeStreamMsgDeleteFailed.Is(refusal) || jsapi.CodeSequenceNotFound.Is(refusal) ||
		jsapi.CodeStreamSealed.Is(refusal)
}
