package workload

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"weir/linearizability/history"
	"weir/sim/internal/excuse"
	"weir/sim/internal/invariant"
	"weir/sim/internal/plan"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/trace"
	"weir/transport/wire"
)

// fetch pulls up to n messages for a consumer and answers each according to the plan's draws. wait is the request's expiry in milliseconds;
// 0 means no_wait.
func (c *client) fetch(consumer, n int, wait int64, done func()) {
	l := c.load
	spec := &l.plan.Consumers[consumer]
	asked := l.world.Now()
	p := scenario.Pull{Consumer: l.plan.Streams[spec.Stream].Name + "." + spec.Name, Inbox: "_F.f", Batch: n, ExpiresNanos: wait * 1_000_000}
	c.pull(&p, func(m *message) { c.delivered(consumer, asked, m) }, func(*message) { done() })
}

// FetchNanos returns the longest time for which one client's remaining fetches may wait until they expire.
func (l *Workload) FetchNanos() (longest int64) {
	for _, c := range l.clients[:l.plan.Clients] {
		millis := int64(0)
		for _, i := range c.ops {
			if op := &l.plan.Ops[i]; op.Kind == plan.OpFetch {
				millis += op.Wait
			}
		}
		longest = max(longest, millis*1_000_000)
	}
	return longest
}

// pull sends a pull request and passes the deliveries to each. done gets the message or status that ended the request, or nil.
func (c *client) pull(p *scenario.Pull, each, done func(*message)) {
	l := c.load
	l.tokens++
	r := p.Request(fmt.Sprint(p.Inbox, l.tokens))
	k := &call{client: c, token: l.tokens, subject: r.Subject, at: l.world.Now()}
	l.noteNeeds(k, r.Body)
	l.calls[k.token] = k
	c.pending = append(c.pending, k.token)
	inbox, got, size := r.Reply, 0, 0
	_, sid, _ := strings.Cut(inbox, ".")
	k.done = func(m *message) {
		c.unsubscribe(sid)
		done(m)
	}
	c.subscribe(sid, inbox, func(m *message) {
		l.checkPulled(k, p, got, m)
		if m.status != 0 {
			if m.status != 100 && l.calls[k.token] == k {
				l.finish(k, m)
			}
			return
		}
		size += len(m.subject) + len(m.reply) + len(m.header) + len(m.payload)
		k.usedUpBytes = p.MaxBytes > 0 && size >= p.MaxBytes
		each(m)
		if got++; got == p.Batch && l.calls[k.token] == k {
			l.finish(k, m)
		}
	})
	c.publishOnly(&wire.Msg{Subject: []byte(r.Subject), Reply: []byte(r.Reply), Payload: r.Body})
	l.world.After(l.world.Now()+p.ExpiresNanos+answerMax, uint64(c.index), timerCall|k.token)
}

// delivered records a delivery and answers it.
func (c *client) delivered(consumer int, asked int64, m *message) {
	l := c.load
	meta, ok := response.ParseDelivery(m.reply)
	if !ok {
		return
	}
	l.Deliveries = append(l.Deliveries, Delivery{
		At: l.world.Now(), Asked: asked, Consumer: consumer, Client: c.index, StreamSeq: meta.StreamSeq, ConsumerSeq: meta.ConsumerSeq,
		Count: meta.Count, Pending: meta.Pending, Time: meta.Time, Value: valueOf(m.payload), Subject: string(m.subject),
		Boot: l.world.Boots(), AfterFailure: meta.Count > 1 && l.leaderMayHaveFailed(l.plan.Consumers[consumer].Stream, valueOf(m.payload)),
	})
	l.trace.Add(trace.Deliver, uint64(c.index), meta.StreamSeq, nil)
	index := len(l.Deliveries) - 1
	reply := string(m.reply)
	spec := &l.plan.Consumers[consumer]
	roll := l.world.Key().Below(1000, "answer", uint64(consumer), meta.StreamSeq, meta.Count)
	switch {
	case l.poisons[consumer].Refuses(meta.StreamSeq):
		r := reaction{delivery: index, kind: Nacked, reply: reply, body: "-NAK", confirm: roll%3 == 0}
		if l.steady { // the drain fetches without a pause, and would spin
			r.wait = second / 4
			r.body = fmt.Sprintf(`-NAK {"delay":%d}`, r.wait)
		}
		c.answer(r)
	case l.steady:
		c.answer(reaction{delivery: index, kind: Acked, reply: reply, body: "+ACK", confirm: true})
	case roll < spec.VanishPerMille:
		if roll%3 == 0 {
			c.answer(reaction{delivery: index, kind: Progressed, reply: reply, body: "+WPI", confirm: true, wait: spec.AckWaitMillis * 1_000_000})
		}
	case roll < spec.VanishPerMille+spec.NakPerMille:
		r := reaction{delivery: index, kind: Nacked, reply: reply, body: "-NAK", confirm: roll%3 == 0}
		if roll%2 == 0 {
			r.wait = int64(1+roll%20) * 20_000_000
			r.body = fmt.Sprintf(`-NAK {"delay":%d}`, r.wait)
		}
		c.answer(r)
	case roll < spec.VanishPerMille+spec.NakPerMille+spec.TermPerMille:
		c.answer(reaction{delivery: index, kind: Ended, reply: reply, body: "+TERM", confirm: roll%3 == 0})
	default:
		c.answer(reaction{delivery: index, kind: Acked, reply: reply, body: "+ACK", confirm: roll%2 == 0})
	}
}

// leaderMayHaveFailed reports whether the leader of a stream has failed since the call of a publish, or was being replaced at that time.
func (l *Workload) leaderMayHaveFailed(stream int, publish uint64) bool {
	at, found := slices.BinarySearchFunc(l.History.Records, publish, func(r history.Record, id uint64) int { return cmp.Compare(r.ID, id) })
	if !found {
		return false
	}
	since := l.History.Records[at].Call
	if l.world.Machines() == 1 {
		return l.world.Disconnection(1, since) != ""
	}

	entry := l.entryOf(stream)
	if entry == nil {
		return true // All servers are down.
	}
	return slices.ContainsFunc(l.world.Invariants.Successions(entry.Group), func(s invariant.Succession) bool {
		// A healthy leader that steps down leaves no messages reserved. One whose disk is full hands over too, and may leave some.
		failed := !s.HandedOver || l.world.Disturbance(1<<s.From, s.At) != ""
		return failed && s.ServedAt >= since
	})
}

// reaction is how a client answers a delivery.
type reaction struct {
	delivery    int // its index
	kind        AckKind
	reply, body string
	confirm     bool // ask for a confirmation
	wait        int64
}

// answer answers a delivery, waiting for the confirmation in the background.
func (c *client) answer(r reaction) {
	l := c.load
	at := len(l.Acks)
	l.Acks = append(l.Acks, Ack{
		Kind: r.kind, Consumer: l.Deliveries[r.delivery].Consumer, Delivery: r.delivery, Call: l.world.Now(), Return: history.Never,
		WaitNanos: r.wait,
	})
	if !r.confirm {
		c.out = wire.AppendPub(c.out, &wire.Msg{Subject: []byte(r.reply), Payload: []byte(r.body)})
		return
	}
	c.request(request{subject: r.reply, body: []byte(r.body)}, func(m *message) {
		if m != nil && m.status == 0 {
			l.Acks[at].Return = l.world.Now()
		}
	})
}

// watch creates an ordered push consumer and follows it until the connection ends.
func (c *client) watch(op *plan.Op) {
	l := c.load
	stream := &l.plan.Streams[op.Stream]
	w := &Watch{Stream: op.Stream, Filter: stream.Prefix + ".>", Call: l.world.Now(), intactAt: l.world.Now()}
	if op.Key >= 0 {
		w.Filter = stream.Subject(op.Key)
	}
	l.tokens++
	w.All = l.world.Key().Chance(500, "watch", uint64(op.AtMillis), uint64(c.index))
	policy := "last_per_subject"
	if w.All {
		policy = "all"
	}
	name := fmt.Sprintf("w%d", l.tokens)
	sid := name
	c.subscribe(sid, "_W."+name, func(m *message) {
		c.watched(w, m)
		if w.Ended != 0 {
			c.unsubscribe(sid)
		}
	})
	body := fmt.Sprintf(`{"stream_name":%q,"config":{"name":%q,"deliver_subject":%q,"deliver_policy":%q,"ack_policy":"none",`+
		`"max_deliver":1,"ack_wait":79200000000000,"flow_control":true,"idle_heartbeat":5000000000,"mem_storage":true,`+
		`"num_replicas":1,"replay_policy":"instant","filter_subject":%q}}`, stream.Name, name, "_W."+name, policy, w.Filter)
	c.watches = append(c.watches, w)
	ask := request{subject: "$JS.API.CONSUMER.CREATE." + stream.Name + "." + name + "." + w.Filter, body: []byte(body)}
	c.request(ask, func(m *message) {
		defer c.finished()
		var answer struct {
			Error   *response.Error `json:"error"`
			Pending uint64          `json:"num_pending"`
		}
		if m == nil || m.status != 0 || json.Unmarshal(m.payload, &answer) != nil || answer.Error != nil {
			c.unsubscribe(sid)
			return
		}
		w.Created, w.Initial, w.heard = l.world.Now(), answer.Pending, l.world.Now()
		l.Watches = append(l.Watches, w)
		c.listen(w)
	})
}

// silentMax is how long a client waits for a message or heartbeat before it abandons a watch.
const silentMax = 15 * second

// listen gives a watch up when it has been silent for too long, as clients do.
func (c *client) listen(w *Watch) {
	l := c.load
	if l.world.Machines() == 1 {
		return
	}
	l.tokens++
	k := &call{client: c, token: l.tokens, delay: true}
	k.done = func(*message) {
		switch {
		case w.Ended != 0:
		case l.world.Now()-w.heard >= silentMax:
			if c.restartsWatch(w) {
				c.giveUp(w)
				return
			}
			w.heard = l.world.Now() // a later fault may still end the watch
			c.listen(w)
		default:
			c.listen(w)
		}
	}
	l.calls[k.token] = k
	l.world.After(w.heard+silentMax, uint64(c.index), timerCall|k.token)
}

// giveUp ends a watch that has missed a message.
func (c *client) giveUp(w *Watch) {
	w.Ended = c.load.world.Now()
	if i := slices.Index(c.watches, w); i >= 0 {
		c.watches = slices.Delete(c.watches, i, i+1)
	}
}

// gap reports whether a delivery or heartbeat shows that a watch has missed a message, and has an excuse to end.
func (c *client) gap(w *Watch, number uint64, heartbeat bool) bool {
	if heartbeat {
		number++
	}
	if number != w.nextNumber() {
		return c.restartsWatch(w)
	}
	w.intactAt = c.load.world.Now()
	return false
}

// nextNumber returns the consumer sequence that the watch expects next.
func (w *Watch) nextNumber() uint64 {
	if len(w.Seen) == 0 {
		return 1
	}
	return w.Seen[len(w.Seen)-1].ConsumerSeq + 1
}

// watched records a watch's delivery or heartbeat and answers flow control.
func (c *client) watched(w *Watch, m *message) {
	w.heard = c.load.world.Now()
	if w.Ended != 0 {
		return
	}
	if m.status == 100 {
		last, err := strconv.ParseUint(response.Field(m.header, "Nats-Last-Consumer"), 10, 64)
		if err == nil && c.gap(w, last, true) {
			c.giveUp(w)
			return
		}
		reply := m.reply
		if stalled := response.Field(m.header, "Nats-Consumer-Stalled"); stalled != "" {
			reply = []byte(stalled)
		}
		if len(reply) > 0 {
			c.out = wire.AppendPub(c.out, &wire.Msg{Subject: slices.Clone(reply)})
		}
		return
	}
	meta, ok := response.ParseDelivery(m.reply)
	if !ok {
		return
	}
	if c.gap(w, meta.ConsumerSeq, false) {
		c.giveUp(w)
		return
	}
	if meta.ConsumerSeq != w.nextNumber() {
		c.load.trace.CountExcuse(excuse.WatchSkips) // if package verdict accepts it
	}
	w.Seen = append(w.Seen, Delivery{
		At: c.load.world.Now(), StreamSeq: meta.StreamSeq, ConsumerSeq: meta.ConsumerSeq, Count: meta.Count,
		Pending: meta.Pending, Time: meta.Time, Value: valueOf(m.payload), Subject: string(m.subject), Boot: c.load.world.Boots(),
	})
	c.load.trace.Add(trace.Deliver, uint64(c.index), meta.StreamSeq, nil)
}
