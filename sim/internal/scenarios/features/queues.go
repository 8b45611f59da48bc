package features

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"weir/linearizability/history"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// QueuesRow is work queues and streams with interest retention.
var QueuesRow = scenario.Row{
	Name: "queues", PerMille: 300,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	Plants:   []string{plan.RemovedOnDelivery, plan.InterestRace, plan.UnwantedKept, plan.DeliveriesForgot, plan.PauseEndsEarly},
	In:       func(p *plan.Plan) bool { return len(p.Queues) > 0 },
	Draw:     drawQueues,
	Start:    startQueues,
}

func drawQueues(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	for i := range r.Between(1, plan.QueuesMax) {
		q := plan.Queue{
			Name: fmt.Sprintf("QUEUE%d", i), Work: r.Chance(500), Count: r.LogBetween(4, 60), Keys: r.Between(1, 3),
			AtMillis: int64(r.Below(int(p.HealMillis/2) + 1)), EveryMillis: int64(r.LogBetween(1, 200)),
		}
		if p.Nodes > 1 {
			q.Replicas = keyed.Pick(r, 1, 3, 3)
			if plan.DestroysData(p) {
				q.Replicas = 3
			}
			for range r.Below(4) {
				q.StepMillis = append(q.StepMillis, int64(r.Below(int(p.HealMillis)+1)))
			}
		}
		drawQueueConsumers(&q, r)
		if r.Chance(250) {
			q.DropMillis = q.AtMillis + int64(r.Below(int(q.EveryMillis)*q.Count+1000))
		}
		if r.Chance(300) {
			q.PauseMillis = q.AtMillis + int64(r.Below(int(q.EveryMillis)*q.Count+1000))
			q.PauseForMillis = int64(r.LogBetween(100, 5_000))
		}
		p.Queues = append(p.Queues, q)
	}
}

// drawQueueConsumers draws the consumers. A work queue gets one per subject, for some or all subjects, or a single one for all; an interest stream
// gets arbitrary ones.
func drawQueueConsumers(q *plan.Queue, r *keyed.Rand) {
	keys := []int{-1}
	switch {
	case q.Work && r.Chance(500):
		keys = keys[:0]
		for key := range r.Between(1, q.Keys) {
			keys = append(keys, key)
		}
	case !q.Work:
		for range r.Between(0, 2) {
			keys = append(keys, keyed.Pick(r, -1, r.Below(q.Keys)))
		}
		if r.Chance(300) {
			keys[0] = r.Below(q.Keys)
		}
	}
	for _, key := range keys {
		q.Consumers = append(q.Consumers, plan.QueueConsumer{
			Key: key, AckWaitMillis: int64(r.LogBetween(50, 2_000)), MaxDeliver: keyed.Pick(r, -1, -1, 1, 2, 3),
			VanishPerMille: uint64(r.Below(300)), NakPerMille: uint64(r.Below(200)),
		})
	}
}

func startQueues(e *scenario.Env) scenario.Running {
	var queues []*Queue
	for i := range e.Plan.Queues {
		q := StartQueue(e.Admin(), &e.Plan.Queues[i])
		for k := range q.poisons {
			q.poisons[k] = NewPoison(e.Plan, q.consumer(k))
		}
		queues = append(queues, q)
	}

	return scenario.Running{
		Seen: queues,
		Done: func() bool { return !slices.ContainsFunc(queues, func(q *Queue) bool { return !q.Done() }) },
		ReadBack: func() {
			for _, q := range queues {
				q.ReadBack()
			}
		},
		Judge: func() {
			for _, q := range queues {
				judgeQueue(q, plan.ClocksOf(e.Plan), e.WrongAt)
			}
		},
	}
}

// Queue holds the observations of a stream with interest or work queue retention. Its messages are numbered from 1 in publish order; the
// payload is the number.
type Queue struct {
	client scenario.Client
	Spec   *plan.Queue
	// Sent are the messages, by number less 1.
	Sent []QueueMessage
	// Deliveries are by consumer, in the order in which they came.
	Deliveries [][]QueueDelivery
	// Peeks are reads of single messages.
	Peeks []QueuePeek
	// Dropped is when the deletion of the last consumer was asked for, Gone when it was confirmed; history.Never: not yet.
	Dropped, Gone int64
	// Revived says that the last consumer exists again at the end, because a request to create it was carried out after its deletion.
	Revived bool
	// Paused is when it was confirmed that the first consumer is paused, PausedUntil when that ends; 0: it was not.
	Paused, PausedUntil int64
	// Settled says that every consumer has nothing left to deliver, and nothing that waits for an ack.
	Settled bool
	// Read says that the stream was read back; Held are the numbers of the messages that it holds.
	Read bool
	Held []int

	poisons   []Poison // by consumer
	finished  bool     // the publisher and all workers have ended
	published bool     // no message is to come
	// repeated says that a request to create something was sent more than once, so that a copy of it may still be on its way.
	repeated bool
}

// QueueMessage is a message that was published.
type QueueMessage struct {
	// Key is the number of its subject, Seq its sequence; 0 when the outcome is not known.
	Key int
	Seq uint64
	// Return is when it was acknowledged to the publisher.
	Return int64
}

// QueueDelivery is a delivery of a message, and what the client answered.
type QueueDelivery struct {
	// Number is that of the message, Count that of the delivery. Asked is when messages were asked for.
	Number, Count int
	Asked, At     int64
	// Acked is when the message was acknowledged, Confirmed when that was answered; history.Never: it was not.
	Acked, Confirmed int64

	reply string
}

// QueuePeek is a read of a message by its sequence.
type QueuePeek struct {
	// Number is that of the message.
	Number       int
	Call, Return int64
	Found        bool
}

// StartQueue schedules the creation of a queue and the step-downs of its leader.
func StartQueue(client scenario.Client, spec *plan.Queue) *Queue {
	q := &Queue{client: client, Spec: spec, Dropped: history.Never, Gone: history.Never}
	q.Deliveries = make([][]QueueDelivery, len(spec.Consumers))
	q.poisons = make([]Poison, len(spec.Consumers))
	client.Go(q.story)
	for _, at := range spec.StepMillis {
		client.At(at*1_000_000, func() {
			client.Once(scenario.Request{Subject: "$JS.API.STREAM.LEADER.STEPDOWN." + spec.Name}, func(*scenario.Answer) {})
		})
	}
	return q
}

// Done reports whether the publisher and all workers have finished.
func (q *Queue) Done() bool { return q.finished }

// story creates the queue, and runs the publisher, a worker for each consumer, and the changes that the plan asks for.
func (q *Queue) story() {
	q.client.SleepUntil(q.Spec.AtMillis * millisecond)
	q.create()

	parts := []func(){q.publish}
	for i := range q.Spec.Consumers {
		q.createConsumer(i)
		parts = append(parts, func() { q.work(i) })
	}
	if q.Spec.PauseMillis > 0 {
		parts = append(parts, func() { q.client.Go(q.pause) }) // The queue may finish before the pause is due.
	}
	if q.Spec.DropMillis > 0 {
		parts = append(parts, q.drop)
	}
	q.client.All(parts...)
	q.finished = true
}

// insist is like Client.Ensure, but notes whether the request was repeated.
func (q *Queue) insist(endpoint string, config object) {
	for {
		a := q.client.Request(apiRequest(endpoint, config))
		if a.Succeeded() {
			return
		}

		q.repeated = true
		if answered := a != nil && a.Status != response.NoResponders; answered {
			q.client.Retry()
		} else {
			q.client.Pause()
		}
	}
}

func (q *Queue) create() {
	retention := "interest"
	if q.Spec.Work {
		retention = "workqueue"
	}
	config := map[string]any{
		"name": q.Spec.Name, "subjects": []string{q.Spec.Name + ".>"}, "retention": retention, "storage": "file",
		"allow_direct": true, "num_replicas": max(q.Spec.Replicas, 1),
	}
	q.insist("STREAM.CREATE."+q.Spec.Name, config)
}

func (q *Queue) consumer(i int) string { return q.Spec.Name + ".q" + strconv.Itoa(i) }

func (q *Queue) createConsumer(i int) {
	c := &q.Spec.Consumers[i]
	config := map[string]any{
		"durable_name": "q" + strconv.Itoa(i), "ack_policy": "explicit", "deliver_policy": "all",
		"ack_wait": c.AckWaitMillis * 1_000_000, "max_deliver": c.MaxDeliver, "max_ack_pending": 1000,
	}
	if c.Key >= 0 {
		config["filter_subject"] = q.Spec.Subject(c.Key)
	}
	q.insist("CONSUMER.DURABLE.CREATE."+q.consumer(i), map[string]any{"stream_name": q.Spec.Name, "config": config})
}

func (q *Queue) publish() {
	for number := 1; number <= q.Spec.Count; number++ {
		key := int(q.client.Key().Below(uint64(q.Spec.Keys), "queue", uint64(number)))
		q.Sent = append(q.Sent, QueueMessage{Key: key, Return: history.Never})

		a := q.client.Request(scenario.Request{Subject: q.Spec.Subject(key), Body: []byte(strconv.Itoa(number))})
		if ack, ok := succeeded(a); ok {
			q.Sent[number-1].Seq, q.Sent[number-1].Return = ack.Seq, q.client.Now()
		}
		q.client.Sleep(time.Duration(q.Spec.EveryMillis) * time.Millisecond)
	}
	q.published = true
}

// pause pauses the first consumer.
func (q *Queue) pause() {
	q.client.SleepUntil(q.Spec.PauseMillis * millisecond)
	until := q.client.Now() + q.Spec.PauseForMillis*millisecond
	date := time.Unix(0, world.Epoch+until).UTC().Format(time.RFC3339Nano)

	a := q.client.Request(scenario.API("CONSUMER.PAUSE."+q.consumer(0), `{"pause_until":%q}`, date))
	if a.Succeeded() {
		q.Paused, q.PausedUntil = q.client.Now(), until
	}
}

// drop deletes the last consumer.
func (q *Queue) drop() {
	q.client.SleepUntil(q.Spec.DropMillis * millisecond)
	q.Dropped = q.client.Now()
	request := apiRequest("CONSUMER.DELETE."+q.consumer(len(q.Spec.Consumers)-1), nil)
	q.client.Repeat(request, func(a *scenario.Answer) bool { return a.Succeeded(consumerNotFound) })
	q.Gone = q.client.Now()
}

// work pulls messages for a consumer until nothing is left and the run is about to end, or the consumer is deleted.
func (q *Queue) work(i int) {
	dropped := func() bool { return i == len(q.Spec.Consumers)-1 && q.Dropped != history.Never }
	for !dropped() && !q.client.Steady() {
		q.pull(i)
		q.client.Pause()
	}

	for !dropped() {
		var info struct {
			Error      *response.Error `json:"error"`
			AckPending uint64          `json:"num_ack_pending"`
			Pending    uint64          `json:"num_pending"`
			Paused     bool            `json:"paused"`
		}
		decoded := q.client.Insist(apiRequest("CONSUMER.INFO."+q.consumer(i), nil)).Decode(&info)

		lastUnanswered := len(q.Sent) > 0 && q.Sent[len(q.Sent)-1].Return == history.Never // a shrunk plan may send nothing
		publishing := len(q.Sent) < q.Spec.Count || lastUnanswered && !q.published
		empty := info.Pending == 0 && info.AckPending == 0
		switch {
		case !decoded, info.Error != nil, empty && publishing:
		case empty:
			return
		case info.Paused && q.client.Now() > q.PausedUntil: // the clock of the server was set back
			q.client.Insist(apiRequest("CONSUMER.PAUSE."+q.consumer(i), nil))
		default:
			if info.Pending == 0 && info.AckPending == 1 {
				q.poisons[i].End()
			}
			q.pull(i)
		}
		q.client.Pause()
	}
}

// pull asks for a few messages and answers each.
func (q *Queue) pull(i int) {
	q.client.Await(q.client.WhenReady)
	asked := q.client.Now()
	pull := scenario.Pull{
		Consumer: q.consumer(i), Inbox: "_Q.q", Batch: 5, ExpiresNanos: second,
		Each: func(m *scenario.Answer) { q.delivered(i, asked, m) },
	}
	q.client.Fetch(pull)
}

// delivered records a delivery. The client drops, naks or acks the message, sometimes after checking that the stream has it.
func (q *Queue) delivered(i int, asked int64, m *scenario.Answer) {
	meta, ok := response.ParseDelivery(m.Reply)
	number, err := strconv.Atoi(string(m.Payload))
	if !ok || err != nil || number < 1 || number > len(q.Sent) {
		q.client.Wrong("queue-delivery", "%s delivered %q with reply %q", q.consumer(i), m.Payload, m.Reply)
		return
	}
	at := len(q.Deliveries[i])
	q.Deliveries[i] = append(q.Deliveries[i], QueueDelivery{
		Number: number, Count: int(meta.Count), Asked: asked, At: q.client.Now(), Acked: history.Never, Confirmed: history.Never, reply: string(m.Reply),
	})
	spec := &q.Spec.Consumers[i]
	roll := q.client.Key().Below(1000, "queue-answer", uint64(i), meta.StreamSeq, meta.Count)
	switch {
	case q.poisons[i].Refuses(meta.StreamSeq):
		q.client.Respond(m, `-NAK {"delay":300000000}`)
	case !q.client.Steady() && roll < spec.VanishPerMille:
	case !q.client.Steady() && roll < spec.VanishPerMille+spec.NakPerMille:
		q.client.Respond(m, "-NAK")
	case roll%4 == 0:
		q.client.Go(func() {
			q.peek(number, meta.StreamSeq)
			q.ack(i, at)
		})
	default:
		q.client.Go(func() { q.ack(i, at) })
	}
}

// ack acknowledges a delivery.
func (q *Queue) ack(i, at int) {
	d := &q.Deliveries[i][at]
	d.Acked = q.client.Now()
	m := q.client.Request(scenario.Request{Subject: d.reply})
	if m != nil && m.Status == 0 {
		q.Deliveries[i][at].Confirmed = q.client.Now()
	}
}

// peek reads a message by its sequence.
func (q *Queue) peek(number int, seq uint64) {
	call := q.client.Now()
	ask := scenario.Request{Subject: "$JS.API.DIRECT.GET." + q.Spec.Name, Body: fmt.Appendf(nil, `{"seq":%d}`, seq)}
	m := q.client.Request(ask)
	if m != nil && (m.Status == 0 || m.Status == 404) {
		q.Peeks = append(q.Peeks, QueuePeek{Number: number, Call: call, Return: q.client.Now(), Found: m.Status == 0})
	}
}

// ReadBack reads the messages that a settled queue still holds.
func (q *Queue) ReadBack() {
	q.Settled = q.Done()
	if !q.Settled {
		return
	}

	request := apiRequest("STREAM.INFO."+q.Spec.Name, nil)
	info, ok := succeeded(q.client.Repeat(request, func(a *scenario.Answer) bool { return a.Succeeded() || q.client.Rotten() }))
	if !ok {
		return
	}

	q.Read = true
	var reads []func()
	for seq := max(info.State.First, 1); seq <= info.State.Last; seq++ {
		reads = append(reads, func() { q.readSeq(seq) })
	}
	q.client.All(reads...)
	q.lookForRevival()
}

// lookForRevival asks whether the deleted consumer exists, if a late copy of a request may have created it again.
func (q *Queue) lookForRevival() {
	if !q.repeated || q.Gone == history.Never {
		return
	}
	request := apiRequest("CONSUMER.INFO."+q.consumer(len(q.Spec.Consumers)-1), nil)
	info := q.client.Repeat(request, func(a *scenario.Answer) bool { return a.Succeeded(consumerNotFound) || q.client.Rotten() })
	q.Revived = info.Succeeded()
}

func (q *Queue) readSeq(seq uint64) {
	for {
		m := q.client.Insist(scenario.API("DIRECT.GET."+q.Spec.Name, `{"seq":%d}`, seq))
		number, err := strconv.Atoi(string(m.Payload))
		switch {
		case m.Status == 0 && err == nil:
			q.Held = append(q.Held, number)
			return
		case m.Status == 404:
			return
		case q.client.Rotten():
			q.Read = false // bytes are damaged
			return
		}
		q.client.Pause()
	}
}

// judgeQueue checks a stream with interest or work queue retention. A message stays until every matching consumer has acknowledged it and is
// then removed; one that reached max_deliver stays. A message that matches no consumer stays in a work queue but not in an interest stream.
//
// Without clocks that step, a consumer that is paused delivers nothing that is asked for meanwhile.
func judgeQueue(q *Queue, clock plan.Clocks, wrong func(at int64, class, format string, args ...any)) {
	j := &queueJudge{Queue: q, wrong: wrong}
	for _, d := range q.Deliveries[0] {
		if !clock.JumpAhead && q.Paused > 0 && d.Asked > q.Paused && d.At < clock.Earliest(q.PausedUntil) {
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
}

type queueJudge struct {
	*Queue
	wrong func(at int64, class, format string, args ...any)
}

func (j *queueJudge) fail(class string, at int64, format string, args ...any) {
	j.wrong(at, class, "%s: %s", j.Spec.Name, fmt.Sprintf(format, args...))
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

func wants(c *plan.QueueConsumer, m *QueueMessage) bool {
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

func (j *queueJudge) peek(p QueuePeek) {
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
