// Package totals is a worker that adds orders to the totals of their customers, each order exactly once. Any number of these workers may
// run, crash and pause. The header Weir-Once is all that this takes, as a property test shows: it fails without the header.
//
// An order is a message on "orders.CUSTOMER" in the stream ORDERS, and its payload is the amount. The bucket TOTALS has a key for each
// customer.
package totals

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// retryWait is how long an order waits after a failed attempt.
const retryWait = time.Second

// inputTooOld is the error of a stream that has seen too many newer inputs to remember this one.
const inputTooOld jetstream.ErrorCode = 20003

// Work processes the orders of the consumer "totals", until ctx ends or an error stops it.
func Work(ctx context.Context, js jetstream.JetStream) error {
	// The calls of a bucket take no headers, so the worker uses the bucket's stream.
	totals, err := js.Stream(ctx, "KV_TOTALS")
	if err != nil {
		return err
	}
	orders, err := js.Consumer(ctx, "ORDERS", "totals")
	if err != nil {
		return err
	}

	for ctx.Err() == nil {
		order, err := orders.Next(jetstream.FetchMaxWait(5 * time.Second))
		if errors.Is(err, nats.ErrTimeout) {
			continue
		}
		if err == nil {
			err = handle(ctx, js, totals, order)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func handle(ctx context.Context, js jetstream.JetStream, totals jetstream.Stream, order jetstream.Msg) error {
	amount, err := strconv.Atoi(string(order.Data()))
	if err != nil {
		return order.TermWithReason(err.Error())
	}

	for {
		err := add(ctx, js, totals, order, amount)
		refusal, refused := errors.AsType[*jetstream.APIError](err)
		switch {
		case err == nil:
			return order.Ack()
		case refused && refusal.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence:
			continue // Another worker has changed the total first.
		case refused && refusal.ErrorCode == inputTooOld:
			return order.TermWithReason(refusal.Description) // Only a person can find out whether the order has counted.
		default:
			return order.NakWithDelay(retryWait) // The write may be stored all the same. The next attempt is then a duplicate.
		}
	}
}

// add makes one attempt to add an order to its total. If the order is in the total already, add succeeds and changes nothing.
func add(ctx context.Context, js jetstream.JetStream, totals jetstream.Stream, order jetstream.Msg, amount int) error {
	key := "$KV.TOTALS." + strings.TrimPrefix(order.Subject(), "orders.")
	last, err := totals.GetLastMsgForSubject(ctx, key)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		last, err = &jetstream.RawStreamMsg{}, nil
	}
	if err != nil {
		return err
	}
	total, err := strconv.Atoi(cmp.Or(string(last.Data), "0")) // A new or deleted key has no value.
	if err != nil {
		return err
	}

	update := nats.NewMsg(key)
	update.Data = []byte(strconv.Itoa(total + amount))
	update.Header.Set("Weir-Once", order.Reply())
	_, err = js.PublishMsg(ctx, update, jetstream.WithExpectLastSequencePerSubject(last.Sequence))
	return err
}
