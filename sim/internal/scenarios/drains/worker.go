package drains

import (
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
)

// worker is one subscription that pulls jobs. The zero value has drained.
type worker struct {
	unsubscribe func()
	drainAt     time.Duration
}

// heldJob is a delivery that is being worked on. Until its ack, a wrong release can give the job to another worker.
type heldJob struct {
	client     *sites.Client
	ackSubject string
	doneAt     time.Duration
}

// drain ends the subscription. The jobs that its server has sent by then are still handled.
func (w *worker) drain() {
	if w.unsubscribe != nil {
		w.unsubscribe()
	}
	*w = worker{}
}

// step replaces the workers whose time is over, acks the jobs that are done, and lets a tick pass.
func (r *round) step() {
	for i := range r.workers {
		if w := &r.workers[i]; r.Now() >= w.drainAt {
			w.drain()
			*w = r.startWorker()
		}
	}

	done := func(h heldJob) bool { return r.Now() >= h.doneAt }
	for _, h := range r.held {
		if done(h) {
			h.client.Publish(h.ackSubject, nil)
		}
	}
	r.held = slices.DeleteFunc(r.held, done)
	r.Sleep(tick)
}

func (r *round) startWorker() worker {
	client := r.onFollower()
	r.inboxes++
	inbox := fmt.Sprintf("worker.%s.%d", r.stream, r.inboxes)
	batch := keyed.Pick(r.rand, 1, 5, 5, 100)
	request := fmt.Appendf(nil, `{"batch":%d,"max_bytes":%d,"expires":%d}`, batch, keyed.Pick(r.rand, 0, 0, 0, 1<<20), time.Second)
	pull := func() { client.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+r.stream+".W", inbox, request) }

	received := 0
	unsubscribe := client.Subscribe(inbox, "", func(m *sites.Message) {
		delivery, isJob := response.ParseDelivery([]byte(m.Reply))
		if !isJob {
			return
		}
		r.noteDelivery(m.Payload, delivery)
		r.held = append(r.held, heldJob{client: client, ackSubject: m.Reply, doneAt: r.Now() + r.millis(0, 150)})
		received++
		if received%batch == 0 {
			pull()
		}
	})
	pull()
	return worker{unsubscribe: unsubscribe, drainAt: r.Now() + r.millis(10, 200)}
}
