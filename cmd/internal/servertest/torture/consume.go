//go:build unix

package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
	"weir/sim/schema"
)

// consumers are the run's durable pull consumers, and how their workers answer.
var consumers = []schema.Consumer{
	{Name: "ALL", Key: -1, AckWaitMillis: 4000, MaxDeliver: -1, MaxAckPending: 400, VanishPerMille: 20, NakPerMille: 30, TermPerMille: 10},
	{Name: "ONE", Key: 3, AckWaitMillis: 2000, MaxDeliver: -1, MaxAckPending: 20, VanishPerMille: 100, NakPerMille: 100, TermPerMille: 20},
}

// fetchMax is the largest batch, fetchWait the longest wait of a pull. A client pinned to one server collects deliveries for hoardWait and
// holds them for up to hoardMax: less than the ack wait, and about as long as a partitioned leader takes to step down.
const (
	fetchMax  = 100
	fetchWait = 1500 * time.Millisecond
	hoardWait = 300 * time.Millisecond
	hoardMax  = 1200 * time.Millisecond
)

// statesPer is the mean number of pulls until a client asks for the state of its consumer.
const statesPer = 25

// consumerConfig is the configuration of a consumer of the plan.
func consumerConfig(s *schema.Consumer) jetstream.ConsumerConfig {
	config := jetstream.ConsumerConfig{
		Durable: s.Name, AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Duration(s.AckWaitMillis) * time.Millisecond,
		MaxDeliver: s.MaxDeliver, MaxAckPending: s.MaxAckPending, DeliverPolicy: jetstream.DeliverAllPolicy,
	}
	if s.Key >= 0 {
		config.FilterSubject = fmt.Sprintf("%s.k%d", mainPrefix, s.Key)
	}
	return config
}

// consumer pulls and answers until the load ends, then pulls and acknowledges everything until until is done.
func (c *client) consumer(ctx, until context.Context, index int) {
	var from jetstream.Consumer
	for until.Err() == nil {
		if from == nil {
			limit, cancel := context.WithTimeout(until, testbed.AnswerMax)
			bound, err := c.JS.Consumer(limit, mainStream, consumers[index].Name)
			cancel()
			if err != nil {
				if errors.Is(err, jetstream.ErrConsumerNotFound) {
					c.run.wrong("%s: the consumer %s is not there", c.name, consumers[index].Name)
				}
				c.think()
				if c.refresh(true) != nil {
					return
				}
				continue
			}
			from = bound
		}
		before := c.JS.Conn()
		good := c.pull(from, index, ctx.Err() != nil)
		if c.rng.IntN(statesPer) == 0 {
			limit, cancel := c.limit()
			_, _ = c.ConsumerInfo(limit, mainStream, consumers[index].Name) // The answer is for the judge.
			cancel()
		}
		if c.refresh(!good) != nil {
			return
		}
		if c.JS.Conn() != before {
			from = nil
		}
	}
}

// pull fetches some messages and answers each. steady acknowledges all of them.
func (c *client) pull(from jetstream.Consumer, index int, steady bool) bool {
	asked := c.run.log.Now()
	var batch jetstream.MessageBatch
	var err error
	if c.rng.IntN(4) == 0 {
		batch, err = from.FetchNoWait(1 + c.rng.IntN(fetchMax))
	} else {
		wait := fetchWait
		if c.pinned {
			wait = hoardWait
		}
		batch, err = from.Fetch(1+c.rng.IntN(fetchMax), jetstream.FetchMaxWait(wait))
	}
	if err != nil {
		c.think()
		return false
	}
	good := true
	var held []record.Delivery
	for m := range batch.Messages() {
		d, err := c.Delivered(m, asked)
		if err != nil {
			c.run.wrong("%s: %v", c.name, err)
			continue
		}
		if c.pinned {
			held = append(held, d)
			continue
		}
		good = c.answer(d, index, steady) == nil && good
	}
	return c.answerAll(held, index, steady) && good && batch.Error() == nil
}

// answerAll answers the deliveries together after a delay, so that a leader partitioned along with the client is asked to confirm acks
// without a majority.
func (c *client) answerAll(held []record.Delivery, index int, steady bool) bool {
	if len(held) == 0 {
		return true
	}
	if !steady {
		time.Sleep(time.Duration(c.rng.Int64N(int64(hoardMax))))
	}
	var all sync.WaitGroup
	var failed atomic.Bool
	for _, d := range held {
		one := &client{Client: c.Client, rng: rand.New(rand.NewPCG(c.rng.Uint64(), 0))}
		all.Go(func() {
			if one.answer(d, index, steady) != nil {
				failed.Store(true)
			}
		})
	}
	all.Wait()
	return !failed.Load()
}

// answer answers a delivery, or does not.
func (c *client) answer(d record.Delivery, index int, steady bool) error {
	spec, roll := &consumers[index], uint64(c.rng.IntN(1000))
	switch {
	case steady:
	case roll < spec.VanishPerMille:
		return nil
	case roll < spec.VanishPerMille+spec.NakPerMille:
		if c.rng.IntN(2) == 0 {
			return c.Nak(d, 0)
		}
		return c.Nak(d, time.Duration(c.rng.IntN(400))*time.Millisecond)
	case roll < spec.VanishPerMille+spec.NakPerMille+spec.TermPerMille:
		return c.Term(d)
	case roll%5 == 0:
		return c.Ack(d)
	}

	ctx, cancel := c.limit()
	defer cancel()
	return c.DoubleAck(ctx, d)
}
