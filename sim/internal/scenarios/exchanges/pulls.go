package exchanges

import (
	"fmt"
	"slices"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/response"
	"weir/sim/world"
)

// In this exchange, clients publish, pull and acknowledge at random, and a model of the consumer (pulls_model.go) says which request gets
// which message or status. One action happens on each beat, and requests expire between two beats, so that the order of events is certain.

const beat = 100 * time.Millisecond

// priorityGroup is the only group of a consumer that has a priority policy.
const priorityGroup = "workers"

func (r *run) pulls() {
	p := newPullModel(r.newStream(nil))
	actions := []func(){
		p.publishSome, p.publishSome, p.publishSome, p.request, p.request, p.request, p.request, p.request,
		p.acknowledge, p.acknowledge, p.abandon, p.togglePause, p.changeLeader, p.compareInfo, p.sendInvalid,
	}

	begun := r.Now()
	for i := range r.rand.Between(12, 30) {
		keyed.Pick(r.rand, actions...)()
		p.serve()
		next := begun + time.Duration(i+1)*beat
		p.expire(next)
		r.sleepUntil(next)
		p.expectNothingElse()
	}

	p.compareInfo()
	p.delete()
	for _, w := range p.waiting {
		w.expect("409 Consumer Deleted")
	}
	p.waiting = nil
}

func newPullModel(s *stream) *pullModel {
	r := s.rand
	p := &pullModel{
		policy:        keyed.Pick(r, "none", "none", "none", "overflow", "prioritized"),
		maxWaiting:    keyed.Pick(r, 2, 3, 512),
		maxAckPending: keyed.Pick(r, 2, 5, 1000, 1000),
	}
	options := object{
		"max_waiting": p.maxWaiting, "max_ack_pending": p.maxAckPending, "headers_only": r.Chance(250), "max_deliver": keyed.Pick(r, -1, 1000),
		"max_batch": 20, "max_expires": time.Minute, "max_bytes": 1 << 20,
	}
	switch {
	case p.policy != "none":
		options["priority_policy"], options["priority_groups"] = p.policy, []string{priorityGroup}
		p.singles = r.Chance(300)
	case r.Chance(250):
		options["ack_policy"], options["max_ack_pending"] = "none", 0
		p.withoutAcks = true
	}
	p.durable = s.newConsumer(options)
	return p
}

// publishSome publishes one message, or several if no request waits. A waiting request would race with the later ones.
func (p *pullModel) publishSome() {
	if len(p.waiting) > 0 {
		p.publish(1)
		return
	}
	p.publish(p.rand.Between(1, 6))
}

// request sends a valid pull request.
func (p *pullModel) request() {
	r := p.rand
	w := &waiter{left: r.LogBetween(1, 6), noWait: r.Chance(250), heardAt: p.Now()}
	if p.singles {
		w.left = 1
	}
	request := object{"batch": w.left, "no_wait": w.noWait}
	if !w.noWait || r.Chance(300) {
		expires := time.Duration(r.Between(0, 8))*beat + beat/2
		request["expires"], w.expiresAt = expires, p.Now()+expires
		if heartbeat := time.Duration(r.Between(70, 250)) * time.Millisecond; !w.noWait && heartbeat <= expires/2 {
			request["idle_heartbeat"], w.heartbeat = heartbeat, heartbeat
		}
	}
	if r.Chance(300) && (p.policy == "none" || p.singles) {
		w.bounded, w.bytesLeft = true, keyed.Pick(r, r.Between(50, 900), p.nextSize())
		request["max_bytes"] = w.bytesLeft
	}

	switch p.policy {
	case "overflow":
		w.minPending, w.minAckPending = keyed.Pick(r, 0, 0, 2, 4), keyed.Pick(r, 0, 0, 1, 3)
		request["group"], request["min_pending"], request["min_ack_pending"] = priorityGroup, w.minPending, w.minAckPending
	case "prioritized":
		w.priority = r.Below(3)
		request["group"], request["priority"] = priorityGroup, w.priority
	}

	w.inbox = p.pull(request)
	w.intercept = func(a arrival) bool { return p.hear(w, a) }
	p.admit(w)
}

// hear checks the pace of a request's heartbeats. It reports whether a message is a heartbeat, or another one that the model leaves out.
func (p *pullModel) hear(w *waiter, a arrival) bool {
	// A request that has used up its max_bytes exactly is complete. It still gets this status if the consumer has tried the next message
	// before the last one was sent.
	if w.bounded && a.String() == "409 Message Size Exceeds MaxBytes, Nats-Pending-Messages: 0, Nats-Pending-Bytes: 0" {
		return true
	}

	silence := a.at - w.heardAt
	early := a.isHeartbeat() && (w.heartbeat == 0 || silence < w.heartbeat-prompt && !w.resumed)
	tolerance := prompt
	if w.resumed {
		tolerance = beat // the request may have reached the next leader too early, and is then repeated after a pause
	}
	late := w.heartbeat > 0 && silence > w.heartbeat+tolerance
	if early || late {
		p.Fail(classTiming, "%s gets %q after a silence of %v", w.purpose, a, silence)
	}
	w.heardAt = a.at

	// While an action takes effect, the consumer may be ahead of the model or behind it. And a delivery to a client of the leader can
	// overtake a heartbeat that goes through another server.
	mayBeOvertaken := a.at < p.deliveredAt+prompt/2
	if a.isHeartbeat() && p.calm && !mayBeOvertaken {
		p.expectEqual(w.purpose, a, describeHeartbeat(p.deliveries, p.cursor))
	}
	return a.isHeartbeat()
}

// sendInvalid sends a pull request that the consumer has to refuse.
func (p *pullModel) sendInvalid() {
	type refusal struct {
		request object
		status  string
	}
	refusals := []refusal{
		{object{"batch": 21}, "409 Exceeded MaxRequestBatch of 20"},
		{object{"expires": time.Minute + 1}, "409 Exceeded MaxRequestExpires of 1m0s"},
		{object{"max_bytes": 1<<20 + 1}, "409 Exceeded MaxRequestMaxBytes of 1048576"},
		{object{"expires": beat, "idle_heartbeat": beat}, "400 Bad Request - heartbeat value too large"},
		{object{"id": "pin"}, "400 Bad Request - Not a Pinned Client Priority consumer"},
		{object{"expires": -1, "batch": 2, "group": priorityGroup}, "408 Request Timeout, Nats-Pending-Messages: 2, Nats-Pending-Bytes: 0"},
	}
	if p.policy != "none" {
		refusals = append(refusals,
			refusal{object{"batch": 1}, "400 Bad Request - Priority Group missing"},
			refusal{object{"group": "others"}, "400 Bad Request - Invalid Priority Group"})
	}
	chosen := keyed.Pick(p.rand, refusals...)
	p.pull(chosen.request).expect(chosen.status)
}

// acknowledge answers a delivery that is outstanding.
func (p *pullModel) acknowledge() {
	if len(p.outstanding) == 0 {
		return
	}
	at := p.rand.Below(len(p.outstanding))
	a := p.outstanding[at]
	p.outstanding = slices.Delete(p.outstanding, at, at+1)

	// The order of several redeliveries is the oracle's business.
	body := keyed.Pick(p.rand, "+ACK", "+ACK", "+TERM", "-NAK")
	if body == "-NAK" && p.refused != nil {
		body = "+ACK"
	}
	if d, _ := response.ParseDelivery([]byte(a.Reply)); body == "-NAK" {
		p.refused = &d
	}
	p.calm = false
	p.respond(a, body)
}

// abandon unsubscribes the inbox of a waiting request. No message may be lost to that request.
func (p *pullModel) abandon() {
	if len(p.waiting) > 0 {
		w := keyed.Pick(p.rand, p.waiting...)
		w.close()
		p.remove(w)
		p.abandoned++
	}
}

func (p *pullModel) togglePause() {
	var request object
	if !p.paused && p.rand.Chance(500) {
		request = object{"pause_until": wallTime(p.Now() + time.Hour)}
	}
	p.paused, p.calm = request != nil, false
	p.api("CONSUMER.PAUSE."+p.path, request, nil)
}

// wallTime formats a moment of Now as the servers' clocks show it.
func wallTime(at time.Duration) string {
	return time.Unix(0, world.Epoch+int64(at)).UTC().Format(time.RFC3339Nano)
}

// changeLeader has the leader step down, unless several requests wait. These would reach the next leader in any order.
func (p *pullModel) changeLeader() {
	if len(p.waiting) <= 1 && p.replicas > 1 {
		for _, w := range p.waiting {
			w.resumed = true
		}
		p.stepDown()
		for _, w := range p.waiting {
			p.resume(w)
		}
	}
}

func (p *pullModel) compareInfo() {
	got := p.consumerInfo()
	want := consumerInfo{
		Delivered:  response.SeqPair{Consumer: p.deliveries, Stream: p.cursor},
		AckPending: p.ackPending(), Redelivered: got.Redelivered, Waiting: len(p.waiting), Pending: p.last - p.cursor,
	}
	// The leader notices an abandoned request only when it looks at that request.
	if got.Waiting > want.Waiting && got.Waiting <= want.Waiting+p.abandoned {
		want.Waiting = got.Waiting
	}
	p.expectEqual(fmt.Sprintf("the info of %s", encode(p.options)), got, want)
}

// expectNothingElse is called at the end of a beat.
func (p *pullModel) expectNothingElse() {
	for _, in := range p.inboxes {
		in.expectEmpty()
	}
	p.calm = false

	// The client gives up on a request that was ignored. Its server has kept a copy, which the next leader would otherwise serve.
	if p.dropped != nil {
		p.dropped.close()
		p.dropped = nil
		p.abandoned++
	}
}
