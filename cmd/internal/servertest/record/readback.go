package record

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/linearizability/history"
	"weir/linearizability/witness"
)

// Bounds of a read-back.
const (
	// batchMax is how many messages are read at a time. readBackMax is how many are read beyond the number of recorded operations.
	batchMax    = 256
	readBackMax = 2 * OpsMax
	// answerMax is the wait for one answer.
	answerMax = 15 * time.Second
	// settleMax is how long servers may take to serve again after the last fault, and retryPause the time between two attempts.
	settleMax  = time.Minute
	retryPause = 250 * time.Millisecond
)

// Final is what a stream holds after a run.
type Final struct {
	history.Final
	// First and Count are the first sequence and the number of messages according to the stream's state.
	First, Count uint64
}

// Persist repeats a request until it succeeds, ctx ends, or the servers have had time enough to recover from a fault.
func Persist(ctx context.Context, request func(context.Context) error) error {
	for end := time.Now().Add(settleMax); ; time.Sleep(retryPause) {
		if err := request(ctx); err == nil || ctx.Err() != nil || time.Now().After(end) {
			return err
		}
	}
}

// ReadAll reads streams back, all but their inherited messages, with Persist.
func (c *Client) ReadAll(ctx context.Context, streams ...string) (map[string]*Final, error) {
	finals := map[string]*Final{}
	for _, name := range streams {
		err := Persist(ctx, func(ctx context.Context) (err error) {
			finals[name], err = c.ReadBack(ctx, name, c.Log.Rules(name).Inherited+1)
			return err
		})
		if err != nil {
			return finals, fmt.Errorf("read stream %s back: %w", name, err)
		}
	}
	return finals, nil
}

// ReadBack makes one attempt to read a stream from a sequence on. A stream that does not exist is empty. All replicas must be current,
// except those on the servers in down while these are offline.
func (c *Client) ReadBack(ctx context.Context, name string, from uint64, down ...string) (*Final, error) {
	stream, err := c.JS.Stream(ctx, name)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return &Final{}, nil
	}
	if err != nil {
		return nil, err
	}

	info := stream.CachedInfo()
	c.Log.Configure(&info.Config)
	if err := checkReplicas(info.Cluster, down); err != nil {
		return nil, err
	}
	final := &Final{Final: history.Final{Last: info.State.LastSeq}, First: info.State.FirstSeq, Count: info.State.Msgs}

	// Under weaker retention no message is sure to be there, and a consumer could even remove some.
	weakest := witness.DropsOldest
	if c.Log.Partial {
		weakest = witness.KeepsLast
	}
	switch {
	case from > final.Last:
		return final, nil
	case c.Log.Rules(name).WorkQueue && !c.Log.Partial:
		final.Messages, err = c.readJobs(ctx, name, from, final.Last)
	case c.Log.Rules(name).Retention > weakest:
		return final, nil
	default:
		final.Messages, err = c.readMessages(ctx, stream, from)
	}
	if err != nil {
		return nil, err
	}
	if c.Log.Partial {
		return final, nil
	}

	// A request that its client has given up on can take effect even now.
	if info, err = stream.Info(ctx); err != nil {
		return nil, err
	}
	if info.State.LastSeq != final.Last || info.State.Msgs != final.Count {
		return nil, errors.New("it changes while it is read")
	}
	return final, nil
}

// checkReplicas returns an error if a stream has no leader, or if a replica lags behind. A read from that replica would look like a loss.
func checkReplicas(c *jetstream.ClusterInfo, down []string) error {
	if c == nil {
		return nil
	}
	if c.Leader == "" {
		return errors.New("it has no leader")
	}

	for _, p := range c.Replicas {
		switch {
		case p.Current:
		case !p.Offline:
			return fmt.Errorf("its replica on server %s is not current", p.Name)
		case !slices.Contains(down, p.Name):
			return fmt.Errorf("server %s, which has a replica, is down", p.Name)
		}
	}
	return nil
}

// readJobs reads the messages of a work queue between two sequences. It gets them one by one, because a queue allows no second consumer.
func (c *Client) readJobs(ctx context.Context, stream string, from, last uint64) (all []history.Message, err error) {
	for from <= last {
		request, cancel := context.WithTimeout(ctx, answerMax)
		m, err := c.getFromLeader(request, stream, getRequest{Seq: from, NextOf: ">"})
		cancel()
		if m == nil {
			return all, err
		}
		if m.Sequence < from {
			return nil, fmt.Errorf("the next message from sequence %d on has the sequence %d", from, m.Sequence)
		}

		all = append(all, history.Message{
			Seq: m.Sequence, Subject: m.Subject, Time: m.Time.UnixNano(), Value: c.Log.value(m.Header, m.Data), MsgID: m.Header.Get(nats.MsgIdHdr),
		})
		from = m.Sequence + 1
	}
	return all, nil
}

// readMessages reads a stream to its end through a temporary consumer. It fails rather than return a part, which would look like loss.
func (c *Client) readMessages(ctx context.Context, stream jetstream.Stream, from uint64) ([]history.Message, error) {
	consumer, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: from, AckPolicy: jetstream.AckNonePolicy,
		MemoryStorage: true, InactiveThreshold: settleMax,
	})
	if err != nil {
		return nil, err
	}
	defer func() { _ = stream.DeleteConsumer(ctx, consumer.CachedInfo().Name) }() // It expires otherwise.

	var all []history.Message
	for pending := consumer.CachedInfo().NumPending; pending > 0; {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if uint64(len(all))+pending > uint64(len(c.Log.Ops()))+readBackMax {
			return nil, errors.New("it has too many messages")
		}

		batch, err := consumer.Fetch(int(min(pending, batchMax)), jetstream.FetchMaxWait(answerMax))
		if err != nil {
			return nil, err
		}
		before := len(all)
		for m := range batch.Messages() {
			at, err := m.Metadata()
			if err != nil || at.Sequence.Consumer != uint64(len(all)+1) {
				return nil, errors.Join(errors.New("a delivery is missing"), err)
			}
			pending = at.NumPending
			all = append(all, history.Message{
				Seq: at.Sequence.Stream, Subject: m.Subject(), Time: at.Timestamp.UnixNano(),
				Value: c.Log.value(m.Headers(), m.Data()), MsgID: m.Headers().Get(nats.MsgIdHdr),
			})
		}
		if len(all) == before {
			return nil, errors.Join(errors.New("pending messages are not delivered"), batch.Error())
		}
	}
	return all, nil
}
