package delivery

import (
	"bytes"
	"strconv"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/spec/assert"
	"weir/spec/ident"
)

const (
	// windowStart and windowMax bound, in bytes, what a push consumer with flow control sends ahead of the client's
	// answers, at first and after many answers.
	windowStart = windowMax / 16
	windowMax   = 32 << 20
)

// pusher tracks the interest in the deliver subject of a push consumer, its heartbeats and its flow control window.
type pusher struct {
	*shared
	line *line

	subject []byte
	group   string
	// active says that there is interest on the subject; without it nothing is sent.
	active bool
	// idleSince is when interest ended.
	idleSince int64
	// heartbeatAt is when the next heartbeat is due; 0 for none.
	heartbeatAt int64

	// window is how many bytes may be unanswered, unanswered how many are.
	window, unanswered int
	// flow is the reply subject of the outstanding flow control request, or empty. Its response covers flowBytes.
	flow      []byte
	flowBytes int
	// single says that the next message did not fit into what was left of the window: it is to be sent alone.
	single bool
}

// configurePush makes the line follow the deliver subject of its configuration.
func (l *line) configurePush() {
	if p := l.push; p != nil && string(p.subject) == l.config.DeliverSubject && p.group == l.config.DeliverGroup {
		return
	}
	l.forgetFlow()
	l.push = &pusher{
		shared: l.shared, line: l,
		subject: []byte(l.config.DeliverSubject), group: l.config.DeliverGroup, window: windowStart, idleSince: l.now,
	}
	active := l.world.Watch(l.key.group, l.key.id, l.config.DeliverSubject, l.config.DeliverGroup)
	l.push.setActive(active)
}

// Interest reports that the interest in the deliver subject of a push consumer has come or gone.
func (d *Desk) Interest(now int64, group ident.Group, id uint64, interested bool) {
	d.now = now
	l := d.find(group, id)
	if l == nil || l.push == nil || l.push.active == interested {
		return
	}
	l.push.setActive(interested)
	l.rearm()
}

func (p *pusher) setActive(active bool) {
	p.active, p.idleSince, p.heartbeatAt = active, p.now, 0
	if active && p.line.config.IdleHeartbeat > 0 {
		p.heartbeatAt = after(p.now, int64(p.line.config.IdleHeartbeat))
	}
	p.line.mark()
}

// pump proposes a Deliver of what fits into the window. As in the reference server a message that exceeds it is sent
// when the window is not yet used up, which lets any message through.
func (p *pusher) pump(state *consumer.State, expected bool) {
	if !p.active || !expected && !state.Deliverable() {
		return
	}
	if (p.line.config.FlowControl || p.line.pace.rate > 0) && len(p.line.proposals)+p.line.out.len() > 0 {
		return // How much of the window and of the rate is left is known once its messages are sent, which pumps again.
	}
	if promised := p.line.promised(); promised > 0 && uint64(promised) >= state.NumPending()+uint64(state.NumQueued()) {
		return
	}
	allowed, ok := p.line.pace.bytesAllowed()
	count := p.line.allowed(state, DeliverBatchMax)
	if !ok || count == 0 {
		return
	}
	if p.line.config.FlowControl {
		left := p.window - p.unanswered
		if left < 0 {
			return
		}
		// A window that is exactly used up lets one more message through.
		if left = max(left, 1); allowed == 0 || left < allowed {
			allowed = left
		}
	}
	if p.single {
		count, allowed = 1, 0
	}
	p.line.propose(nil, count, allowed)
}

// stopped handles a Deliver whose first message did not fit. If the window and the rate allowance are at their maximum, the next message is
// sent alone regardless of size; otherwise it waits for the rate limit.
func (p *pusher) stopped(e *effect.Effect) {
	p.single = false
	if e.Stop != effect.StopBytes || e.Count > 0 {
		return
	}
	p.single = !p.line.pace.waitForBytes()
}

// sent accounts for a message sent to a push consumer.
func (p *pusher) sent(size int) {
	if p.line.config.IdleHeartbeat > 0 {
		p.heartbeatAt = after(p.now, int64(p.line.config.IdleHeartbeat))
	}
	p.line.pace.pay(p.now, size)
	if !p.line.config.FlowControl {
		return
	}
	p.unanswered += size
	switch {
	case len(p.flow) == 0 && (p.unanswered > p.window/2 || p.stalledOnAcks()):
		p.requestFlow()
	case len(p.flow) > 0 && p.unanswered-p.flowBytes >= p.window:
		p.flowBytes += size
	}
}

// stalledOnAcks reports whether a consumer with ack policy flow_control is sending its last message before it must wait for acks.
func (p *pusher) stalledOnAcks() bool {
	if p.line.config.AckPolicy != jsapi.AckFlowControl || p.line.out.len() > 1 {
		return false
	}
	state := p.line.state()
	return state != nil && state.AtMaxAckPending() && p.line.out.handed == state.Delivered().Consumer
}

const base62 = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// requestFlow asks the client to answer once it has worked through what was sent before.
func (p *pusher) requestFlow() {
	p.flow = append(append(append(p.flow[:0], "$JS.FC."...), p.line.stream...), '.')
	p.flow = append(append(p.flow, p.line.name...), '.')
	for n, i := p.world.Random(), 0; i < 4; i++ {
		p.flow = append(p.flow, base62[n%uint64(len(base62))])
		n /= uint64(len(base62))
	}
	p.flowBytes = p.unanswered
	p.flows[string(p.flow)] = p.line
	p.header = append(append(p.header[:0], statusPrefix...), jsapi.StatusFlowControl...)
	p.header = append(p.header, "\r\n\r\n"...)
	p.message = Message{Subject: p.subject, Reply: p.flow, Header: p.header}
	p.send(p.line.key.group, p.subject)
}

// FlowControl takes the answer to a flow control request: a message on its reply subject. Only the latest request of a
// consumer counts; for others it returns false. The header of the answer says up to which message a consumer with the ack policy
// flow_control is acknowledged.
func (d *Desk) FlowControl(now int64, group ident.Group, subject, hdr []byte) bool {
	d.now = now
	l := d.flows[string(subject)]
	if l == nil || l.key.group != group { // the subject may come from another account
		return false
	}
	delete(d.flows, string(subject))
	p := l.push
	assert.True(bytes.Equal(p.flow, subject), "a consumer waits for one answer", uint64(l.key.group), l.key.id)
	p.window = min(2*p.window, windowMax)
	p.unanswered = max(p.unanswered-p.flowBytes, 0)
	p.flow, p.flowBytes = p.flow[:0], 0
	if l.config.AckPolicy == jsapi.AckFlowControl {
		l.push.ackByFlow(hdr)
	}
	l.mark()
	return true
}

// ackByFlow proposes the acknowledgement in an answer to flow control. One that can not be proposed comes again with the next answer.
func (p *pusher) ackByFlow(hdr []byte) {
	consumerSeq, _ := strconv.ParseUint(string(header.Get(hdr, header.LastConsumer)), 10, 64)
	streamSeq, _ := strconv.ParseUint(string(header.Get(hdr, header.LastStream)), 10, 64)
	if consumerSeq == 0 || streamSeq == 0 {
		return
	}
	p.command = command.Command{Kind: command.Ack, Consumer: p.line.key.id, StreamSeq: streamSeq, ConsumerSeq: consumerSeq, Deliveries: 1}
	p.world.Propose(p.line.key.group, &p.command)
}

// forgetFlow stops waiting for an answer.
func (l *line) forgetFlow() {
	if l.push != nil && len(l.push.flow) > 0 {
		delete(l.flows, string(l.push.flow))
	}
}

// heartbeat sends the heartbeat of an idle push consumer when it is due.
func (p *pusher) heartbeat() {
	if p.heartbeatAt == 0 || p.now < p.heartbeatAt {
		return
	}
	p.heartbeatAt = after(p.now, int64(p.line.config.IdleHeartbeat))
	p.line.out.sendHeartbeat(p.subject, p.flow)
	if state := p.line.state(); p.line.config.AckPolicy == jsapi.AckFlowControl && len(p.flow) == 0 &&
		state != nil && state.NumAckPending() > 0 {
		p.requestFlow() // no further message asks for an answer, and with it for acknowledgements
	}
}
