package application

import (
	"fmt"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// withheldMax is for how long pull requests may end empty, without a fault, while their consumer has a message to deliver.
const withheldMax = 30 * time.Second

// consumer is what the workers of a group share.
type consumer struct {
	name    string
	workers []*worker
	jobs    map[*message]jobState
	arrived map[delivery]bool
	pulls   []*pullRequest
	// busy counts the workers that process a message. idleSince is when one last finished a new message.
	busy      int
	idleSince time.Duration
	// wantedSince is when a publisher first sent a message after the last new one arrived.
	wantedSince time.Duration
	// withheldSince is when the present series of empty pull requests began, or 0; see withheldMax.
	withheldSince time.Duration
	// slowest is the longest time from the first attempt to publish a message to a delivery that was needed.
	slowest time.Duration
	// latest has the highest number that has arrived from each publisher, and overtaken counts the messages that came after a higher one.
	latest    map[*client]int
	overtaken int
}

func newConsumer(name string) *consumer {
	return &consumer{name: name, jobs: map[*message]jobState{}, arrived: map[delivery]bool{}, latest: map[*client]int{}, wantedSince: never}
}

// jobState is how far the workers of a consumer have got with a message.
type jobState string

const (
	unseen jobState = ""
	taken  jobState = "taken"
	// dropped means that its worker has sent a NAK or was killed.
	dropped  jobState = "dropped"
	finished jobState = "finished"
)

// delivery is the first, second or a later delivery of a message.
type delivery struct {
	message *message
	number  uint64
}

// needs reports whether the workers depend on a further delivery of a message.
func (c *consumer) needs(m *message) bool { return c.jobs[m] == unseen || c.jobs[m] == dropped }

func (c *consumer) drop(m *message) {
	if c.jobs[m] == taken {
		c.jobs[m] = dropped
	}
}

// worker processes and answers messages one by one. Its puller asks for them.
type worker struct {
	*client
	draws *keyed.Rand
	// queue is what has arrived and is not yet handled. It begins with the message that is being processed.
	queue                []arrival
	workTimer, pullTimer timer
	// request is nil unless the worker waits for messages.
	request  *pullRequest
	pulledAt time.Duration
}

// launch starts the worker's program, which first waits for its connection.
func (w *worker) launch() {
	w.WhenReady(func() {
		w.puller = &consumeCall{worker: w}
		if w.g.Fetches() {
			w.puller = &fetchLoop{worker: w}
		}
		w.puller.start()
	})
}

// kill ends the worker's program for a time. The messages that it holds get no answer.
func (w *worker) kill(lasts time.Duration) {
	r, c := w.r, w.g.consumer
	if len(w.queue) > 0 {
		m := w.queue[0].message
		r.tell(r.now(), w.name, "dies while it works on message %d of %s", m.number, m.from.name)
		c.busy--
		c.idleSince = r.now()
	}
	for _, a := range w.queue {
		c.drop(a.message)
	}
	// Nobody pulls meanwhile, so the servers withhold nothing.
	c.withheldSince = 0

	w.queue, w.puller = nil, nil
	w.workTimer.stop()
	w.pullTimer.stop()
	w.orphanRequest()
	w.Kill()
	r.after(lasts, func() {
		w.Restart()
		w.launch()
	})
}

// checkRefusal fails the run if no fault can explain a refusal. The checker of answers cannot judge the overlapping requests of Consume.
func (w *worker) checkRefusal(a arrival) {
	if len(w.r.struck) == 0 && !w.r.slowCluster() {
		w.r.Wrong("unserved", "a pull request of %s was answered with %q before any fault of a server", w.name, a.text)
	}
	w.checkWithheld()
}

// checkWithheld fails the run if the consumer is stuck. Its messages would otherwise count as still waiting, like those of slow workers.
func (w *worker) checkWithheld() {
	r, c := w.r, w.g.consumer
	state, _ := r.World.Invariants.Consumer(r.groupOf(w.g.stream), c.name)
	switch {
	case state == nil || !state.Deliverable():
		c.withheldSince = 0
	case c.withheldSince == 0 || r.underFault(period{c.withheldSince, r.now()}):
		c.withheldSince = r.now()
	case r.now()-c.withheldSince >= withheldMax:
		r.Wrong("never-delivered", "%s has messages for %q, but its pull requests have ended empty for %v without a fault",
			w.g.Stream, r.q.ClientName(w.g.index), withheldMax)
		c.withheldSince = 0
	}
}

func (w *worker) leaderTerm() uint64 {
	_, term := w.r.World.Invariants.StreamLeader(w.g.stream.StreamName())
	return term
}

// receive takes all that reaches the worker's inbox.
func (w *worker) receive(answer *scenario.Answer) {
	var a arrival
	switch m := w.r.messageOf(answer.Payload); {
	case answer.Status != 0:
		a = statusOf(answer)
	case m == nil || m.from.g.stream != w.g.stream:
		w.r.Wrong("unknown-message", "%s got %.40q, which nobody has published to that stream", w.name, answer.Payload)
		return
	default:
		a = w.noteDelivery(m, answer.Reply)
	}
	w.advanceRequest(a)
	if w.r.done {
		return // an ack would change the stream while it is read back
	}
	if a.status == statusExpired {
		w.lastError = ""
		w.checkWithheld()
	} else if a.refusesService() {
		w.checkRefusal(a)
	}

	w.puller.arrived(a)
	w.queue = append(w.queue, a)
	if len(w.queue) == 1 {
		w.process()
	}
}

func (w *worker) noteDelivery(m *message, reply []byte) arrival {
	r, c := w.r, w.g.consumer
	w.noteCall(w.pulledAt, fmt.Sprintf("gets message %d of %s", m.number, m.from.name), false)
	w.lastError, c.withheldSince = "", 0
	if d, ok := response.ParseDelivery(reply); ok {
		c.arrived[delivery{m, d.Count}] = true
	}

	if c.jobs[m] != unseen {
		w.g.duplicates++
	} else if m.number < c.latest[m.from] {
		c.overtaken++
	}
	c.latest[m.from] = max(c.latest[m.from], m.number)

	needed := c.needs(m)
	if needed {
		if c.busy == 0 || w.g.Work == 0 {
			r.noteStall(w.g, r.q.ClientName(w.g.index), max(c.idleSince, min(c.wantedSince, m.due)))
		}
		c.jobs[m], c.wantedSince, c.idleSince = taken, never, r.now()
		c.slowest = max(c.slowest, r.now()-m.sent)
	}
	return arrival{message: m, reply: string(reply), needed: needed}
}

// process handles the statuses at the head of the queue, and begins to work on the next message.
func (w *worker) process() {
	for len(w.queue) > 0 && w.queue[0].message == nil {
		w.dequeue()
	}
	if len(w.queue) == 0 {
		return
	}

	w.g.consumer.busy++
	w.workTimer.set(w.r, w.g.Work, func() {
		w.g.consumer.busy--
		w.answer(w.queue[0])
		w.dequeue()
		w.process()
	})
}

func (w *worker) dequeue() {
	a := w.queue[0]
	w.queue = w.queue[1:]
	w.puller.handled(a)
}

// answer sends an ack or a NAK, and waits for no confirmation.
func (w *worker) answer(a arrival) {
	c := w.g.consumer
	if a.needed {
		c.idleSince = w.r.now()
	}
	if w.draws.Below(1_000_000) < w.g.NakPerMillion {
		c.drop(a.message)
		w.Publish(scenario.Request{Subject: a.reply, Body: []byte("-NAK")})
		return
	}
	c.jobs[a.message] = finished
	w.Publish(scenario.Request{Subject: a.reply, Body: []byte("+ACK")})
}

// noteStarved records a stall of workers that no new message has ended.
func (r *run) noteStarved(g *group, remedy string) {
	if c := g.consumer; c.busy == 0 && c.wantedSince != never {
		r.noteOpenStall(g, r.q.ClientName(g.index), max(c.idleSince, c.wantedSince), remedy)
		c.wantedSince = never
	}
}

// noteStillWaiting counts the time for which a message has waited in vain. The longest wait of all would otherwise meet any expectation.
func (r *run) noteStillWaiting(g *group, m *message) {
	c, end := g.consumer, r.q.Duration+drainTime
	c.slowest = max(c.slowest, end-m.sent)
	if c.busy == 0 {
		g.stall = max(g.stall, end-max(c.idleSince, m.due))
		r.noteCutOff(g, raiseDuration)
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
