package broker

import (
	"bytes"
	"slices"

	"weir/node/broker/subs"
	"weir/node/internal/limits"
	"weir/node/internal/peers"
	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// loggedMessage is the bit in Frame.MsgFlags for subs.Message.Logged.
const loggedMessage = 2

// Forward implements subs.Mesh: a message travels to another server once, however many of its subscriptions get it. The
// frame names the subject routed to, and in Text the one that receivers see when that is another.
func (a *meshAccount) Forward(to ident.Server, out *subs.Outgoing) bool {
	if len(out.Queues) > peerwire.QueuesMax {
		part := *out
		part.Plain, part.Queues = false, out.Queues[peerwire.QueuesMax:]
		if !a.Forward(to, &part) {
			return false
		}
	}
	f := peerwire.Frame{
		Kind: peerwire.Msg, Account: a.name, Subject: out.To, Plain: out.Plain, Queues: out.Queues[:min(len(out.Queues), peerwire.QueuesMax)],
		Reply: out.Message.Reply, Header: out.Message.Header, Payload: out.Message.Payload, Origin: out.Message.Origin,
	}
	if !bytes.Equal(out.To, out.Message.Subject) {
		f.MsgSubject = out.Message.Subject
	}
	if out.Message.SessionsServed() {
		f.MsgFlags = loggedMessage
	}
	if out.Slow {
		a.exchange.clients.stall(out.Message.From)
	}
	if out.Message.Trace != nil {
		return a.passTraced(to, &f, out.Message)
	}
	return a.exchange.pass(to, &f, out.Message.From)
}

// pass sends a frame with a message of a client, 0 for one of the server itself, to another server. It reports false, and the frame is
// dropped, when too much is under way. The client is slowed down before that.
func (x *exchange) pass(to ident.Server, f *peerwire.Frame, publisher ident.Conn) bool {
	p := x.peers.Get(to)
	if p == nil {
		return false
	}
	if !peerwire.Fits(f) {
		x.step.Reached(limits.PeerFrame, string(f.Account))
		return false
	}
	if !p.KeepsUp() {
		x.clients.stall(publisher)
	}
	sent := x.peers.Pass(p, f)
	if !sent {
		x.step.Limits.Note(limits.PeerWindow)
	}
	return sent
}

// deliver delivers a message from another server to local subscriptions. Streams and the API receive it only if that server has no
// JetStream.
func (x *exchange) deliver(from *peers.Peer, f *peerwire.Frame) {
	a := x.named[string(f.Account)]
	if a == nil {
		return
	}
	assert.True(x.routed.Subject == nil, "messages of other servers come one after the other")
	x.routed = subs.Message{Subject: f.Subject, Reply: f.Reply, Header: f.Header, Payload: f.Payload, Routed: true, Origin: f.Origin}
	if len(f.MsgSubject) > 0 {
		x.routed.Subject = f.MsgSubject
	}
	x.routed.Logged = f.MsgFlags&loggedMessage != 0
	if f.MsgFlags&tracedMessage != 0 {
		x.routed.Trace = a.continueTrace(from.Hello.Name, f)
	}
	x.routing = subs.Outgoing{To: f.Subject, Plain: f.Plain, Queues: f.Queues, Message: &x.routed}
	a.routes.RouteLocal(&x.routing)
	if slices.ContainsFunc(f.Queues, isHome) && a.routes.RouteHome(f.Subject, &x.routed) == 0 && len(f.Reply) > 0 {
		a.routes.Send(f.Reply, &subs.Message{Subject: f.Reply, Header: []byte(noResponders)})
	}
	if t := x.routed.Trace; t != nil {
		a.routes.Tracing.Finish(t)
	}
	x.routed, x.routing = subs.Message{}, subs.Outgoing{}
}

// isHome reports whether a message is for JetStream here, as if it had arisen here.
func isHome(queue []byte) bool { return string(queue) == subs.HomeGroup }
