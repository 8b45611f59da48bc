package livecheck

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/livecheck/proxy"
	"weir/linearizability/history"
	"weir/linearizability/witness"
)

// client makes one request after the other through one server.
type client struct {
	log      *proxy.Log
	load     *Load
	workload *workload
	number   int
	server   string
	position int // of that server, among servers
	servers  int
	rng      *rand.Rand
	js       jetstream.JetStream
	stream   jetstream.Stream
	consumer jetstream.Consumer // of a work queue
	ids      int                // message ids used so far
}

// idsRepeated is how many of its latest message ids a client may send again.
const idsRepeated = 200

// impatience is how long every other client waits for an answer, so that some keep working during a fault.
const impatience = 300 * time.Millisecond

// work makes requests until ctx ends or the log is full.
func (c *client) work(ctx context.Context) {
	for sleep(ctx, c.pause()) && !c.log.Full() {
		// Clients are numbered across the servers, so each server of an odd-sized cluster gets patient and impatient ones.
		limit := answerMax
		if c.number%2 == 0 {
			limit = impatience
		}
		// The last request may finish: cancelling it would show as a missing answer.
		request, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
		switch key, choice := c.rng.IntN(c.load.Keys), c.rng.IntN(10); {
		case choice < 4 && c.mayWrite():
			c.publish(request, key)
		case c.consumer != nil && choice == 8:
			c.ackFloor(request)
		case c.consumer != nil:
			c.takeJobs(request, 2, choice == 9)
		case choice == 9:
			c.info(request)
		default:
			c.read(request, key)
		}
		cancel()
	}
}

// pause draws the time until the next request. Half of the pauses end on a beat that all clients share, so that requests race even at
// a low rate.
func (c *client) pause() time.Duration {
	mean := max(int64(time.Second)*int64(c.load.Clients*len(c.load.Workloads))/int64(c.load.Rate), 1)
	pause := mean/2 + c.rng.Int64N(mean)
	if c.rng.IntN(2) == 0 {
		pause += mean/2 - (c.log.Now()+pause)%mean
	}
	return time.Duration(pause)
}

// writeTurn is how long the bucket is written through one server.
const writeTurn = 7 * time.Second

// mayWrite reports whether the client writes at the moment. The bucket is written through one server at a time: a leader that is cut off
// may hold reads back behind its own pending writes, and would never show that they are stale.
func (c *client) mayWrite() bool {
	return c.workload.kind != bucketWorkload || int(c.log.Now()/int64(writeTurn))%c.servers == c.position
}

func (c *client) begin(kind history.Kind) *witness.Op {
	return c.log.Begin(witness.Op{Server: c.server, Record: history.Record{Kind: kind, Client: c.number, Stream: c.workload.config.Name}})
}

func (c *client) subject(key int) string { return fmt.Sprintf("%s.k%d", c.workload.prefix, key) }

// publish writes a unique value: conditionally, with a new or a repeated message id, or plainly.
func (c *client) publish(ctx context.Context, key int) {
	op := c.begin(history.Publish)
	op.Subject = c.subject(key)
	options := []jetstream.PublishOpt{jetstream.WithRetryAttempts(0)}
	switch choice := c.rng.IntN(5); {
	case choice == 0 && c.workload.kind != queueWorkload:
		op.ExpectSubject = history.Expected{Set: true, Seq: c.workload.newest[key].Load()}
		options = append(options, jetstream.WithExpectLastSequencePerSubject(op.ExpectSubject.Seq))
	case choice == 2 && c.workload.kind == streamWorkload:
		op.ExpectLast = history.Expected{Set: true, Seq: c.workload.last.Load()}
		options = append(options, jetstream.WithExpectLastSequence(op.ExpectLast.Seq))
	case c.workload.kind == streamWorkload:
		c.ids++
		id := c.ids
		if choice == 1 {
			id -= c.rng.IntN(min(c.ids, idsRepeated))
		}
		op.MsgID = fmt.Sprintf("%d-%d", c.number, id)
		options = append(options, jetstream.WithMsgID(op.MsgID))
	}
	ack, err := c.js.Publish(ctx, op.Subject, fmt.Appendf(nil, "#%d", op.ID), options...)
	if err == nil {
		c.log.End(op, history.OK)
		if op.Seq, op.Duplicate = ack.Sequence, ack.Duplicate; !ack.Duplicate {
			op.Value = op.ID
			c.workload.newest[key].Store(op.Seq)
			c.workload.last.Store(op.Seq)
		}
	} else if refusal, ok := errors.AsType[*jetstream.APIError](err); ok && proxy.Refusal(op, refusal) == history.Rejected {
		c.log.End(op, history.Rejected)
	}
}

// read reads the last message of a key.
func (c *client) read(ctx context.Context, key int) {
	op := c.begin(history.GetLast)
	op.Subject = c.subject(key)
	m, err := c.stream.GetLastMsgForSubject(ctx, op.Subject)
	if err == nil || errors.Is(err, jetstream.ErrMsgNotFound) {
		c.log.End(op, history.OK)
	}
	if err == nil {
		op.Seq, op.Value = m.Sequence, valueOf(m.Data)
	}
}

// info reads the last sequence of the stream.
func (c *client) info(ctx context.Context) {
	op := c.begin(history.Info)
	if info, err := c.stream.Info(ctx); err == nil {
		c.log.End(op, history.OK)
		op.Seq = info.State.LastSeq
	}
}

// valueOf returns the ID of the operation that wrote a payload, or 0 if no client of ours did.
func valueOf(data []byte) (id uint64) {
	if _, err := fmt.Sscanf(string(data), "#%d", &id); err != nil {
		return 0
	}
	return id
}
