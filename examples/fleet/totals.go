// Package fleet is the example of docs/fleet.md: the configuration of a hub and its sites, and a worker at the hub that adds up the readings
// of their meters. A property test runs all of it while links, sites and the hub fail.
package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// A Reading is what a meter has measured since its previous reading. Each meter numbers its readings, from 1.
type Reading struct{ N, Wh int }

// A Total is the sum of a meter's readings up to the number Last.
type Total struct{ Last, Wh int }

// retryWait is how long a reading waits after a failed attempt.
const retryWait = time.Second

// Work adds the readings of the consumer "totals" to the bucket TOTALS, until ctx ends or an error stops it. Several workers may run.
func Work(ctx context.Context, nc *nats.Conn) error {
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	totals, err := js.KeyValue(ctx, "TOTALS")
	if err != nil {
		return err
	}
	readings, err := js.Consumer(ctx, "READINGS", "totals")
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		m, err := readings.Next(jetstream.FetchMaxWait(5 * time.Second))
		if errors.Is(err, nats.ErrTimeout) {
			continue
		}
		if err == nil {
			err = handle(ctx, totals, m)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func handle(ctx context.Context, totals jetstream.KeyValue, m jetstream.Msg) error {
	var r Reading
	if err := json.Unmarshal(m.Data(), &r); err != nil {
		return m.TermWithReason(err.Error())
	}
	if err := add(ctx, totals, strings.TrimPrefix(m.Subject(), "readings."), r); err != nil {
		return m.NakWithDelay(retryWait)
	}
	return m.Ack()
}

func add(ctx context.Context, totals jetstream.KeyValue, meter string, r Reading) error {
	var total Total
	var revision uint64
	entry, err := totals.Get(ctx, meter)
	if err == nil {
		revision, err = entry.Revision(), json.Unmarshal(entry.Value(), &total)
	}
	if err != nil && !errors.Is(err, jetstream.ErrKeyNotFound) {
		return err
	}
	if r.N <= total.Last {
		return nil // it is in the total already
	}
	value, _ := json.Marshal(Total{Last: r.N, Wh: total.Wh + r.Wh})
	_, err = totals.Update(ctx, meter, value, revision) // not Put, which could arrive late and undo newer readings
	return err
}
