//go:build unix

package torture

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// Bounds of a stream that is recreated.
const (
	// recreateMessages is how many messages an incarnation holds, recreateEvery the pause between two of them.
	recreateMessages = 15
	recreateEvery    = 2 * time.Second
)

// noPeers is the error code of a stream for which there are not enough servers.
const noPeers = 10005

// errAgain says that an outcome is not known.
var errAgain = errors.New("the outcome is not known")

// incarnation is a stream from its creation to its deletion. Only one client uses it.
type incarnation struct {
	name string
	// number counts all incarnations. doubt is set if a request of this one may still take effect; the name is then not reused.
	number int
	doubt  bool
}

// recreate repeatedly creates, fills, reads and deletes a stream, often under the same name. As its only client it can predict every answer.
func (c *client) recreate(ctx context.Context) {
	names := 0
	l := incarnation{name: "L0", doubt: false}
	for ctx.Err() == nil {
		l.number++
		if err := c.incarnate(ctx, &l); err != nil && ctx.Err() == nil {
			c.run.wrong("%s, incarnation %d: %v", l.name, l.number, err)
			l.doubt = true
		}
		if l.doubt {
			names++
			l.name, l.doubt = fmt.Sprintf("L%d", names), false
		}
		if c.refresh(false) != nil || !testbed.Sleep(ctx, recreateEvery) {
			return
		}
	}
}

// incarnate runs one incarnation and returns any violation as an error.
func (c *client) incarnate(ctx context.Context, l *incarnation) error {
	config := jetstream.StreamConfig{
		Name: l.name, Subjects: []string{l.name + ".>"}, Replicas: c.run.options.usual(), Duplicates: duplicateWindow,
		Description: fmt.Sprintf("incarnation %d", l.number),
	}
	var created jetstream.StreamInfo
	if err := c.insist(ctx, l, call{"STREAM.CREATE." + l.name, &config, &created}); err != nil {
		return fmt.Errorf("create: %w", err)
	}
	if created.State.LastSeq != 0 || created.State.Msgs != 0 {
		return fmt.Errorf("the new stream has the state %+v", created.State)
	}
	for i := range recreateMessages {
		id := fmt.Sprintf("%s-%d-%d", l.name, l.number, i)
		for {
			if ctx.Err() != nil {
				return nil
			}
			limit, cancel := context.WithTimeout(ctx, testbed.AnswerMax)
			ack, err := c.JS.Publish(limit, l.name+".x", []byte(id), jetstream.WithMsgID(id))
			cancel()
			if err != nil && record.Known(err) {
				return fmt.Errorf("message %d was refused: %w", i, err)
			}
			if err != nil {
				l.doubt = true
				_ = c.connect() // a failure shows at the next use
				continue
			}
			if ack.Sequence != uint64(i+1) {
				return fmt.Errorf("message %d got the sequence %d, duplicate %v", i, ack.Sequence, ack.Duplicate)
			}
			break
		}
	}
	var info jetstream.StreamInfo
	if err := c.insist(ctx, l, call{"STREAM.INFO." + l.name, nil, &info}); err != nil {
		return fmt.Errorf("info: %w", err)
	}
	if info.State.Msgs != recreateMessages || info.State.LastSeq != recreateMessages || info.Config.Description != config.Description {
		return fmt.Errorf("after %d messages its state is %+v, its description %q", recreateMessages, info.State, info.Config.Description)
	}
	err := c.insist(ctx, l, call{"STREAM.DELETE." + l.name, nil, nil})
	if gone := notFound(err); err != nil && !(gone && l.doubt) {
		return fmt.Errorf("delete: %w", err)
	}
	if err := c.insist(ctx, l, call{"STREAM.INFO." + l.name, nil, nil}); !notFound(err) && ctx.Err() == nil {
		return fmt.Errorf("after its deletion the stream's info says %w", errors.Join(err, errAgain))
	}
	return nil
}

// call is an API request.
type call struct {
	subject string
	request any // encoded as JSON; nil is empty
	answer  any // filled from JSON
}

// insist repeats an API request until it gets a definite answer.
func (c *client) insist(ctx context.Context, l *incarnation, request call) error {
	for {
		limit, cancel := context.WithTimeout(ctx, testbed.AnswerMax)
		err := c.api().Request(limit, request.subject, request.request, request.answer)
		cancel()
		var api *jetstream.APIError
		refused := errors.As(err, &api)
		if refused && api.ErrorCode == noPeers && testbed.Sleep(ctx, testbed.RetryEvery) {
			continue // servers are down, and the request had no effect
		}
		if record.Known(err) || ctx.Err() != nil {
			return err
		}
		l.doubt = true
		if !testbed.Sleep(ctx, testbed.RetryEvery) {
			return nil
		}
		_ = c.connect() // a failure shows at the next use
	}
}

// notFound says whether an error is that there is no such stream.
func notFound(err error) bool {
	var api *jetstream.APIError
	return errors.As(err, &api) && api.ErrorCode == jetstream.JSErrCodeStreamNotFound
}
