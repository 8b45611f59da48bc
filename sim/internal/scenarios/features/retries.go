package features

import (
	"fmt"

	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

const (
	retryJobs        = 4
	retryAckWait     = 200 * millisecond
	retryPauseMillis = 100
	// starvingStreak is the number of deliveries in a row that outlasts an ack wait on any clock, twice over.
	starvingStreak = 2 * (retryAckWait + plan.ClockSlack) / (retryPauseMillis * millisecond)
)

// retries checks that every due message is delivered while another is always refused. A worker abandons all jobs. The next one fetches
// them one by one, and refuses the first whenever it comes.
type retries struct {
	script
	acked map[uint64]bool
	// streak counts the consecutive consumer sequences, up to last, that have gone to the refused job.
	streak int64
	last   uint64
}

// retrySteps returns the steps of the check, on a stream of its own.
func retrySteps(client scenario.Client, p *plan.Plan) []func(func()) {
	// A clock that steps can put the timeouts of the jobs off.
	if plan.ClocksOf(p).Jump {
		return nil
	}

	r := &retries{script: script{client: client}, acked: map[uint64]bool{}}
	steps := []func(func()){ensureStream(client, p, "RETRIES", ""), ensureConsumer(client, "RETRIES.c", retryAckWait, "")}
	for last := range retryJobs {
		job := scenario.Request{Subject: "RETRIES.x", Header: fmt.Appendf(nil, "NATS/1.0\r\nNats-Expected-Last-Sequence: %d\r\n\r\n", last)}
		steps = append(steps, func(done func()) { r.call(job, wrongLastSequence, func(*reply) { done() }) })
	}
	return append(steps, r.abandon, r.work)
}

func (r *retries) pull(batch int, each func(response.Delivery, *scenario.Answer), done func()) {
	p := scenario.Pull{Consumer: "RETRIES.c", Inbox: "_B.r", Batch: batch, ExpiresNanos: second, Each: func(a *scenario.Answer) {
		if d, ok := response.ParseDelivery(a.Reply); ok {
			each(d, a)
		}
	}}
	r.client.WhenReady(func() { r.client.Pull(p, func(*scenario.Answer) { done() }) })
}

// abandon fetches until all jobs are pending, and answers none.
func (r *retries) abandon(done func()) {
	all := false
	r.pull(retryJobs, func(d response.Delivery, _ *scenario.Answer) { all = all || d.StreamSeq == retryJobs }, func() {
		if all {
			done()
		} else {
			r.retry(func() { r.abandon(done) })
		}
	})
}

func (r *retries) work(done func()) {
	r.pull(1, r.answer, func() {
		starved := r.streak >= starvingStreak
		r.expect(!starved, "consumer-starved", "RETRIES: the refused job came %d times in a row, while %d others were due",
			r.streak, retryJobs-1-len(r.acked))
		if starved || len(r.acked) == retryJobs-1 || r.client.Rotten() {
			done()
			return
		}
		r.after(retryPauseMillis, func() { r.work(done) })
	})
}

func (r *retries) answer(d response.Delivery, a *scenario.Answer) {
	if d.StreamSeq != 1 {
		r.acked[d.StreamSeq] = true
		r.client.Respond(a, "+ACK")
		return
	}

	if d.ConsumerSeq != r.last+1 {
		r.streak = 0
	}
	r.streak, r.last = r.streak+1, d.ConsumerSeq
	r.client.Respond(a, "-NAK")
}
