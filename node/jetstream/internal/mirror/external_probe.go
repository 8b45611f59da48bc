package mirror

import (
	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/broker/bridge"
)

// Silence does not show that an external consumer is gone. Its link may pause, or be busy with a large message or with other traffic, and
// a new consumer would make all that is under way cross it twice. So the follower stays subscribed and sends a probe: a request that the
// origin refuses. The refusal queues behind whatever the consumer has sent. Only if it arrives first is the consumer replaced.
// The origin counts each probe as an API error, which is harmless.

const (
	// unknownAPILevel is an API level that no server has.
	unknownAPILevel = "1000000"
	// patienceDoublings is how often the silence before a probe can double.
	patienceDoublings = 6
	// responseDoublings is the same while there is no consumer. An origin without a leader refuses probes and creates none.
	responseDoublings = 1
)

// probe is the state of a follower's probes.
type probe struct {
	// subject is that of the request for the consumer. No other is certain to be exported and permitted.
	subject []byte
	// inbox takes the responses to all probes of one silence, until unsubscribe is called. That is nil without an open probe.
	inbox       string
	unsubscribe func()
	sentAt      int64
	// fruitless counts the consumers that were replaced before they had brought a message, since the copy was last up to date. Between
	// clusters a refusal can overtake a large message on another connection, so each of them doubles the patience.
	fruitless int
	// undelivered is set from when a probe has overtaken even the first heartbeat of a consumer, until one delivers. The origin can be
	// reached then, but its deliveries do not get through.
	undelivered bool
}

// cancel stops waiting for responses.
func (p *probe) cancel() {
	if p.unsubscribe != nil {
		p.unsubscribe()
		p.unsubscribe = nil
	}
}

// noteAlive records that the consumer is working.
func (a *external) noteAlive(now int64) {
	a.heard = now
	a.probe.cancel()
}

// probeIfSilent sends a probe if the consumer, or the response that announces it, is overdue.
func (c *Copier) probeIfSilent(a *external) {
	p, now := &a.probe, c.step.Mono
	if now-a.heard < silenceNanos<<p.fruitless || now-p.sentAt < silenceNanos {
		return
	}

	if p.unsubscribe == nil {
		p.inbox = c.newInbox()
		p.unsubscribe = c.env.Listen(a.f.group, p.inbox, func(*bridge.Message) { c.probeAnswered(a) })
	}
	p.sentAt = now

	m := bridge.Message{Subject: p.subject, Reply: []byte(p.inbox), Header: header.Set(nil, header.RequiredAPILevel, unknownAPILevel)}
	if a.f.config.Consumer == nil {
		// A server that is too old for API levels misses the configuration.
		m.Payload = jsapi.AppendJSON(nil, map[string]any{"stream_name": a.f.config.Name})
	}
	if !c.env.Publish(a.f.group, &m) {
		c.failWithoutResponders(a)
	}
}

// probeAnswered handles the response to a probe that no message of the consumer has preceded.
func (c *Copier) probeAnswered(a *external) {
	if a.flow.repeatedAt > a.heard && c.step.Mono-a.flow.repeatedAt < silenceNanos {
		// The consumer exists and waits for flow control. Those answers were sent ahead of the probe.
		a.flow.overdue = true
		a.noteAlive(c.step.Mono)
		return
	}

	a.probe.undelivered = a.ready && a.deliveredAt < a.heard
	if !a.ready {
		a.probe.fruitless = min(a.probe.fruitless+1, responseDoublings)
	} else if a.through <= a.connectedFor.position {
		a.probe.fruitless = min(a.probe.fruitless+1, patienceDoublings)
	}
	c.reconnect(a)
}
