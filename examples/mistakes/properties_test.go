package mistakes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func TestRetry(t *testing.T) {
	compare(t, SendWithoutID, Send, func(r run, send func(context.Context, jetstream.JetStream, string, string) error) error {
		orders := r.createStream("ORDERS")
		r.underFaults("order", func(order string) { check(send(r.ctx, r.js, "ORDERS", order)) })
		return equal("stored orders", r.stored(orders), r.requests)
	})
}

func TestTimeout(t *testing.T) {
	compare(t, PayOrDecline, Pay, func(r run, pay func(context.Context, jetstream.JetStream, string) Outcome) error {
		payments := r.createStream("PAYMENTS")
		accepted := 0
		r.underFaults("payment", func(payment string) {
			if pay(r.ctx, r.js, payment) == Accepted {
				accepted++
			}
		})
		return equal("stored payments", r.stored(payments), accepted)
	})
}

func TestRedelivery(t *testing.T) {
	compare(t, (*Ledger).CreditEachDelivery, (*Ledger).Credit, func(r run, credit func(*Ledger, jetstream.Msg) error) error {
		ledger := NewLedger()
		r.work(func(_ jetstream.JetStream, deposit jetstream.Msg) error { return credit(ledger, deposit) })
		return equal("balance", ledger.Balance(), r.requests)
	})
}

func TestAck(t *testing.T) {
	compare(t, AckThenStore, StoreThenAck, func(r run, handle func(context.Context, jetstream.JetStream, jetstream.Msg) error) error {
		results := r.createStream("RESULTS")
		r.work(func(js jetstream.JetStream, job jetstream.Msg) error { return handle(r.ctx, js, job) })
		return equal("stored results", r.stored(results), r.requests)
	})
}

func TestOutbox(t *testing.T) {
	compare(t, MarkThenPublish, PublishThenMark, func(r run, relay func(context.Context, jetstream.JetStream, *Outbox, string) error) error {
		events := r.createStream("EVENTS")
		var outbox Outbox
		r.cluster.Supervise("relay", func(ctx context.Context, nc *nats.Conn) {
			js := must(jetstream.New(nc))
			for ctx.Err() == nil {
				time.Sleep(pace / 3)
				if event, ok := outbox.Next(); ok {
					_ = relay(ctx, js, &outbox, event) // only a crash makes it fail
				}
			}
		})
		r.underFaults("event", outbox.Add)
		time.Sleep(2 * window)
		return equal("stored events", r.stored(events), r.requests)
	})
}

func TestReconnect(t *testing.T) {
	compare(t, ReconnectBriefly(), ReconnectForever(), func(r run, options []nats.Option) error {
		r.createStream("READINGS")
		js := must(jetstream.New(r.cluster.Connect(options...)))
		r.underFaults("reading", func(reading string) {
			_, _ = js.Publish(r.ctx, "READINGS", []byte(reading)) // the next reading replaces a lost one
		})
		if js.Conn().IsClosed() {
			return errors.New("the servers are back, but the connection is closed for good")
		}
		return Send(r.ctx, js, "READINGS", "last reading")
	})
}

func TestLease(t *testing.T) {
	compare(t, Holder.AppendUnfenced, Holder.Append, func(r run, write func(Holder, context.Context) error) error {
		must(r.js.CreateKeyValue(r.ctx, jetstream.KeyValueConfig{Bucket: "LEASE", Replicas: *servers, TTL: 3 * time.Second}))
		log := r.createStream("LOG")
		must(r.js.Publish(r.ctx, "LOG", []byte("0")))
		first, second := candidate(r, write), candidate(r, write)

		r.cluster.Play(r.faults)
		var running sync.WaitGroup
		running.Go(first)
		time.Sleep(pace / 3)
		running.Go(second)
		running.Wait()
		r.cluster.Heal()

		var tokens []int
		for i := range r.stored(log) {
			entry := must(log.GetMsg(r.ctx, uint64(i+1)))
			tokens = append(tokens, must(strconv.Atoi(string(entry.Data))))
		}
		if !slices.IsSorted(tokens) {
			return fmt.Errorf("a holder wrote after its successor; the log has the tokens %v", tokens)
		}
		return nil
	})
}

// candidate connects a candidate for the lease. compete takes the lease whenever it is free during the window, and then writes and renews
// in turn.
func candidate(r run, write func(Holder, context.Context) error) (compete func()) {
	js := must(jetstream.New(r.cluster.Connect()))
	lease, log := must(js.KeyValue(r.ctx, "LEASE")), must(js.Stream(r.ctx, "LOG"))
	return func() {
		for end := time.Now().Add(window); time.Now().Before(end); time.Sleep(time.Second) {
			revision, err := lease.Create(r.ctx, "holder", nil)
			holder := Holder{JS: js, Log: log, Token: revision}
			for err == nil && time.Now().Before(end) {
				check(retry(r.ctx, func() error {
					if err := write(holder, r.ctx); !errors.Is(err, ErrFenced) {
						return err
					}
					return nil // the renewal will fail too
				}))
				time.Sleep(time.Second)
				revision, err = lease.Update(r.ctx, "holder", nil, revision)
			}
		}
	}
}
