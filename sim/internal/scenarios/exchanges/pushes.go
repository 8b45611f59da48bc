package exchanges

import (
	"time"

	"weir/sim/internal/keyed"
)

// pushes is an exchange with a push consumer whose subscriber comes and goes.
func (r *run) pushes() {
	s := r.newStream(nil)
	p := &pushModel{subject: r.newName("deliver."), group: keyed.Pick(r.rand, "", "", "readers"), maxAckPending: keyed.Pick(r.rand, 2, 1000)}
	options := object{"deliver_subject": p.subject, "deliver_group": p.group, "max_ack_pending": p.maxAckPending, "headers_only": r.rand.Chance(200)}
	if p.group == "" {
		p.heartbeat = r.someBeats()
		options["idle_heartbeat"] = p.heartbeat
	}
	p.durable = s.newConsumer(options)
	p.toggleSubscription()

	publish := func() { p.publish(1) }
	actions := []func(){publish, publish, publish, p.acknowledge, p.acknowledge, p.toggleSubscription, p.idle, p.changeLeader, p.compareInfo}
	for range r.rand.Between(8, 20) {
		keyed.Pick(r.rand, actions...)()
		p.serve()
	}
	p.compareInfo()
	p.unsubscribe()
	p.delete()

	if r.rand.Chance(400) {
		s.replay()
	}
}

// pushModel is what a push consumer without a filter sends.
type pushModel struct {
	*durable
	subject, group string
	maxAckPending  int
	heartbeat      time.Duration // or 0

	// inbox is nil while nobody subscribes.
	inbox *inbox
	// idleSince is when the consumer last began to wait for its next heartbeat.
	idleSince   time.Duration
	outstanding []arrival
}

// serve expects all deliveries that are possible now. Each message is delivered once, so consumer sequences equal stream sequences.
func (p *pushModel) serve() {
	for p.inbox != nil && p.deliveries < p.last && len(p.outstanding) < p.maxAckPending {
		seq := p.deliveries + 1
		a := p.inbox.expect(p.nextDelivery(seq, 1, p.last-seq))
		p.expectContents(a, seq)
		p.outstanding, p.idleSince = append(p.outstanding, a), a.at
	}

	// No action may race with a heartbeat.
	if p.Now() > p.idleSince+p.heartbeat-2*prompt {
		p.idle()
	}
}

func (p *pushModel) idle() {
	if p.inbox != nil && p.heartbeat > 0 {
		p.idleSince = p.inbox.expectAt(p.idleSince+p.heartbeat, describeHeartbeat(p.deliveries, p.deliveries)).at
	}
}

func (p *pushModel) acknowledge() {
	if len(p.outstanding) > 0 {
		p.respond(p.outstanding[0], "+ACK")
		p.outstanding = p.outstanding[1:]
	}
}

func (p *pushModel) toggleSubscription() {
	if p.inbox != nil {
		p.unsubscribe()
		return
	}
	p.idleSince = p.Now()
	p.inbox = p.listen(p.anyClient(), p.subject, p.group, "the subscriber of "+string(encode(p.options)))
	p.Sleep(prompt)
}

func (p *pushModel) unsubscribe() {
	if p.inbox != nil {
		p.inbox.close()
		p.inbox = nil
		p.Sleep(prompt)
	}
}

func (p *pushModel) changeLeader() {
	if p.replicas > 1 {
		p.idleSince = p.Now()
		p.stepDown()
	}
}

func (p *pushModel) compareInfo() {
	want := consumerInfo{AckPending: len(p.outstanding), Pending: p.last - p.deliveries, PushBound: p.inbox != nil}
	want.Delivered.Consumer, want.Delivered.Stream = p.deliveries, p.deliveries
	p.expectEqual("the info of "+string(encode(p.options)), p.consumerInfo(), want)
}

// replay publishes messages with gaps between them, and expects a consumer with the replay policy "original" to keep these gaps.
func (s *stream) replay() {
	first := s.last + 1
	var storedAt []time.Duration
	for range 3 {
		s.Sleep(keyed.Pick(s.rand, 0, s.someBeats()))
		storedAt = append(storedAt, s.Now())
		s.publish(1)
	}

	in := s.newInbox("the subscriber of a replay")
	c := s.newConsumer(object{"deliver_subject": in.subject, "replay_policy": "original", "deliver_policy": "by_start_sequence", "opt_start_seq": first})
	lag := s.Now() - storedAt[0]
	for i, at := range storedAt {
		seq := first + uint64(i)
		lag = in.expectAt(at+lag, c.nextDelivery(seq, 1, s.last-seq)).at - at
	}
	c.delete()
}
