package verdict

import (
	"slices"

	"weir/linearizability/history"
	"weir/sim/internal/scenario"
	"weir/sim/plan"
)

// queue checks a stream with interest or work queue retention. A message stays until every matching consumer has acknowledged it and is
// then removed; one that reached max_deliver stays. A message that matches no consumer stays in a work queue but not in an interest stream.
//
// Without clocks that step, a consumer that is paused delivers nothing that is asked for meanwhile.
func queue(q *scenario.Queue, clock clocks) []Finding {
	j := &queueJudge{Queue: q}
	for _, d := range q.Deliveries[0] {
		if !clock.jump && q.Paused > 0 && d.Asked > q.Paused && d.At < clock.earliest(q.PausedUntil) {
			j.fail("queue-paused", d.At, "message %d was delivered, though the consumer was paused until %d", d.Number, q.PausedUntil)
		}
	}
	for i := range q.Spec.Consumers {
		j.deliveries(i)
	}
	for _, p := range q.Peeks {
		j.peek(p)
	}
	if q.Read {
		for number := 1; number <= len(q.Sent); number++ {
			j.final(number)
		}
	}
	return j.found
}

type queueJudge struct {
	*scenario.Queue
	found []Finding
}

func (j *queueJudge) fail(class string, at int64, format string, args ...any) {
	j.found = append(j.found, Finding{Class: class, At: at, Detail: j.Spec.Name + ": " + sprintf(format, args...)})
}

// deliveries: no message comes more often than max_deliver says, nor to a request that was made after its acknowledgement
// was confirmed.
func (j *queueJudge) deliveries(i int) {
	spec := &j.Spec.Consumers[i]
	counts, confirmed := map[int]int{}, map[int]int64{}
	for _, d := range j.Deliveries[i] {
		if !wants(spec, &j.Sent[d.Number-1]) {
			j.fail("queue-invented", d.At, "consumer %d got message %d, which it does not want", i, d.Number)
		}
		counts[d.Number]++
		if spec.MaxDeliver > 0 && max(d.Count, counts[d.Number]) > spec.MaxDeliver {
			j.fail("queue-max-deliver", d.At, "consumer %d got message %d %d times, as delivery %d; max_deliver is %d", i, d.Number,
				counts[d.Number], d.Count, spec.MaxDeliver)
		}
		if at, ok := confirmed[d.Number]; ok && d.Asked > at {
			j.fail("queue-redelivered", d.At, "consumer %d got message %d again, whose acknowledgement was confirmed at %d", i, d.Number, at)
		}
		if at, known := confirmed[d.Number]; d.Confirmed != history.Never && (!known || d.Confirmed < at) {
			confirmed[d.Number] = d.Confirmed
		}
	}
}

func wants(c *plan.QueueConsumer, m *scenario.QueueMessage) bool {
	return c.Key < 0 || c.Key == m.Key
}

// acked returns when a consumer first acknowledged a message, and when that was first confirmed.
func (j *queueJudge) acked(i, number int) (call, confirmed int64) {
	call, confirmed = history.Never, history.Never
	for _, d := range j.Deliveries[i] {
		if d.Number == number {
			call, confirmed = min(call, d.Acked), min(confirmed, d.Confirmed)
		}
	}
	return call, confirmed
}

// stays reports whether the message must have been there until a time: a consumer that wants it had not acknowledged it. In a
// work queue it stays also when its consumer is deleted, or when there is none.
func (j *queueJudge) stays(number int, until int64) bool {
	wanted := j.Spec.Work
	for i := range j.Spec.Consumers {
		call, _ := j.acked(i, number)
		switch {
		case !wants(&j.Spec.Consumers[i], &j.Sent[number-1]):
		case j.Spec.Work:
			wanted = wanted && call > until
		case i < len(j.Spec.Consumers)-1 || j.Dropped > until:
			wanted = wanted || call > until
		}
	}
	return wanted
}

// goes reports whether the message must have been gone from a time on: every consumer that wants it has acknowledged it or
// was deleted. done says of a consumer whether it has settled the message otherwise.
func (j *queueJudge) goes(number int, from int64, done func(*plan.QueueConsumer) bool) bool {
	wanted := false
	for i := range j.Spec.Consumers {
		c := &j.Spec.Consumers[i]
		if !wants(c, &j.Sent[number-1]) {
			continue
		}
		if i == len(j.Spec.Consumers)-1 && j.Revived && !j.Spec.Work {
			return false // the new consumer wants whatever it found
		}
		wanted = true
		_, confirmed := j.acked(i, number)
		deleted := i == len(j.Spec.Consumers)-1 && j.Gone < from
		if confirmed >= from && !(deleted && !j.Spec.Work) && (deleted || !done(c)) {
			return false
		}
	}
	return wanted || !j.Spec.Work
}

func (j *queueJudge) peek(p scenario.QueuePeek) {
	if !p.Found && j.stays(p.Number, p.Return) {
		j.fail("queue-lost", p.Return, "message %d was not there, though a consumer has not acknowledged it", p.Number)
	}
	if p.Found && j.goes(p.Number, p.Call, func(*plan.QueueConsumer) bool { return false }) {
		j.fail("queue-kept", p.Return, "message %d was there, though nobody wants it any more", p.Number)
	}
}

// final checks a message once no consumer has undelivered or unacknowledged messages. By then, consumers without max_deliver have
// acknowledged everything.
func (j *queueJudge) final(number int) {
	if j.Sent[number-1].Seq == 0 {
		return // it may have been stored late, or not at all
	}
	held := slices.Contains(j.Held, number)
	if held && j.goes(number, history.Never, func(c *plan.QueueConsumer) bool { return c.MaxDeliver <= 0 }) {
		j.fail("queue-kept", 0, "message %d is stored, though nobody wants it any more", number)
	}
	if !held && j.stays(number, history.Never-1) {
		j.fail("queue-lost", 0, "message %d is gone, though a consumer has not acknowledged it", number)
	}
}
