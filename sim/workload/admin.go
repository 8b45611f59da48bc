package workload

import (
	"cmp"
	"encoding/json"
	"slices"

	"weir/linearizability/history"
	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// retryAfter is how long the administrator waits before it repeats a request.
const retryAfter = second / 10

// ask sends a request of the administrator until it is answered, and gives the answer to done.
func (l *Workload) ask(r request, done func(m *message)) { l.admin().ask(r, done) }

// ask repeats a request until it is answered.
func (c *client) ask(r request, done func(m *message)) {
	c.whenReady(func() {
		c.request(r, func(m *message) {
			if m == nil || m.status == 503 {
				c.load.later(func() { c.ask(r, done) })
				return
			}
			done(m)
		})
	})
}

// later runs f after retryAfter.
func (l *Workload) later(f func()) { l.at(l.world.Now()+retryAfter, f) }

// at runs f at a time.
func (l *Workload) at(time int64, f func()) {
	l.tokens++
	k := &call{client: l.admin(), token: l.tokens, delay: true, done: func(*message) { f() }}
	l.calls[k.token] = k
	l.world.After(max(time, l.world.Now()), uint64(k.client.index), timerCall|k.token)
}

// setUp creates the streams and consumers of the plan, and then lets the clients begin.
func (l *Workload) setUp() {
	l.tasks.Await(l.admin().whenReady)
	for i := range l.plan.Streams {
		l.create("STREAM.CREATE."+l.plan.Streams[i].Name, l.streamConfig(i, ""))
	}
	for i := range l.plan.Consumers {
		l.createConsumer(i)
	}

	l.ready = true
	// A scenario that waited in its Start would silently hold up all the others.
	l.tasks.WithoutWaiting(l.startScenarios)
	l.startMirrors()
	for _, c := range l.clients[:l.plan.Clients] {
		l.world.After(l.world.Now(), uint64(c.index), timerNext)
	}
}

// create repeats a request to the API until it succeeds, or until data is damaged, which no retry repairs.
func (l *Workload) create(endpoint string, body []byte) {
	l.admin().forTasks().Repeat(scenario.API(endpoint, "%s", body), func(a *scenario.Answer) bool { return a.Succeeded() || l.world.Rotten() })
}

func refused(m *message) bool {
	var answer struct {
		Error *response.Error `json:"error"`
	}
	return json.Unmarshal(m.payload, &answer) != nil || answer.Error != nil
}

// streamConfig is the body of STREAM.CREATE and STREAM.UPDATE of the i-th stream.
func (l *Workload) streamConfig(i int, description string) []byte {
	s := &l.plan.Streams[i]
	config := map[string]any{
		"name": s.Name, "subjects": []string{s.Prefix + ".>"}, "storage": "file", "retention": "limits",
		"allow_direct": true, "num_replicas": l.replicas[i], "discard": "old",
		"max_msgs": -1, "max_bytes": -1, "max_msgs_per_subject": -1, "max_consumers": -1,
		"description": description,
	}
	if s.MaxMsgs > 0 {
		config["max_msgs"] = s.MaxMsgs
	}
	if s.MaxBytes > 0 {
		config["max_bytes"] = s.MaxBytes
	}
	if s.MaxMsgsPerSubject > 0 {
		config["max_msgs_per_subject"] = s.MaxMsgsPerSubject
	}
	if s.MaxAgeMillis > 0 {
		config["max_age"] = s.MaxAgeMillis * 1_000_000
	}
	if s.WindowMillis > 0 {
		config["duplicate_window"] = s.WindowMillis * 1_000_000
	}
	if keyed.Key(l.plan.Seed).Rand("compression", uint64(i)).Chance(300) {
		config["compression"] = "s2"
	}
	if s.KV {
		config["discard"], config["deny_delete"], config["allow_rollup_hdrs"] = "new", true, true
	}
	if s.KV && l.replicas[i] == 1 && l.plan.Nodes > 1 {
		// Only an edit, which has the server's metadata, takes a bucket down to one replica.
		config["metadata"] = map[string]string{"_nats.ver": "2"}
	}
	body, err := json.Marshal(config)
	if err != nil {
		panic("workload: a stream configuration cannot be encoded: " + err.Error())
	}
	return body
}

// createConsumer creates the i-th consumer of the plan.
func (l *Workload) createConsumer(i int) {
	spec := &l.plan.Consumers[i]
	stream := &l.plan.Streams[spec.Stream]
	config := map[string]any{
		"durable_name": spec.Name, "ack_policy": "explicit", "deliver_policy": "all", "replay_policy": "instant",
		"ack_wait": spec.AckWaitMillis * 1_000_000, "max_deliver": spec.MaxDeliver, "max_ack_pending": spec.MaxAckPending,
	}
	if spec.Key >= 0 {
		config["filter_subject"] = stream.Subject(spec.Key)
	}
	if len(spec.BackoffMillis) > 0 {
		var backoff []int64
		for _, ms := range spec.BackoffMillis {
			backoff = append(backoff, ms*1_000_000)
		}
		config["backoff"] = backoff
		delete(config, "ack_wait")
	}
	body, err := json.Marshal(map[string]any{"stream_name": stream.Name, "config": config})
	if err != nil {
		panic("workload: a consumer configuration cannot be encoded: " + err.Error())
	}
	l.create("CONSUMER.DURABLE.CREATE."+stream.Name+"."+spec.Name, body)
}

// rottenDrainMax bounds the time spent draining a consumer on a damaged server, where the stream may stop at an unreadable
// message.
const rottenDrainMax = 30 * second

// Drain fetches and acknowledges everything that consumers still have to deliver. It sets done when all are empty or
// permanently unavailable.
func (l *Workload) Drain(done *bool) {
	l.runPhase(done, func() {
		for i := range l.plan.Consumers {
			l.drain(i)
		}
		l.awaitScenarios()
	})
}

// DrainLate follows ReadBack, and drains those consumers again that have got a message since their drain. A route that a partition has held
// up delivers when the faults end, long after its clients have stopped waiting.
func (l *Workload) DrainLate(done *bool) {
	l.runPhase(done, func() {
		for i := range l.plan.Consumers {
			if l.gotLateMessage(i) {
				l.drain(i)
			}
		}
	})
}

// gotLateMessage reports whether the read-back has found a message for the i-th consumer that no replica had when its drain ended.
func (l *Workload) gotLateMessage(i int) bool {
	spec := &l.plan.Consumers[i]
	state, final := l.Consumers[i], l.Finals[spec.Stream]
	if state == nil || final == nil {
		return false
	}

	return slices.ContainsFunc(final.Messages, func(m history.Message) bool {
		wanted := spec.Key < 0 || m.Subject == l.plan.Streams[spec.Stream].Subject(spec.Key)
		return wanted && m.Seq > max(state.storedBefore, state.Delivered.Stream)
	})
}

// drain drains the i-th consumer.
func (l *Workload) drain(i int) {
	c, begun := l.admin(), l.world.Now()
	for {
		stored := l.world.Invariants.LastSeq(l.plan.Streams[l.plan.Consumers[i].Stream].Name)
		state := l.consumerInfo(i)
		if l.world.Rotten() && (state == nil || l.world.Now()-begun > rottenDrainMax) {
			l.Consumers[i] = nil
			return
		}
		if state == nil {
			l.tasks.Pause()
			continue
		}

		state.storedBefore = stored
		l.Consumers[i] = state
		if state.Pending == 0 && state.AckPending == 0 {
			return
		}

		othersCanCome := state.AckPending > 1 || state.Pending > 0 && l.plan.Consumers[i].MaxAckPending != 1
		if !othersCanCome {
			l.poisons[i].End()
		}
		l.tasks.Await(c.whenReady)
		l.tasks.Await(func(done func()) { c.fetch(i, 50, 300, done) })
	}
}

// consumerInfo asks for the state of a consumer. It returns nil when the server does not serve the consumer.
func (l *Workload) consumerInfo(i int) *ConsumerState {
	call := l.world.Now()
	a := l.admin().forTasks().Insist(scenario.Request{Subject: l.consumerInfoSubject(i)})
	return l.consumerState(i, call, &message{status: a.Status, payload: a.Payload})
}

func (l *Workload) consumerInfoSubject(i int) string {
	spec := &l.plan.Consumers[i]
	return "$JS.API.CONSUMER.INFO." + l.plan.Streams[spec.Stream].Name + "." + spec.Name
}

// consumerState reads CONSUMER.INFO; nil when it is an error or nothing.
func (l *Workload) consumerState(i int, call int64, m *message) *ConsumerState {
	var answer struct {
		Error       *response.Error  `json:"error"`
		Delivered   response.SeqPair `json:"delivered"`
		AckFloor    response.SeqPair `json:"ack_floor"`
		AckPending  uint64           `json:"num_ack_pending"`
		Redelivered uint64           `json:"num_redelivered"`
		Pending     uint64           `json:"num_pending"`
	}
	if m == nil || m.status != 0 || json.Unmarshal(m.payload, &answer) != nil || answer.Error != nil {
		return nil
	}
	l.States = append(l.States, ConsumerState{
		Consumer: i, Call: call, Return: l.world.Now(), Delivered: answer.Delivered, AckFloor: answer.AckFloor,
		AckPending: answer.AckPending, Redelivered: answer.Redelivered, Pending: answer.Pending,
	})
	state := l.States[len(l.States)-1]
	return &state
}

// ReadBack reads every stored message, and sets done when it has finished.
func (l *Workload) ReadBack(done *bool) {
	l.runPhase(done, func() {
		for i := range l.plan.Streams {
			l.Finals[i] = l.readBack(i)
		}
	})
}

func (l *Workload) readBack(stream int) *Final {
	for {
		state := l.streamState(stream)
		switch {
		case state.Down == "":
			return l.readAll(stream, state)
		case l.world.Rotten():
			return &Final{Down: state.Down}
		}
		l.tasks.Pause()
	}
}

// streamState asks once for the state of a stream, as an operation of the history.
func (l *Workload) streamState(stream int) (state *response.StreamState) {
	l.tasks.Await(l.admin().whenReady)
	l.tasks.Await(func(done func()) {
		l.admin().info(stream, func(s *response.StreamState) {
			state = s
			done()
		})
	})
	return state
}

// readAll reads every sequence of a stream and the last message of every subject. The reads are concurrent, except in small plans.
func (l *Workload) readAll(stream int, state *response.StreamState) *Final {
	final := &Final{At: l.world.Now(), First: state.First, Count: state.Messages}
	final.Last = state.Last
	spec := &l.plan.Streams[stream]

	var reads []func()
	for seq := state.First; seq <= state.Last && seq > 0; seq++ {
		reads = append(reads, func() { l.readSeq(final, stream, seq) })
	}
	for key := range spec.Keys {
		reads = append(reads, func() { l.readLast(stream, spec.Subject(key), false) })
	}
	reads = append(reads, func() { l.readLast(stream, spec.Prefix+".>", spec.Keys%2 == 0) })

	if l.plan.Porcupine {
		for _, read := range reads {
			read()
		}
	} else {
		l.tasks.All(reads...)
	}
	slices.SortFunc(final.Messages, func(a, b history.Message) int { return cmp.Compare(a.Seq, b.Seq) })
	return final
}

func (l *Workload) readLast(stream int, subject string, slow bool) {
	l.tasks.Await(func(done func()) { l.admin().getLastOn(stream, subject, slow, done) })
}

// readSeq reads one sequence for the read-back, until it is answered or its bytes may be damaged.
func (l *Workload) readSeq(final *Final, stream int, seq uint64) {
	for {
		l.tasks.Await(l.admin().whenReady)
		at := len(l.History.Records)
		l.tasks.Await(func(done func()) { l.admin().getSeq(stream, seq, done) })

		switch r := &l.History.Records[at]; {
		case r.Outcome == history.Unknown && l.world.Rotten():
			final.Unread = append(final.Unread, seq)
		case r.Outcome == history.Unknown:
			l.tasks.Pause()
			continue
		case r.Seq != 0:
			final.Messages = append(final.Messages, history.Message{
				Seq: r.Seq, Subject: r.Subject, Value: r.Value, MsgID: r.MsgID, Time: r.Time,
			})
		}
		return
	}
}
