package application

import (
	"fmt"
	"time"

	"weir/sim/internal/scenario"
)

// pullRetryWait is how long a worker waits after a pull request has ended with an error.
const pullRetryWait = 100 * time.Millisecond

// withheldMax is for how long pull requests may expire empty, without a fault, while their consumer has a message to deliver.
const withheldMax = 30 * time.Second

// consumer is what the workers of a group share.
type consumer struct {
	name     string
	received map[*message]bool
	pulls    []*pullRequest
	// busy counts the workers that process a message. idleSince is when one last finished a new message.
	busy      int
	idleSince time.Duration
	// wantedSince is when a publisher first sent a message after the last new one arrived.
	wantedSince time.Duration
	// withheldSince is when the present series of empty pull requests began, or 0; see withheldMax.
	withheldSince time.Duration
	// slowest is the longest time from the first attempt to publish a message to its first delivery.
	slowest time.Duration
	// latest has the highest number that has arrived from each publisher, and overtaken counts the messages that came after a higher one.
	latest    map[*client]int
	overtaken int
}

// worker pulls a batch, processes and acknowledges its messages one by one, and pulls again.
type worker struct {
	*client
	pulling  bool
	pulledAt time.Duration
	queue    []delivery
}

type delivery struct {
	reply string
	first bool
}

func (w *worker) pull() {
	const expired = 408
	if w.r.done || w.pulling || len(w.queue) > 0 {
		return
	}

	w.pulling, w.pulledAt = true, w.r.now()
	p := scenario.Pull{
		Consumer: w.g.Stream + "." + w.g.consumer.name, Inbox: "_W.pull", Batch: w.g.Batch, ExpiresNanos: int64(w.g.Timeout), Each: w.receive,
	}
	request, term := &pullRequest{period: period{w.pulledAt, never}}, w.leaderTerm()
	w.g.consumer.pulls = append(w.g.consumer.pulls, request)
	w.Pull(p, func(last *scenario.Answer) {
		request.to, request.abandoned = w.r.now(), last == nil
		request.smooth = last != nil && last.Status == 0 && w.leaderTerm() == term

		wait := time.Duration(0)
		switch {
		case w.r.done:
		case last == nil && w.Connection() == 0:
			w.failed("disconnected")
		case last == nil:
			w.failed("timeout")
		case last.Status != 0 && last.Status != expired:
			w.failed(statusText(last))
			wait = pullRetryWait
		default:
			w.lastError = ""
			if last.Status == expired {
				w.checkExpired()
			}
		}
		w.r.after(wait, func() {
			w.pulling = false
			w.pull()
		})
	})
}

// checkExpired fails the run if the consumer is stuck. Its messages would otherwise count as still waiting, like those of slow workers.
func (w *worker) checkExpired() {
	r, c := w.r, w.g.consumer
	state, _ := r.World.Invariants.Consumer(r.groupOf(w.g.stream), c.name)
	switch {
	case state == nil || !state.Deliverable():
		c.withheldSince = 0
	case c.withheldSince == 0 || r.underFault(period{c.withheldSince, r.now()}):
		c.withheldSince = r.now()
	case r.now()-c.withheldSince >= withheldMax:
		r.Wrong("never-delivered", "%s has messages for %q, but its pull requests have expired empty for %v without a fault",
			w.g.Stream, r.q.ClientName(w.g.index), withheldMax)
		c.withheldSince = 0
	}
}

func (w *worker) leaderTerm() uint64 {
	_, term := w.r.World.Invariants.StreamLeader(w.g.stream.StreamName())
	return term
}

func (w *worker) receive(a *scenario.Answer) {
	r, c := w.r, w.g.consumer
	m := r.messageOf(a.Payload)
	if m == nil || m.from.g.stream != w.g.stream {
		r.Wrong("unknown-message", "%s got %.40q, which nobody has published to that stream", w.name, a.Payload)
		return
	}

	w.noteCall(w.pulledAt, fmt.Sprintf("gets message %d of %s", m.number, m.from.name), false)
	c.withheldSince = 0
	first := !c.received[m]
	if first {
		w.noteFirstDelivery(m)
	} else {
		w.g.duplicates++
	}
	if r.done {
		return // an ack would change the stream while it is read back
	}
	w.queue = append(w.queue, delivery{string(a.Reply), first})
	if len(w.queue) == 1 {
		c.busy++
		w.process()
	}
}

func (w *worker) noteFirstDelivery(m *message) {
	r, c := w.r, w.g.consumer
	if c.busy == 0 || w.g.Work == 0 {
		r.noteStall(w.g, r.q.ClientName(w.g.index), max(c.idleSince, min(c.wantedSince, m.due)), true)
	}
	c.received[m], c.wantedSince, c.idleSince = true, never, r.now()
	c.slowest = max(c.slowest, r.now()-m.sent)

	if m.number < c.latest[m.from] {
		c.overtaken++
	}
	c.latest[m.from] = max(c.latest[m.from], m.number)
}

func (w *worker) process() {
	w.r.after(w.g.Work, func() {
		if w.r.done {
			return
		}
		c, d := w.g.consumer, w.queue[0]
		w.queue = w.queue[1:]
		w.Publish(scenario.Request{Subject: d.reply, Body: []byte("+ACK")})
		if d.first {
			c.idleSince = w.r.now()
		}

		if len(w.queue) > 0 {
			w.process()
			return
		}
		c.busy--
		w.pull()
	})
}

// noteStarved records a stall of workers that no new message has ended.
func (r *run) noteStarved(g *group) {
	if c := g.consumer; c.busy == 0 && c.wantedSince != never {
		r.noteStall(g, r.q.ClientName(g.index), max(c.idleSince, c.wantedSince), false)
		c.wantedSince = never
	}
}

// hasWork reports whether the consumer of a group may still deliver something.
func (r *run) hasWork(g *group) bool {
	if g.consumer == nil {
		return false
	}
	state, known := r.World.Invariants.Consumer(r.groupOf(g.stream), g.consumer.name)
	return !known || state != nil && (state.NumPending() > 0 || state.NumAckPending() > 0)
}
