package failover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/sites"
)

const (
	// ackWait outlasts the strikes of a round. Until then, a job that a worker has seen comes again only after a NAK.
	ackWait = 15 * time.Second
	// workerBatch is the largest batch that a worker asks for.
	workerBatch = 8
)

// consumer is a consumer that the workers of all clients share, and what they have seen of it.
type consumer struct {
	name string
	// group is its priority group, or "".
	group string
	// supplyPerMille is the share that it gets of the messages that are drawn for it. With a low one, pull requests wait for long.
	supplyPerMille int

	pulls []*pull
	// jobs has the deliveries of each stream sequence, in the order in which they came.
	jobs map[uint64][]*delivery
}

// The answers of a worker to a delivery.
const (
	ack      = "+ACK"
	nak      = "-NAK"
	term     = "+TERM"
	progress = "+WPI"
)

// delayedNAK returns a NAK whose delay ends a little after a time. If the leader is struck at that time, the delay ends during the election,
// so that the next leader redelivers the job while the NAK is being repeated.
func (w *worker) delayedNAK(after time.Duration) string {
	delay := after - w.Now() + w.millis(1, keyed.Pick(w.rand, 5, 30, 250))
	return fmt.Sprintf(`%s {"delay":%d}`, nak, delay)
}

// delivery is one delivery of a job, and the answer of its worker.
type delivery struct {
	client *client
	// subject is the subject for its answer, and count its delivery count.
	subject string
	count   uint64
	// answer is what the worker has sent at answeredAt, or "". confirmedAt is when the server confirmed it, or 0.
	answer                  string
	answeredAt, confirmedAt time.Duration
}

func (d *delivery) finishesJob() bool { return d.answer == ack || d.answer == term }

func (d *delivery) refusesJob() bool { return strings.HasPrefix(d.answer, nak) }

func (d *delivery) String() string {
	if d.answer == "" {
		return fmt.Sprintf("delivery %d, which %s has not answered", d.count, d.client.name)
	}
	return fmt.Sprintf("delivery %d, for which %s sent %s at %v", d.count, d.client.name, d.answer, d.answeredAt)
}

func (r *round) addConsumers(admin *sites.Client) {
	r.consumers = []*consumer{
		{name: "busy", supplyPerMille: 1000},
		{name: "calm", supplyPerMille: 60},
		{name: "grouped", group: "workers", supplyPerMille: keyed.Pick(r.rand, 60, 500)},
	}
	for _, c := range r.consumers {
		c.jobs = map[uint64][]*delivery{}
		options := ""
		if c.group != "" {
			options = fmt.Sprintf(`,"priority_groups":[%q],"priority_policy":%q`, c.group, keyed.Pick(r.rand, "overflow", "prioritized"))
		}
		admin.API("$JS.API.CONSUMER.CREATE."+r.stream+"."+c.name, r.consumerConfig(c.name, c.name, options), nil)
	}
}

// consumerConfig returns the request that creates a consumer for one subject. options are JSON members, each after a comma.
func (r *round) consumerConfig(name, subject, options string) string {
	const format = `{"stream_name":%q,"config":{"durable_name":%q,"filter_subject":%q,"ack_policy":"explicit","ack_wait":%d,"max_ack_pending":5000%s}}`
	return fmt.Sprintf(format, r.stream, name, r.subject(subject), ackWait, options)
}

// worker has one pull request at a time.
type worker struct {
	*client
	consumer *consumer
	current  *pull
	// retained is a delivery whose ack is to make the next pull request, or nil.
	retained *delivery
}

func (w *worker) act() {
	if w.gone() || w.current != nil && !w.current.ended() {
		return
	}
	// An immediate retry after an empty answer would only burn time.
	if w.current != nil && w.current.messages == 0 && w.Now()-w.current.heardAt < 50*time.Millisecond {
		return
	}

	t := w.drawTerms()
	if d := w.retained; d != nil {
		w.retained = nil
		w.current = w.newPull(w.consumer.name, t, w.take)
		d.answer = ack
		d.answeredAt = w.Now()
		w.conn.PublishRequest(d.subject, w.current.inbox, []byte("+NXT "+t.String()))
	} else {
		w.current = w.pull(w.consumer.name, t, w.take)
	}
	w.consumer.pulls = append(w.consumer.pulls, w.current)
}

func (w *worker) drawTerms() terms {
	t := terms{Batch: w.rand.Between(1, workerBatch), Group: w.consumer.group}
	if w.rand.Chance(250) {
		t.MaxBytes = w.rand.Between(250, 900)
	}

	switch w.rand.Below(8) {
	case 0:
		t.NoWait = true
	case 1, 2:
		t.Expires = w.millis(100, 3000)
	case 3, 4:
		t.Expires = w.millis(1000, 8000)
		t.Heartbeat = w.millis(100, 500)
	}
	return t
}

// take judges a delivery, and decides on the answer.
func (w *worker) take(p *pull, m *sites.Message) {
	d := w.consumer.record(p, m)
	// A redelivery is kept for longer, so that a repeat of the NAK before it would find it unanswered.
	redelivered := d.count > 1
	switch {
	case !w.loaded:
		w.answerLater(d, ack, 0)
	case w.Now() < w.postponeUntil && !redelivered:
		w.answerLater(d, w.delayedNAK(w.postponeUntil), 0)
	case w.rand.Chance(30) || redelivered && w.rand.Chance(300):
		// The worker abandons the job.
	case w.retained == nil && p.ended() && w.rand.Chance(400):
		w.retained = d
	case redelivered:
		w.answerLater(d, ack, w.millis(0, 300))
	default:
		w.answerLater(d, keyed.Pick(w.rand, ack, ack, ack, ack, ack, nak, nak, term, progress), w.millis(0, keyed.Pick(w.rand, 0, 0, 100)))
	}
}

// record judges a delivery by the earlier ones of its job, and returns it.
func (c *consumer) record(p *pull, m *sites.Message) *delivery {
	r := p.client.round
	meta, ok := response.ParseDelivery([]byte(m.Reply))
	if !ok {
		r.Fail("consumer-invented", "%v has got a message with the reply subject %q", p, m.Reply)
	}

	ackWaitsRun := r.Now() < r.began+ackWait
	for _, earlier := range c.jobs[meta.StreamSeq] {
		class := ""
		switch {
		case earlier.count == meta.Count:
			class = "consumer-count"
		case earlier.finishesJob() && earlier.confirmedAt != 0 && earlier.confirmedAt < p.sentAt:
			class = "consumer-redelivered"
		case ackWaitsRun && earlier.count+1 == meta.Count && !earlier.refusesJob():
			class = "ack-misapplied"
		case earlier.finishesJob() && !earlier.client.ackExcused(earlier.answeredAt):
			class = ackLost
		default:
			continue
		}
		r.Fail(class, "%s has got delivery %d of job %d of %s, after %v", p.client.name, meta.Count, meta.StreamSeq, c.name, earlier)
	}

	d := &delivery{client: p.client, subject: m.Reply, count: meta.Count}
	c.jobs[meta.StreamSeq] = append(c.jobs[meta.StreamSeq], d)
	return d
}

// unsentAck is an answer to a delivery that its worker sends at a time.
type unsentAck struct {
	delivery *delivery
	answer   string
	at       time.Duration
}

func (c *client) answerLater(d *delivery, answer string, delay time.Duration) {
	c.unsentAcks = append(c.unsentAcks, unsentAck{delivery: d, answer: answer, at: c.Now() + delay})
}

// sendDueAcks sends the answers whose time has come. A third of them ask for a confirmation.
func (r *round) sendDueAcks() {
	r.unsentAcks = slices.DeleteFunc(r.unsentAcks, func(a unsentAck) bool {
		d, c := a.delivery, a.delivery.client
		if r.Now() < a.at {
			return false
		}
		if c.gone() {
			return true
		}

		d.answer = a.answer
		d.answeredAt = r.Now()
		if !r.rand.Chance(330) {
			c.conn.Publish(d.subject, []byte(a.answer))
			return true
		}
		c.ask(r.ofStream, a.answer+" on "+d.subject, d.subject, nil, []byte(a.answer), func(*sites.Message) bool {
			d.confirmedAt = r.Now()
			return true
		})
		return true
	})
}

// sweepConsumers fetches and acknowledges all that the consumers have left: first what is due now, and then what the ack wait brings back.
// That shows the acks and NAKs which were lost.
func (r *round) sweepConsumers(inspector *client) {
	for _, c := range r.consumers {
		inspector.sweep(c, func(*delivery) {})
	}
	r.awaitAnswers()

	r.Sleep(ackWait + answerBound)
	for _, t := range r.teams {
		t.fetchOverdue(inspector)
	}
	for _, c := range r.consumers {
		inspector.sweep(c, func(previous *delivery) {
			if previous.refusesJob() && !previous.client.ackExcused(previous.answeredAt) {
				r.Fail(ackLost, "a job of %s has come back only with the ack wait, after %v", c.name, previous)
			}
		})
	}
	r.awaitAnswers()
}

// sweep fetches until the consumer has nothing to deliver. For a redelivery, it calls follows with the delivery just before, if a client
// has seen that.
func (c *client) sweep(from *consumer, follows func(previous *delivery)) {
	take := func(p *pull, m *sites.Message) {
		d := from.record(p, m)
		meta, _ := response.ParseDelivery([]byte(m.Reply))
		for _, earlier := range from.jobs[meta.StreamSeq] {
			if earlier.count+1 == d.count {
				follows(earlier)
			}
		}
		c.answerLater(d, ack, 0)
	}

	for !c.Failed() {
		p := c.pull(from.name, terms{Batch: 1000, Expires: 300 * time.Millisecond, Group: from.group}, take)
		c.await(patience, p.ended)
		if p.messages == 0 {
			return
		}
	}
}

// judgeJob checks, after the sweeps, that a worker has finished the stored message. Otherwise something else has.
func (r *round) judgeJob(subject string, seq uint64) {
	for _, c := range r.consumers {
		if subject == r.subject(c.name) && !slices.ContainsFunc(c.jobs[seq], (*delivery).finishesJob) {
			r.Fail("consumer-lost", "%s no longer delivers job %d, which no worker has finished; they have seen %v", c.name, seq, c.jobs[seq])
		}
	}
}
