package forward

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"time"

	"weir/model/jsapi"
	"weir/spec/ident"
)

// An outage is a time without a leader that outlasts an election. Requests fail during an outage, but no error makes every library's
// worker ask again. Consume of nats.go does nothing after "no responders", and consume of nats.js does nothing after a 409. Both wait until
// they have missed two heartbeats, which takes 30 seconds or more, however short the outage is. And "no responders" ends the
// workers of nats.py for good.
//
// So a pull request with heartbeats is suspended instead: it stays on this server without an answer, and goes on when a leader is back. The
// missing heartbeats tell its client of the outage. A request without heartbeats still fails, because its client would take the silence
// for an empty queue.
//
// A request that has missed two heartbeats has lapsed. It gets no more messages, because its client may have written it off. But the client
// may also still count on it: nats.go looks for heartbeats only once it has handled the messages in its buffer. A library that writes a
// request off unsubscribes or pulls again, and the request is then dropped silently. Otherwise the request ends after the outage, with a
// status that makes the library ask for the missing messages again.

const (
	// lapseMargin is how much earlier a request lapses here than at its client, so that no answer crosses the client's next request.
	lapseMargin = 250 * time.Millisecond
	// These bound writeOffTime.
	shortestWriteOff = 1500 * time.Millisecond
	longestWriteOff  = 10500 * time.Millisecond
	// outageSweepNanos is the time between two searches for suspended requests that nobody waits for.
	outageSweepNanos = int64(1e9)
)

// suspension has the suspended pull requests of one group. They count as kept requests, and share their bound.
type suspension struct {
	// pulls are numbered up to newest, and take bytes of memory.
	pulls  requests
	newest uint64
	bytes  int
	// workers has the workers with suspended requests.
	workers map[worker]lastAsked
	// term is that of the last leader before the outage.
	term    uint64
	sweepAt int64
}

// worker is a connection that pulls from a consumer. The inbox would not identify it, because an import gives each request another one.
type worker struct {
	conn     ident.Conn
	consumer string
}

// lastAsked is when a worker has last sent a pull request, and a request for its consumer's info.
type lastAsked struct {
	pullAt, infoAt int64
}

func workerOf(pull *Message) worker {
	return worker{conn: pull.From, consumer: string(consumerOf(pull.Subject, pullPrefix))}
}

// outlastsOutages reports whether a request with this subject and body is a pull request that may be suspended.
func outlastsOutages(subject []byte, pull *jsapi.PullRequest) bool {
	return pull.IdleHeartbeat > 0 && !pull.NoWait && bytes.HasPrefix(subject, pullPrefix)
}

// heard notes that the client of a pull request begins to count missed heartbeats anew.
func (m *Message) heard(now int64) {
	silence := 2*m.heartbeat - min(lapseMargin, m.heartbeat/2)
	m.lapsesAt = now + min(int64(silence), math.MaxInt64-now)
}

// writeOffTime returns the time that a client gets to show that it has written a lapsed request off. An application may sleep after the
// error, and a status during that sleep makes Messages of nats.go ask for two batches, and drop one. But a client that still counts on the
// request waits as long, so the time is one of the heartbeat intervals that the client has chosen.
func (m *Message) writeOffTime() time.Duration {
	return min(max(m.heartbeat, shortestWriteOff), longestWriteOff)
}

// inOutage reports whether it is known that a group will have no leader after an election's time.
func (r *Relay) inOutage(group ident.Group) bool {
	return r.env.Leader(group) == 0 && (r.outages[group] != nil || r.env.Down(group))
}

// suspend suspends a message that is with no leader, and reports whether it did. since is the time from which the expiry in its body counts.
func (r *Relay) suspend(group ident.Group, m *Message, since int64) bool {
	if !m.Request || !isPull(m) || len(m.Reply) == 0 || isAddress(m.Reply) {
		return false
	}
	pull, refusal := r.kept.pulls.Parse(pullBody(m))
	if refusal != "" || !outlastsOutages(m.Subject, &pull) {
		return false
	}
	groupBytes := 0
	if o := r.outages[group]; o != nil {
		groupBytes = o.bytes
	}
	if !r.hasRoomForRequest(groupBytes, m) {
		return false
	}

	k := r.spareRequest()
	k.copyFrom(m)
	k.setPull(since, pull)
	r.addSuspended(group, k, r.env.LeaderTerm(group))
	return true
}

// suspendQueued suspends the pull requests that were queued before an outage was known. One of them may have replaced a suspended request,
// and if it stayed in the queue, both would be answered.
func (r *Relay) suspendQueued(group ident.Group, l *queue) {
	if r.inOutage(group) {
		r.remove(l, func(m *Message) bool { return r.suspend(group, m, m.queuedAt) })
	}
}

// suspendReturned suspends a returned pull request that has lapsed at the end of an outage, and reports whether it did. A server that is
// elected just after its restart returns all requests until the catalog has a leader too. The client may replace its request meanwhile.
func (r *Relay) suspendReturned(now int64, group ident.Group, l *queue, m *Message) bool {
	lapsed := m.lapsesAt != 0 && now >= m.lapsesAt
	return l.recovering && lapsed && r.suspend(group, m, now)
}

// addSuspended takes over a request that is not counted in the usage. term is that of the last leader.
func (r *Relay) addSuspended(group ident.Group, k *keptRequest, term uint64) {
	o := r.outages[group]
	if o == nil {
		o = &suspension{workers: map[worker]lastAsked{}, term: term}
		r.outages[group] = o
	}
	r.queues[group].recovering = true
	o.newest++
	o.pulls.put(o.newest, k)
	o.bytes += k.cost()
	r.kept.requestBytes += k.cost()

	// The request may have replaced an earlier one before this server knew of the outage.
	o.notePull(&k.Message)
}

// notePull takes note of a pull request that noteAsked has seen before its worker had a suspended one.
func (o *suspension) notePull(m *Message) {
	w := workerOf(m)
	asked := o.workers[w]
	if !m.repeated {
		asked.pullAt = max(asked.pullAt, m.receivedAt())
	}
	o.workers[w] = asked
}

// noteQueuedPulls follows the last return of a server. A request that suspendReturned has taken may have been replaced while it was away,
// and the replacement is in the queue now.
func (r *Relay) noteQueuedPulls(group ident.Group, l *queue) {
	o := r.outages[group]
	if o == nil {
		return
	}
	for i := range l.queued {
		if m := &l.queued[i]; m.Request && bytes.HasPrefix(m.Subject, pullPrefix) {
			o.notePull(m)
		}
	}
}

var consumerInfoPrefix = []byte("$JS.API.CONSUMER.INFO.")

// noteAsked must see each API request for a group when it comes from a client of this server.
func (r *Relay) noteAsked(group ident.Group, conn ident.Conn, subject []byte) {
	o := r.outages[group]
	if o == nil {
		return
	}
	for _, prefix := range [...][]byte{pullPrefix, consumerInfoPrefix} {
		if !bytes.HasPrefix(subject, prefix) {
			continue
		}
		w := worker{conn: conn, consumer: string(consumerOf(subject, prefix))}
		asked, suspended := o.workers[w]
		switch {
		case !suspended:
			return
		case bytes.Equal(prefix, pullPrefix):
			asked.pullAt = r.env.Now()
		default:
			asked.infoAt = r.env.Now()
		}
		o.workers[w] = asked
	}
}

// tickOutages calls reviewSuspended for all groups.
func (r *Relay) tickOutages() {
	if len(r.outages) == 0 {
		return
	}
	for _, group := range slices.Sorted(maps.Keys(r.outages)) {
		r.reviewSuspended(group)
	}
}

// reviewSuspended drops the suspended requests that their clients have written off, and lets the others go on if the group has a leader.
func (r *Relay) reviewSuspended(group ident.Group) {
	o, l, now := r.outages[group], r.queues[group], r.env.Now()
	if o == nil {
		return // answering the clients of an earlier group has removed this one
	}
	served := r.env.Leader(group) != 0 && !l.phase.failingOver()
	if !served && now < o.sweepAt {
		return
	}
	o.sweepAt = now + outageSweepNanos

	var due []*keptRequest
	workers := o.workers
	remaining := map[worker]lastAsked{}
	for _, number := range o.pulls.numbers() {
		k := o.pulls.byNumber[number]
		w := workerOf(&k.Message)
		justLapsed := now >= k.lapsesAt && now-k.lapsesAt < int64(k.writeOffTime())
		switch {
		case r.writtenOff(group, k, workers[w]):
			o.bytes -= r.releaseRequest(&o.pulls, number)
		case served && !justLapsed:
			o.bytes -= k.cost()
			due = append(due, r.takeRequest(&o.pulls, number))
		default:
			remaining[w] = workers[w]
		}
	}
	o.workers = remaining
	if len(remaining) == 0 {
		delete(r.outages, group)
	}

	// A leader that was only out of reach still has the first attempts.
	r.withdrawEndedPulls(group, l)
	for _, k := range due {
		r.continueSuspended(group, k, workers[workerOf(&k.Message)], o.term == r.env.LeaderTerm(group))
	}
}

// writtenOff reports whether a client no longer counts on a suspended request.
func (r *Relay) writtenOff(group ident.Group, k *keptRequest, asked lastAsked) bool {
	// A library that reconnects keeps its inbox, but asks for a whole batch again.
	disconnected := k.From != 0 && !r.env.Connected(k.From)
	if disconnected || !r.env.HasInterest(&k.Message) {
		return true
	}
	if kindOf(group, &k.Message) != kindPull {
		return r.env.Now() >= k.lapsesAt // the client's next request may take another way, and not be seen here
	}
	return asked.pullAt >= k.lapsesAt
}

// continueSuspended sends the rest of a request to the leader, or ends the request if it has expired or lapsed.
func (r *Relay) continueSuspended(group ident.Group, k *keptRequest, asked lastAsked, sameTerm bool) {
	now := r.env.Now()
	rest, owed := k.remainder(now, sameTerm, r.env.ClusterVersion())
	if owed && now < k.lapsesAt {
		r.Send(now, group, &rest)
		return
	}

	// A timeout would claim an empty queue that no leader has seen. This status is an error to a fetch, and Consume of nats.go counts it like
	// a timeout.
	r.env.SendStatus(&k.Message, k.withPending(statusLine(jsapi.StatusBatchCompleted)))

	// consume of nats.js counts that status too, but pulls again only after a timeout. If it has asked for the consumer's info, it has written
	// the request off, and will ask for a whole batch by itself.
	if asked.infoAt < k.lapsesAt {
		k.owed = jsapi.PullRequest{} // nothing may be counted twice
		r.env.SendStatus(&k.Message, k.timeoutStatus())
	}
}

// forgetSuspended answers the suspended requests of a deleted group, as a new request for it would be answered.
func (r *Relay) forgetSuspended(group ident.Group) {
	o := r.outages[group]
	if o == nil {
		return
	}
	delete(r.outages, group)
	for _, number := range o.pulls.numbers() {
		k := r.takeRequest(&o.pulls, number)
		if !r.writtenOff(group, k, o.workers[workerOf(&k.Message)]) {
			r.env.SendStatus(&k.Message, noResponders)
		}
	}
}

// Connected implements relayEnv.
func (fw *Forwarder) Connected(conn ident.Conn) bool { return fw.Readers.connected(conn) }
