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

// createStream creates the i-th stream of the plan and everything after it.
func (l *Workload) createStream(i int) {
	if i == len(l.plan.Streams) {
		l.createConsumer(0)
		return
	}
	s := &l.plan.Streams[i]
	l.ask(request{subject: "$JS.API.STREAM.CREATE." + s.Name, body: l.streamConfig(i, "")}, func(m *message) {
		if refused(m) && !l.world.Rotten() { // Retrying does not repair damage.
			l.later(func() { l.createStream(i) })
			return
		}
		l.createStream(i + 1)
	})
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
	body, err := json.Marshal(config)
	if err != nil {
		panic("workload: a stream configuration cannot be encoded: " + err.Error())
	}
	return body
}

// createConsumer creates the i-th consumer of the plan and everything after it, then lets the clients begin.
func (l *Workload) createConsumer(i int) {
	if i == len(l.plan.Consumers) {
		l.ready = true
		l.startScenarios()
		l.startMirrors()
		for _, c := range l.clients[:l.plan.Clients] {
			l.world.After(l.world.Now(), uint64(c.index), timerNext)
		}
		return
	}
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
	l.ask(request{subject: "$JS.API.CONSUMER.DURABLE.CREATE." + stream.Name + "." + spec.Name, body: body}, func(m *message) {
		if refused(m) && !l.world.Rotten() {
			l.later(func() { l.createConsumer(i) })
			return
		}
		l.createConsumer(i + 1)
	})
}

// rottenDrainMax bounds the time spent draining a consumer on a damaged server, where the stream may stop at an unreadable
// message.
const rottenDrainMax = 30 * second

// Drain fetches and acknowledges everything that consumers still have to deliver. It sets done when all are empty or
// permanently unavailable.
func (l *Workload) Drain(done *bool) {
	l.drainEach(func(int) bool { return true }, func() { l.awaitScenarios(l.world.Now(), done) })
}

// DrainLate follows ReadBack, and drains those consumers again that have got a message since their drain. A route that a partition has held
// up delivers when the faults end, long after its clients have stopped waiting.
func (l *Workload) DrainLate(done *bool) { l.drainEach(l.gotLateMessage, func() { *done = true }) }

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

// drainEach drains the selected consumers in turn.
func (l *Workload) drainEach(selected func(i int) bool, done func()) {
	var drains []func(done func())
	for i := range l.plan.Consumers {
		if selected(i) {
			drains = append(drains, func(done func()) { l.drain(i, l.world.Now(), done) })
		}
	}
	scenario.InTurn(drains, done)
}

// drain drains the i-th consumer, begun at the given time.
func (l *Workload) drain(i int, begun int64, done func()) {
	stored := l.world.Invariants.LastSeq(l.plan.Streams[l.plan.Consumers[i].Stream].Name)
	l.consumerInfo(i, func(state *ConsumerState) {
		if l.world.Rotten() && (state == nil || l.world.Now()-begun > rottenDrainMax) {
			l.Consumers[i] = nil
			done()
			return
		}
		if state == nil {
			l.later(func() { l.drain(i, begun, done) })
			return
		}
		state.storedBefore = stored
		l.Consumers[i] = state
		if state.Pending == 0 && state.AckPending == 0 {
			done()
			return
		}

		othersCanCome := state.AckPending > 1 || state.Pending > 0 && l.plan.Consumers[i].MaxAckPending != 1
		if !othersCanCome {
			l.poisons[i].End()
		}
		c := l.admin()
		c.whenReady(func() { c.fetch(i, 50, 300, func() { l.drain(i, begun, done) }) })
	})
}

// consumerInfo asks for the state of a consumer; state is nil when the server does not serve it.
func (l *Workload) consumerInfo(i int, done func(state *ConsumerState)) {
	call := l.world.Now()
	l.ask(request{subject: l.consumerInfoSubject(i)}, func(m *message) { done(l.consumerState(i, call, m)) })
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
func (l *Workload) ReadBack(done *bool) { l.readBack(0, done) }

func (l *Workload) readBack(i int, done *bool) {
	if i == len(l.plan.Streams) {
		*done = true
		return
	}
	c := l.admin()
	c.whenReady(func() {
		c.info(i, func(state *response.StreamState) {
			switch {
			case state.Down != "" && l.world.Rotten():
				l.Finals[i] = &Final{Down: state.Down}
				l.readBack(i+1, done)
			case state.Down != "":
				l.later(func() { l.readBack(i, done) })
			default:
				l.readAll(i, state, func() { l.readBack(i+1, done) })
			}
		})
	})
}

// readAll reads every sequence of a stream and the last message of every subject. The reads are concurrent, except in small plans.
func (l *Workload) readAll(stream int, state *response.StreamState, done func()) {
	c := l.admin()
	final := &Final{At: l.world.Now(), First: state.First, Count: state.Messages}
	final.Last = state.Last
	spec := &l.plan.Streams[stream]
	var reads []func(done func())
	for seq := state.First; seq <= state.Last && seq > 0; seq++ {
		reads = append(reads, func(done func()) { l.readSeq(final, stream, seq, done) })
	}
	for key := range spec.Keys {
		reads = append(reads, func(done func()) { c.getLastOn(stream, spec.Subject(key), false, done) })
	}
	reads = append(reads, func(done func()) { c.getLastOn(stream, spec.Prefix+".>", spec.Keys%2 == 0, done) })
	finish := func() {
		slices.SortFunc(final.Messages, func(a, b history.Message) int { return cmp.Compare(a.Seq, b.Seq) })
		l.Finals[stream] = final
		done()
	}
	if l.plan.Porcupine {
		scenario.InTurn(reads, finish)
	} else {
		scenario.Together(reads, finish)
	}
}

// readSeq reads one sequence for the read-back, until it is answered or its bytes may be damaged.
func (l *Workload) readSeq(final *Final, stream int, seq uint64, done func()) {
	l.admin().whenReady(func() {
		at := len(l.History.Records)
		l.admin().getSeq(stream, seq, func() {
			r := &l.History.Records[at]
			switch {
			case r.Outcome == history.Unknown && l.world.Rotten():
				final.Unread = append(final.Unread, seq)
			case r.Outcome == history.Unknown:
				l.later(func() { l.readSeq(final, stream, seq, done) })
				return
			case r.Seq != 0:
				final.Messages = append(final.Messages, history.Message{
					Seq: r.Seq, Subject: r.Subject, Value: r.Value, MsgID: r.MsgID, Time: r.Time,
				})
			}
			done()
		})
	})
}
