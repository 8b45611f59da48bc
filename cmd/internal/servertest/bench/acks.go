//go:build unix

package bench

import (
	"errors"
	"sync"

	"github.com/nats-io/nats.go/jetstream"
)

// Each client of driveAckSync16 fetches ackFetches batches of ackBatch messages. All batches together stay below max_ack_pending.
const (
	ackBatch   = 50
	ackFetches = 20
)

// driveAckSync16 lets 16 clients share one consumer. Each waits for the confirmation of every ack.
func driveAckSync16(t *trial) (sample, error) {
	const total = clients * ackFetches * ackBatch
	created, err := t.consumer(total, 0)
	if err != nil {
		return nil, err
	}
	consumers := make([]jetstream.Consumer, clients)
	for i := range consumers {
		js, err := t.jetStream()
		if err != nil {
			return nil, err
		}
		if consumers[i], err = js.Consumer(t.ctx, streamName, created.CachedInfo().Name); err != nil {
			return nil, err
		}
	}
	return t.once(ackSync16, func() (int, error) {
		errs := make([]error, clients)
		var wait sync.WaitGroup
		for i, consumer := range consumers {
			wait.Go(func() {
				for n := 0; n < ackFetches && errs[i] == nil; n++ {
					errs[i] = t.confirmBatch(consumer)
				}
			})
		}
		wait.Wait()
		return total, errors.Join(errs...)
	})
}

func (t *trial) confirmBatch(consumer jetstream.Consumer) error {
	batch, err := consumer.Fetch(ackBatch, jetstream.FetchMaxWait(ackMax))
	if err != nil {
		return err
	}
	n := 0
	for m := range batch.Messages() {
		if err := m.DoubleAck(t.ctx); err != nil {
			return err
		}
		n++
	}
	if n < ackBatch {
		return errors.Join(errors.New("a fetch returned too few messages"), batch.Error())
	}
	return nil
}
