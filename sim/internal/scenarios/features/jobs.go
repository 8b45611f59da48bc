package features

import (
	"fmt"
	"strconv"
	"strings"

	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// JobsRow is a work queue with dead letters.
var JobsRow = scenario.Row{
	Name: "jobs", PerMille: 200,
	Excludes: []scenario.Condition{scenario.Growth, scenario.Blackout},
	In:       func(p *plan.Plan) bool { return p.Jobs != nil },
	Draw:     drawJobs,
	Start: func(e *scenario.Env) scenario.Running {
		return scenario.Running{Done: StartJobs(e.Admin(), e.Plan).Done}
	},
}

func drawJobs(d *scenario.Draw) {
	p, r := d.Plan, d.Rand
	count := r.Between(5, 30)
	p.Jobs = &plan.Jobs{
		Name: "JOBS", Replicas: min(max(p.Nodes, 1), 3), Count: count, Keys: r.Between(1, 4), Workers: r.Between(2, 3),
		EveryMillis: int64(r.Below(int(p.HealMillis)/count + 1)), Ordered: r.Chance(700),
		Policy: keyed.Pick(r, "", "overflow", "prioritized", "pinned_client"),
	}
	if r.Chance(500) {
		p.Jobs.PerSubject = r.Between(1, 2)
	}
}

// Jobs drives a work queue with unreliable workers. It checks that no job vanishes: each is acknowledged, has exactly one dead letter with
// its ID and its worker's reason, or stays in a queue that has no room for another dead letter. It also checks that jobs of one subject are
// delivered one after the other, and that a pin belongs to one worker.
type Jobs struct {
	script
	spec   *plan.Jobs
	poison Poison
	// perSubject is max_msgs_per_subject, or 0.
	perSubject int
	// published has the sequences of the jobs whose publishing was acknowledged.
	published []uint64
	drained   bool
	// deliveries are in the order of their arrival. acked has the jobs that a worker acknowledged.
	deliveries []jobDelivery
	acked      map[uint64]bool
	// pins has the pin ID of each worker, owners the worker of each pin ID.
	pins   []string
	owners map[string]int
}

type jobDelivery struct {
	response.Delivery
	// subject is also the payload of the job.
	subject string
}

const jobDeliveriesMax = 3

// StartJobs creates the queue and starts its publisher and workers.
func StartJobs(client scenario.Client, p *plan.Plan) *Jobs {
	spec := p.Jobs
	j := &Jobs{script: script{client: client}, spec: spec, poison: NewPoison(p, spec.Name)}
	j.acked, j.pins, j.owners = map[uint64]bool{}, make([]string, spec.Workers), map[string]int{}
	stream := object{"name": spec.Name, "subjects": []string{spec.Name + ".>"}, "retention": "workqueue", "num_replicas": spec.Replicas}
	if spec.PerSubject > 0 {
		j.perSubject = spec.PerSubject
		stream["max_msgs_per_subject"] = spec.PerSubject
	}
	consumer := object{
		"durable_name": "w", "ack_policy": "explicit", "filter_subject": spec.Name + ".job.*",
		"max_deliver": jobDeliveriesMax, "backoff": []int64{300 * millisecond, 600 * millisecond},
		"metadata": object{
			"weir.dead_letter_subject": spec.Name + ".dead", "weir.nak_backoff": "true", "weir.order_per_subject": fmt.Sprint(spec.Ordered),
		},
	}
	if spec.Policy != "" {
		consumer["priority_policy"], consumer["priority_groups"], consumer["priority_timeout"] = spec.Policy, []string{"g"}, 3*second
	}
	j.call(apiRequest("STREAM.CREATE."+spec.Name, stream), 0, func(*reply) {
		j.call(apiRequest("CONSUMER.CREATE."+j.consumer(), object{"stream_name": spec.Name, "config": consumer}), 0, func(*reply) {
			j.publish(0)
			for worker := range spec.Workers {
				j.work(worker)
			}
		})
	})
	return j
}

func (j *Jobs) consumer() string { return j.spec.Name + ".w" }

func (j *Jobs) publish(n int) {
	if n == j.spec.Count || n > 0 && j.client.Steady() {
		j.whenSteady(j.awaitDrained)
		return
	}
	key := j.client.Key().Below(uint64(j.spec.Keys), "job", uint64(n))
	if j.perSubject > 0 {
		key = uint64(n)
	}
	subject, hdr := fmt.Sprint(j.spec.Name, ".job.", key), fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: job-%d\r\n\r\n", n)
	j.client.Once(scenario.Request{Subject: subject, Header: hdr, Body: []byte(subject)}, func(a *scenario.Answer) {
		if result, ok := succeeded(a); ok {
			j.published = append(j.published, result.Seq)
		}
		if j.spec.Policy == "pinned_client" && j.client.Key().Chance(100, "unpin", uint64(n)) {
			j.client.Publish(apiRequest("CONSUMER.UNPIN."+j.consumer(), object{"group": "g"}))
		}
		j.after(j.spec.EveryMillis, func() { j.publish(n + 1) })
	})
}

// work pulls until the queue is drained. Worker 0 has no threshold and the highest priority.
func (j *Jobs) work(worker int) {
	if j.drained {
		return
	}
	pull := scenario.Pull{
		Consumer: j.consumer(), Inbox: "_J.j", Batch: 3, ExpiresNanos: second,
		Each: func(m *scenario.Answer) { j.delivered(worker, m) },
	}
	switch j.spec.Policy {
	case "overflow":
		pull.Members = fmt.Sprintf(`,"group":"g","min_pending":%d`, worker)
	case "prioritized":
		pull.Members = fmt.Sprintf(`,"group":"g","priority":%d`, worker)
	case "pinned_client":
		pull.Members = fmt.Sprintf(`,"group":"g","id":%q`, j.pins[worker])
	}
	j.client.Pull(pull, func(last *scenario.Answer) {
		if last != nil && last.Status == 423 {
			j.pins[worker] = ""
		}
		j.retry(func() { j.work(worker) })
	})
}

func (j *Jobs) delivered(worker int, m *scenario.Answer) {
	meta, ok := response.ParseDelivery(m.Reply)
	j.expect(ok && meta.Count <= jobDeliveriesMax, "max-deliver", "%s: delivery %s", j.spec.Name, m.Reply)
	j.deliveries = append(j.deliveries, jobDelivery{meta, string(m.Payload)})
	if j.spec.Policy == "pinned_client" {
		pin := response.Field(m.Header, "Nats-Pin-Id")
		owner, known := j.owners[pin]
		j.expect(pin != "" && (!known || owner == worker), "two-pinned", "%s: worker %d got a job with pin %q", j.spec.Name, worker, pin)
		j.pins[worker], j.owners[pin] = pin, worker
	}
	switch draw := j.client.Key().Below(10, "job answer", meta.ConsumerSeq); {
	case j.poison.Refuses(meta.StreamSeq):
		j.client.Respond(m, "-NAK")
	case draw < 3 || j.client.Steady():
		j.acked[meta.StreamSeq] = true
		j.client.Respond(m, "+ACK")
	case draw < 4:
		j.client.Respond(m, "+TERM "+termReason(meta.StreamSeq))
	case draw < 8:
		j.client.Respond(m, "-NAK")
	}
}

func termReason(seq uint64) string { return fmt.Sprint("job ", seq, " is bad") }

// checkExplanation checks the fields of a dead letter that name the ID of its job and the reason of the Term.
func (j *Jobs) checkExplanation(seq uint64, hdr []byte) {
	id, reason := response.Field(hdr, "Weir-Dead-Letter-Msg-Id"), response.Field(hdr, "Weir-Dead-Letter-Term-Reason")
	wanted := ""
	if response.Field(hdr, "Weir-Dead-Letter-Reason") == "terminated" {
		wanted = termReason(seq)
	}
	explained := strings.HasPrefix(id, "job-") && reason == wanted
	j.expect(explained, "dead-letter", "%s: the dead letter of job %d has the header %q", j.spec.Name, seq, hdr)
}

// awaitDrained judges the run once the consumer has nothing left.
func (j *Jobs) awaitDrained() {
	j.call(apiRequest("CONSUMER.INFO."+j.consumer(), nil), 0, func(r *reply) {
		if r.Pending+r.AckPending > 0 {
			j.retry(j.awaitDrained)
			return
		}
		j.drained = true
		left, letters := map[uint64]bool{}, map[uint64]int{}
		var retries []object
		j.readAll(j.spec.Name, 1, func(r *reply) {
			m := &r.Message
			left[m.Seq] = true
			if m.Subject != j.spec.Name+".dead" {
				return
			}
			seq, err := strconv.ParseUint(response.Field(m.Header, "Weir-Dead-Letter-Sequence"), 10, 64)
			letters[seq]++
			j.expect(err == nil && letters[seq] == 1 && string(m.Data) == response.Field(m.Header, "Weir-Dead-Letter-Subject"),
				"dead-letter", "%s: dead letter %d of job %d has header %q and payload %q", j.spec.Name, letters[seq], seq, m.Header, m.Data)
			j.checkExplanation(seq, m.Header)
			retries = append(retries, object{"seq": m.Seq, "time": m.Time, "subject": m.Data})
		}, func() {
			j.retryLetters(retries)
			j.judge(left, letters)
		})
	})
}

// retryLetters has the queue retry its dead letters, twice. Each must give way to exactly one job, unless its subject has no room.
func (j *Jobs) retryLetters(retries []object) {
	if len(retries) == 0 {
		return
	}
	j.query(apiRequest("CONSUMER.DELETE."+j.consumer(), nil), consumerNotFound) // so that no worker takes a retry
	for range 2 {
		j.query(apiRequest("STREAM.MSG.DELETE."+j.spec.Name, object{"weir_retry": retries}))
	}

	letters, jobs := 0, 0
	for r := range j.storedMessages(j.spec.Name, 1) {
		switch m := &r.Message; {
		case m.Subject == j.spec.Name+".dead":
			letters++
		case strings.HasPrefix(response.Field(m.Header, "Nats-Msg-Id"), "weir-retry-") && string(m.Data) == m.Subject:
			jobs++
		}
	}
	j.expect(letters+jobs == len(retries) && (letters == 0 || j.perSubject > 0),
		"dead-letter", "%s: the retry of %d dead letters has left %d of them, and stored %d jobs", j.spec.Name, len(retries), letters, jobs)
}

// judge checks the jobs against the messages that are left in the stream and the number of dead letters of each job.
func (j *Jobs) judge(left map[uint64]bool, letters map[uint64]int) {
	j.finished = true
	// Nothing removes dead letters, so a queue that has refused one is still full of them.
	full := j.perSubject > 0 && len(letters) >= j.perSubject
	for _, seq := range j.published {
		kept := left[seq] && letters[seq] == 0 && full
		j.expect(j.acked[seq] || letters[seq] > 0 || kept, "dead-letter", "%s: job %d has neither an ack nor a dead letter", j.spec.Name, seq)
		j.expect(!left[seq] || kept, "dead-letter", "%s: job %d is still in the drained queue", j.spec.Name, seq)
	}
	if !j.spec.Ordered {
		return
	}
	for _, a := range j.deliveries {
		for _, b := range j.deliveries {
			if a.subject == b.subject && a.StreamSeq < b.StreamSeq {
				j.expect(a.ConsumerSeq < b.ConsumerSeq, "subject-order", "%s: job %d was delivered while job %d was pending",
					a.subject, b.StreamSeq, a.StreamSeq)
			}
		}
	}
}
