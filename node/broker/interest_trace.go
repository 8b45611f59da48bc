package broker

import (
	"slices"

	"weir/node/broker/msgtrace"
	"weir/node/broker/subs"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// tracedMessage is the bit in Frame.MsgFlags that asks the receiver to continue a trace. The receiver does not search other
// messages for trace headers: only the publisher's server can check the permission for the destination.
const tracedMessage = 1

// passTraced sends the frame of a traced message and records the egress.
func (a *meshAccount) passTraced(to ident.Server, f *peerwire.Frame, m *subs.Message) bool {
	p := a.exchange.peers.Get(to)
	if p == nil {
		return false
	}
	egress := msgtrace.Egress{Conn: msgtrace.Conn{Kind: msgtrace.Route, Name: p.Hello.Name}}
	egress.Hop, f.Header = m.Trace.NextHop(f.Header)
	f.MsgFlags |= tracedMessage
	sent := a.exchange.pass(to, f, m.From)
	if !sent {
		egress.Error = msgtrace.RouteCongested
	}
	m.Trace.Egress(egress)
	return sent
}

// continueTrace starts this server's part of the trace of a message from the named server. It returns nil if there is no destination,
// because the account's configuration differs between the two servers.
func (a *meshAccount) continueTrace(from string, f *peerwire.Frame) *msgtrace.Trace {
	r := msgtrace.Parse(f.Header, a.routes.Tracing.Dest)
	if r.Dest == "" {
		return nil
	}
	return msgtrace.Start(r, msgtrace.Ingress{
		Conn: msgtrace.Conn{Kind: msgtrace.Route, Name: from}, Account: string(a.name), Subject: f.Subject, Header: f.Header,
		PayloadBytes: len(f.Payload), Wall: a.exchange.step.Now().Wall,
	})
}

// traceRelayed adds the stream to the trace of a message that a server without JetStream has relayed to the stream's leader.
func (a *meshAccount) traceRelayed(f *peerwire.Frame, m *subs.Message) {
	if !slices.ContainsFunc(f.Queues, func(queue []byte) bool { return string(queue) == subs.HomeTraceGroup }) {
		return
	}

	only := m.Trace.Only
	m.Trace.Only = true // the stream must not store the message a second time
	a.routes.RouteHome(f.Subject, m)
	m.Trace.Only = only
}
