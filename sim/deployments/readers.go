package deployments

import (
	"context"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// worker is the one healthy client of a consumer.
type worker struct {
	run *run
	*receiver
	// confirmed has the delivery count whose ack was confirmed, by stored message. run.mu guards it.
	confirmed map[storedMessage]uint64
	// consuming is set if the library calls the worker.
	consuming jetstream.ConsumeContext
}

// storedMessage is one copy of a message. Its sequence alone would not do, because a mirror that starts over uses its sequences again.
type storedMessage struct {
	*message
	seq uint64
}

// consume creates a consumer, and leaves a worker to read it.
func (r *run) consume(s step) {
	from := r.stream(s.text("stream"))
	if from == nil {
		return
	}
	w := &worker{run: r, receiver: r.receive(s, r.clientFor(s, from)), confirmed: map[storedMessage]uint64{}}
	r.record(func() { w.stream, from.readers = from, append(from.readers, w.receiver) })
	q := r.ask(s, w.client, from)
	js := r.jetStream(w.client, from.site, s.name, nats.DisconnectErrHandler(func(*nats.Conn, error) { r.record(func() { w.reconnected = true }) }))

	var fetched jetstream.Consumer
	config := consumerConfig(s, w.user, time.Now())
	err := r.persist(func(ctx context.Context) (err error) {
		fetched, err = w.start(ctx, js, config)
		return err
	})
	r.conclude(q, err)
	r.record(func() {
		if err == nil {
			w.since = time.Now()
		}
		w.refused = err != nil && refused(err)
	})
	if err != nil {
		return
	}

	ctx, stop := context.WithCancel(r.ctx)
	r.stops[w.receiver] = stop
	context.AfterFunc(ctx, func() {
		// The connection goes first, because Stop could wait for a mutex that nats.go holds during a request.
		js.Conn().Close()
		if w.consuming != nil {
			w.consuming.Stop()
		}
	})
	if fetched != nil {
		r.workers.Go(func() { w.fetchUntil(ctx, fetched) })
	}
}

// start creates the consumer. It returns the consumer if the worker has to fetch, and otherwise lets the library call the worker.
func (w *worker) start(ctx context.Context, js jetstream.JetStream, config jetstream.ConsumerConfig) (jetstream.Consumer, error) {
	switch w.text("mode") {
	case "push":
		consumer, err := js.CreateOrUpdatePushConsumer(ctx, w.stream.name, config)
		if err != nil {
			return nil, err
		}
		return nil, w.keep(consumer.Consume(w.handle))
	case "ordered":
		consumer, err := js.OrderedConsumer(ctx, w.stream.name, jetstream.OrderedConsumerConfig{FilterSubjects: w.filters()})
		if err != nil {
			return nil, err
		}
		return nil, w.keep(consumer.Consume(w.handle))
	}

	consumer, err := js.CreateOrUpdateConsumer(ctx, w.stream.name, config)
	if mode := w.text("mode"); err != nil || mode == "fetch" || mode == "nowait" {
		return consumer, err
	}
	options := []jetstream.PullConsumeOpt{jetstream.PullMaxMessages(batchSize)}
	if w.has("priority_policy") {
		options = append(options, jetstream.PullPriorityGroup(priorityGroup))
	}
	return nil, w.keep(consumer.Consume(w.handle, options...))
}

func (w *worker) keep(consuming jetstream.ConsumeContext, err error) error {
	w.consuming = consuming
	return err
}

const (
	batchSize = 5
	fetchWait = 2 * time.Second
	// patience is how long a worker with the option "cancel" waits before it cancels a fetch.
	patience = 700 * time.Millisecond
)

func (w *worker) fetchUntil(ctx context.Context, consumer jetstream.Consumer) {
	for ctx.Err() == nil {
		began, idle := time.Now(), true
		if batch, err := w.fetch(consumer); err == nil {
			for m := range batch.Messages() {
				w.handle(m)
				idle = false
			}
		}
		if idle {
			time.Sleep(fetchWait - time.Since(began))
		}
	}
}

func (w *worker) fetch(consumer jetstream.Consumer) (jetstream.MessageBatch, error) {
	switch {
	case w.has("priority_policy"):
		return consumer.Fetch(batchSize, jetstream.FetchMaxWait(fetchWait), jetstream.FetchPriorityGroup(priorityGroup))
	case w.has("cancel"):
		ctx, cancel := context.WithTimeout(context.Background(), fetchWait)
		time.AfterFunc(patience, cancel)
		return consumer.Fetch(batchSize, jetstream.FetchContext(ctx))
	case w.text("mode") == "nowait":
		return consumer.FetchNoWait(batchSize)
	}
	return consumer.Fetch(batchSize, jetstream.FetchMaxWait(fetchWait))
}

func (w *worker) handle(delivery jetstream.Msg) {
	about, err := delivery.Metadata()
	if err != nil {
		return // it is no delivery
	}
	fails := false
	stored := storedMessage{seq: about.Sequence.Stream}
	w.run.record(func() {
		m := w.run.identify(delivery.Subject(), delivery.Headers(), delivery.Data())
		stored.message = m
		switch {
		case m == nil:
		case strings.Contains(delivery.Subject(), pendingToken):
			m.cancelled = m.cancelled || w.stream.everRetains("workqueue") || w.stream.everRetains("interest")
		default:
			fails = w.has("nak") && w.ackPolicy() == "explicit" && w.got[m.id] == 0
			w.got[m.id]++
			w.done[m.id] = w.done[m.id] || !fails
			w.revived[m.id] = w.revived[m.id] || w.confirmed[stored] >= about.NumDelivered
		}
	})
	time.Sleep(w.duration("work"))
	switch {
	case fails:
		_ = delivery.Nak() // if this is lost, the message comes after the ack wait
	case w.ackPolicy() != "none" && delivery.DoubleAck(context.Background()) == nil:
		w.run.record(func() { w.confirmed[stored] = about.NumDelivered })
	}
}

// deleteConsumer deletes a consumer, and then stops its worker.
func (r *run) deleteConsumer(s step) {
	for _, reader := range r.receivers {
		if stop := r.stops[reader]; stop != nil && reader.name == s.name && !reader.ended {
			r.record(func() { reader.ended = true })
			_ = r.withStream(reader.stream.client, reader.stream, "owner", func(ctx context.Context, handle jetstream.Stream) error {
				return handle.DeleteConsumer(ctx, s.name) // the rules expect nothing of a consumer that may be deleted
			})
			stop()
		}
	}
}
