package broker

import (
	"bytes"

	"weir/model/jsapi"
	"weir/node/route"
	"weir/spec/ident"
)

// JetStream is the broker's view of the other side of the seam. Messages are valid only during the call.
type JetStream interface {
	// Captured delivers a message on a stream's subject; see Account.Capture. It returns false if the message cannot be stored now, so that
	// the publisher gets no-responders.
	// It records its part of m.Trace, and does not store a trace-only message.
	Captured(stream ident.Group, m *route.Message) bool
	// Requested delivers an API request, an ack or a flow control response. It returns false for no-responders.
	Requested(a *Account, m *route.Message) bool
	// Heard delivers a message for an Account.Listen subscription and reports whether it was accepted.
	Heard(token uint64, m *route.Message) bool
	// InterestChanged reports that a watched subject has gained its first subscription or lost its last.
	InterestChanged(token uint64, interested bool)
}

// Send publishes a message of the server itself.
func (a *Account) Send(to, hdr, payload []byte) {
	a.Publish(to, route.Message{Subject: to, Header: hdr, Payload: payload})
}

// Publish routes a server message to the subject to, which may differ from m.Subject. It returns the number of receivers and does not
// allocate.
func (a *Account) Publish(to []byte, m route.Message) int {
	if a.depth == len(a.sending) {
		a.sending = append(a.sending, new(route.Message))
	}
	kept := a.sending[a.depth]
	*kept = m
	a.depth++
	taken := a.routes.Route(to, kept)
	a.depth--
	*kept = route.Message{}
	return taken
}

// SendNoResponders sends a 503 status to reply, unless reply is empty.
func (a *Account) SendNoResponders(reply []byte) {
	if len(reply) > 0 {
		a.Send(reply, []byte(noResponders), nil)
	}
}

// noResponders is the header of a no-responders status.
const noResponders = "NATS/1.0 503\r\n\r\n"

// RouteHome delivers a forwarded client message to the local streams and API, and returns the number of receivers.
func (a *Account) RouteHome(m *route.Message) int { return a.routes.RouteHome(m.Subject, m) }

// HasInterest reports whether anybody subscribes to a subject, here or at another server.
func (a *Account) HasInterest(subject []byte) bool { return a.routes.HasInterest(subject) }

// Stream deliveries pause once a client's pending output exceeds 1/congestedShare of its limit. The rest is kept for messages that cannot
// wait.
const congestedShare = 4

// Congested reports whether all subscribers of a subject are falling behind. It is false if there are none.
func (a *Account) Congested(subject []byte) bool {
	b := a.broker
	found := a.routes.Match(subject)
	keepsUp := func(sub *route.Sub) bool {
		c := b.clients[sub.Conn]
		return c == nil || c.session.PendingBytes() <= b.config.Sessions.PendingBytesMax/congestedShare
	}
	return !found.Empty() && !found.KeepsUp(keepsUp, b.peers.KeepsUp)
}

// Listen routes messages that match pattern to JetStream.Heard. The token must be unique.
func (a *Account) Listen(token uint64, pattern string) {
	sub := &route.Sub{Receiver: (*heard)(a), Pattern: pattern, Handler: token}
	a.routes.Subscribe(sub)
	a.broker.listeners[token] = listener{a.routes, sub}
}

// Watch reports changes of interest in a subject to JetStream.InterestChanged, and returns the current state. w.Token must be unique.
func (a *Account) Watch(w *route.Watch) bool {
	a.routes.Watch(w)
	a.broker.watches[w.Token] = watch{a.routes, w}
	return w.Interested()
}

// TellInterest calls JetStream.InterestChanged for the watched subjects that have gained or lost interest since the last call. It reports
// whether there are more than it tells at once.
func (b *Broker) TellInterest() (more bool) {
	b.changed = b.changed[:0]
	for _, a := range b.accounts {
		left := false
		b.changed, left = a.routes.Changed(b.changed)
		more = more || left
	}
	for _, w := range b.changed {
		if _, watched := b.watches[w.Token]; watched { // an earlier callback may have cancelled this watch
			b.world.InterestChanged(w.Token, w.Interested())
		}
	}
	return more
}

// heard is the route.Receiver for Listen.
type heard Account

// Deliver implements route.Receiver.
func (h *heard) Deliver(sub *route.Sub, m *route.Message) bool {
	return h.broker.world.Heard(sub.Handler, m)
}

// requests is the route.Receiver for $JS subjects.
type requests Account

// Deliver implements route.Receiver.
func (r *requests) Deliver(_ *route.Sub, m *route.Message) bool {
	return m.FromClient() && r.broker.world.Requested((*Account)(r), addressed(m))
}

// addressed returns the message with the subject that it was routed to. A leaf node may show another subject than the one that permissions
// were checked for, and JetStream must not act on that.
func addressed(m *route.Message) *route.Message {
	if bytes.Equal(m.Subject, m.To) {
		return m
	}
	own := *m
	own.Subject = m.To
	return &own
}

// domainRequests is the route.Receiver for API requests with this server's domain prefix.
type domainRequests Account

// Deliver routes the message again under the subject that it has without a domain. Buckets have their subjects there too:
// $JS.<domain>.API.$KV.> stands for $KV.>, and $OBJ likewise.
func (d *domainRequests) Deliver(_ *route.Sub, m *route.Message) bool {
	if d.localizing || !m.FromClient() {
		return false // in a domain named API the local subject looks as if it named the domain, too
	}
	local, _ := jsapi.AppendLocal(nil, m.To)
	mapped := *m
	mapped.Reroute()
	if mapped.Subject = local; m.Trace != nil {
		m.Trace.Mapping(local)
	}
	d.localizing = true
	defer func() { d.localizing = false }()
	return d.routes.Route(local, &mapped) > 0
}
