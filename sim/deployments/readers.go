package deployments

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/sim/internal/evidence"
)

// worker is the one healthy client of a consumer.
type worker struct {
	run *run
	*receiver
	js     jetstream.JetStream
	config jetstream.ConsumerConfig
	// consuming is set if the library calls the worker.
	// run.mu guards it. watched is the one whose end resume awaits.
	consuming, watched jetstream.ConsumeContext
	// reads has the time at which its connection has got each delivery, by the reply subject. run.mu guards it.
	reads map[string]time.Time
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
	w := &worker{run: r, receiver: r.receive(s, r.clientFor(s, from)), reads: map[string]time.Time{}}
	r.record(func() { w.stream, from.readers = from, append(from.readers, w.receiver) })
	q := r.ask(s, w.client, from)
	js := r.jetStream(w.client, from.site, s.name, append(r.follow(w.connection), w.noteReads)...)
	if s.has("once") {
		r.createResults(w.client, js)
	}

	var fetched jetstream.Consumer
	w.js, w.config = js, consumerConfig(s, w.user, time.Now())
	err := r.persist(func(ctx context.Context) (err error) {
		fetched, err = w.start(ctx)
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
	r.stops[w.receiver], r.running = stop, append(r.running, w)
	context.AfterFunc(ctx, func() {
		// The connection goes first, because Stop could wait for a mutex that nats.go holds during a request.
		js.Conn().Close()
		if consuming := w.library(); consuming != nil {
			consuming.Stop()
		}
	})
	if fetched != nil {
		r.workers.Go(func() { w.fetchUntil(ctx, fetched) })
	}
}

// start creates the consumer. It returns the consumer if the worker has to fetch, and otherwise lets the library call the worker.
func (w *worker) start(ctx context.Context) (jetstream.Consumer, error) {
	js, config := w.js, w.config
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
	if err != nil || w.fetches() {
		return consumer, err
	}
	options := []jetstream.PullConsumeOpt{jetstream.PullMaxMessages(batchSize)}
	if w.has("priority_policy") {
		options = append(options, jetstream.PullPriorityGroup(priorityGroup))
	}
	return nil, w.keep(consumer.Consume(w.handle, options...))
}

// resume follows a restore of the worker's stream. An application starts again if its library has given up on the deleted consumer.
func (w *worker) resume() {
	if w.ended != forever || w.text("mode") == "ordered" {
		return
	}
	if w.has("ephemeral", "mem_storage") {
		w.run.record(func() { w.ended = time.Now() }) // a backup need not have its consumer
		return
	}
	consuming := w.library()
	if consuming == nil || consuming == w.watched {
		return
	}
	closed := consuming.Closed()
	w.watched = consuming
	w.run.workers.Go(func() {
		select {
		case <-closed:
			for !w.js.Conn().IsClosed() && w.run.persist(func(ctx context.Context) error { return second(w.start(ctx)) }) != nil {
				time.Sleep(fetchWait)
			}
		case <-w.run.ctx.Done():
		}
	})
}

// resultsStream has what the workers of a site write with Weir-Once.
const resultsStream = "RESULTS"

func (r *run) createResults(who client, js jetstream.JetStream) {
	r.ask(step{verb: "results", name: resultsStream}, who, nil)
	config := jetstream.StreamConfig{Name: resultsStream, Subjects: []string{"o." + who.site + ".>"}}
	_ = r.persist(func(ctx context.Context) error { return second(js.CreateOrUpdateStream(ctx, config)) }) // or else there are no results
}

func (w *receiver) resultSubject(m *message) string {
	return fmt.Sprint("o.", w.site, ".", w.name, ".", m.id)
}

// results returns how many results a worker has stored for a message.
func (l *ledger) results(w *receiver, m *message) int {
	h, subject := l.history(evidence.Stream{Site: w.stream.site, Account: w.account(), Name: resultsStream}), w.resultSubject(m)
	return h.loadDuring(moment(forever), func(e *entry) bool { return e.subject == subject }).messages
}

func (w *worker) keep(consuming jetstream.ConsumeContext, err error) error {
	w.run.mu.Lock()
	defer w.run.mu.Unlock()
	w.consuming = consuming
	return err
}

func (w *worker) library() jetstream.ConsumeContext {
	w.run.mu.Lock()
	defer w.run.mu.Unlock()
	return w.consuming
}

const (
	batchSize = 5
	fetchWait = 2 * time.Second
	// patience is how long a worker with the option "cancel" waits before it cancels a fetch.
	patience = 700 * time.Millisecond
)

// fetches reports whether a worker asks for one batch at a time.
func (w *receiver) fetches() bool { return w.text("mode") == "fetch" || w.text("mode") == "nowait" }

func (w *worker) fetchUntil(ctx context.Context, consumer jetstream.Consumer) {
	for ctx.Err() == nil {
		began, idle := time.Now(), true
		// The ledger gets each message when it comes, and not when the worker has finished the one before.
		jobs := make(chan func(), batchSize)
		go func() {
			defer close(jobs)
			if batch, err := w.fetch(consumer); err == nil {
				for m := range batch.Messages() {
					jobs <- w.accept(m)
				}
			}
			answerDue := began.Add(transit / 2)
			if w.text("mode") == "fetch" || w.has("priority_policy") {
				answerDue = answerDue.Add(fetchWait)
			}
			if time.Now().After(answerDue) {
				w.run.record(func() { w.timeouts = append(w.timeouts, period{began, time.Now()}) })
			}
		}()
		for finish := range jobs {
			finish()
			idle = false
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
		time.AfterFunc(patience, func() {
			w.run.record(func() { w.timeouts = append(w.timeouts, moment(time.Now())) })
			cancel()
		})
		return consumer.Fetch(batchSize, jetstream.FetchContext(ctx))
	case w.text("mode") == "nowait":
		return consumer.FetchNoWait(batchSize)
	}
	return consumer.Fetch(batchSize, jetstream.FetchMaxWait(fetchWait))
}

func (w *worker) handle(delivery jetstream.Msg) { w.accept(delivery)() }

// accept notes a delivery in the ledger, and returns the work on it.
func (w *worker) accept(delivery jetstream.Msg) (finish func()) {
	about, err := delivery.Metadata()
	if err != nil {
		return func() {} // it is no delivery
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
			w.run.arrive(w.receiver, arrival{
				message: m, subject: delivery.Subject(), read: w.reads[delivery.Reply()], seq: stored.seq, deliveries: about.NumDelivered,
			})
			w.done[m.id] = w.done[m.id] || !fails
			w.revived[m.id] = w.revived[m.id] || w.confirmed[stored] >= about.NumDelivered
		}
	})
	return func() { w.finish(delivery, stored, about.NumDelivered, fails) }
}

func (w *worker) finish(delivery jetstream.Msg, stored storedMessage, deliveries uint64, fails bool) {
	time.Sleep(w.duration("work"))
	if w.has("once") && stored.message != nil && !strings.Contains(delivery.Subject(), pendingToken) {
		result := &nats.Msg{Subject: w.resultSubject(stored.message), Header: nats.Header{"Weir-Once": {delivery.Reply()}}}
		_ = w.js.Conn().PublishMsg(result) // the rules demand at most one result
	}
	switch {
	case fails:
		_ = delivery.Nak() // if this is lost, the message comes after the ack wait
	case w.ackPolicy() != "none" && delivery.DoubleAck(context.Background()) == nil:
		w.run.record(func() { w.confirmed[stored] = deliveries })
	}
}

// deleteConsumer deletes a consumer, and then stops its worker.
func (r *run) deleteConsumer(s step) {
	for _, reader := range r.receivers {
		if stop := r.stops[reader]; stop != nil && reader.name == s.name && reader.ended == forever {
			r.record(func() { reader.ended = time.Now() })
			_ = r.withStream(reader.stream.client, reader.stream, "owner", func(ctx context.Context, handle jetstream.Stream) error {
				return handle.DeleteConsumer(ctx, s.name) // the rules expect nothing of a consumer that may be deleted
			})
			stop()
		}
	}
}
