package record

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/linearizability/history"
)

// messageOverhead is more than a server counts against max_bytes for a message, beside what the client has sent.
const messageOverhead = 256

// Message describes a publish. The client chooses the payload, so that whoever reads the message learns which publish wrote it.
type Message struct {
	// Stream is the one that captures Subject.
	Stream, Subject string
	// MsgID and the expectations become headers, if they are set.
	MsgID                     string
	ExpectLast, ExpectSubject history.Expected
	// Padding is the number of bytes that the payload has beyond the few that identify it.
	Padding int
	// Retry lets nats.go send the message again after "no responders", as it does by default.
	Retry bool
}

// Publish publishes a message and waits for the PubAck. It returns the operation also with an error.
func (c *Client) Publish(ctx context.Context, m Message) (*Op, error) {
	op, msg := c.beginPublish(m)
	ack, err := c.JS.PublishMsg(ctx, msg, m.options()...)
	return op, c.endPublish(op, ack, err)
}

// PublishAll sends the messages at once and then waits for all answers. It returns the error of each.
func (c *Client) PublishAll(ctx context.Context, messages []Message) []error {
	ops := make([]*Op, len(messages))
	futures := make([]jetstream.PubAckFuture, len(messages))
	errs := make([]error, len(messages))
	for i, m := range messages {
		op, msg := c.beginPublish(m)
		ops[i] = op
		futures[i], errs[i] = c.JS.PublishMsgAsync(msg, m.options()...)
	}

	for i, op := range ops {
		var ack *jetstream.PubAck
		if errs[i] == nil {
			ack, errs[i] = awaitPubAck(ctx, futures[i])
		}
		errs[i] = c.endPublish(op, ack, errs[i])
	}
	return errs
}

func awaitPubAck(ctx context.Context, future jetstream.PubAckFuture) (*jetstream.PubAck, error) {
	// An acknowledgement that has arrived binds the server, even if the wait for an earlier one has used up the time.
	if len(future.Ok()) > 0 {
		return <-future.Ok(), nil
	}

	select {
	case ack := <-future.Ok():
		return ack, nil
	case err := <-future.Err():
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (m *Message) options() []jetstream.PublishOpt {
	if m.Retry {
		return nil
	}
	return []jetstream.PublishOpt{jetstream.WithRetryAttempts(0)}
}

func (c *Client) beginPublish(m Message) (*Op, *nats.Msg) {
	op := c.Begin(history.Record{
		Kind: history.Publish, Stream: m.Stream, Subject: m.Subject, MsgID: m.MsgID, ExpectLast: m.ExpectLast, ExpectSubject: m.ExpectSubject,
	})

	msg := nats.NewMsg(m.Subject)
	msg.Data = Payload(op.ID, m.Padding)
	if m.MsgID != "" {
		msg.Header.Set(nats.MsgIdHdr, m.MsgID)
	}
	if m.ExpectLast.Set {
		msg.Header.Set(nats.ExpectedLastSeqHdr, fmt.Sprint(m.ExpectLast.Seq))
	}
	if m.ExpectSubject.Set {
		msg.Header.Set(nats.ExpectedLastSubjSeqHdr, fmt.Sprint(m.ExpectSubject.Seq))
	}
	op.Bytes = int64(msg.Size()) + messageOverhead
	return op, msg
}

func (c *Client) endPublish(op *Op, ack *jetstream.PubAck, err error) error {
	if err == nil {
		op.Seq, op.Duplicate = ack.Sequence, ack.Duplicate
		if !ack.Duplicate {
			op.Value = op.ID
		}
	}
	return c.End(op, err)
}

// Purge removes the messages that match a filter, or all for "", except for the last keep.
func (c *Client) Purge(ctx context.Context, stream, filter string, keep uint64) error {
	op := c.Begin(history.Record{Kind: history.Purge, Stream: stream, Subject: filter, Keep: keep})

	var answer struct{ Purged uint64 }
	err := Request(ctx, c.JS.Conn(), "STREAM.PURGE."+stream, jetstream.StreamPurgeRequest{Subject: filter, Keep: keep}, &answer)
	op.Messages = answer.Purged
	return c.End(op, err)
}

// DeleteMsg removes and erases one message.
func (c *Client) DeleteMsg(ctx context.Context, stream string, seq uint64) error {
	op := c.Begin(history.Record{Kind: history.DeleteMsg, Stream: stream, At: seq})
	return c.End(op, Request(ctx, c.JS.Conn(), "STREAM.MSG.DELETE."+stream, map[string]any{"seq": seq}, nil))
}
