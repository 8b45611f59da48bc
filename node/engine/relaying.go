package engine

import (
	"encoding/json"
	"fmt"

	"weir/model/jsapi/jsevent"
	"weir/node/api"
	"weir/node/groups"
	"weir/node/peers"
	"weir/node/relay"
	"weir/node/route"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// relayWorld adapts the engine to relay.World.
type relayWorld struct{ e *Engine }

var _ relay.World = relayWorld{}

// Self implements relay.World.
func (w relayWorld) Self() ident.Server { return w.e.config.Server }

// Leader implements relay.World.
func (w relayWorld) Leader(id ident.Group) ident.Server {
	e := w.e
	g := e.groups.Get(id)
	if g == nil || g.Leads() && !e.groups.Accepts(g) {
		return 0
	}
	return e.groups.Leader(g.ID)
}

// Take implements relay.World.
func (w relayWorld) Take(id ident.Group, m *relay.Message) {
	e := w.e
	g, a := e.groups.Get(id), e.accountNamed[m.Account]
	routed := route.Message{Subject: m.Subject, Reply: m.Reply, Header: m.Header, Payload: m.Payload, From: m.From}
	taken := a != nil
	e.workFor(a)
	switch {
	case !taken:
	case m.Request:
		taken = e.dispatchRequest(a, &routed, requestPath{taken: g.ID, client: clientOf(m.Client)})
	default:
		taken = e.storeRouted(g, &routed)
	}
	if !taken {
		e.sendNoResponders(a, string(m.Reply))
	}
}

// Pass implements relay.World.
func (w relayWorld) Pass(to ident.Server, id ident.Group, m *relay.Message) bool {
	f := peerwire.Frame{
		Kind: peerwire.Publish, Group: id, Account: []byte(m.Account), Subject: m.Subject, Reply: m.Reply, Header: m.Header,
		Payload: m.Payload, Client: m.Client, Token: uint64(m.Until), Hops: 1,
	}
	if m.Request {
		f.Kind = peerwire.Request
	}
	return w.e.broker.Pass(to, &f, m.From)
}

// barrierQuery is a barrier query. Frames are handled in order, so any response proves that all earlier messages were accepted or
// returned.
const barrierQuery = "settle"

// barrierNanos is the timeout of the barrier. Publishes that a server returns after it are refused; requests may be reordered.
const barrierNanos = int64(500e6)

// interestNanos is the time allowed for a server to process one batch of subscription interest.
const interestNanos = int64(10e9)

// Settle implements relay.World.
func (w relayWorld) Settle(server ident.Server, id ident.Group) {
	q := &api.Question{What: barrierQuery, Server: server, Version: uint64(id), WaitNanos: barrierNanos}
	deadline := w.e.now.Mono + barrierNanos
	backend(w).Ask(q, func(answer []byte) {
		// Giving up on a silent server only helps if another one leads. Sending to the same server again would mix up the messages
		// that it is still returning with the new ones.
		timedOut := answer == nil && w.e.now.Mono >= deadline && w.e.groups.Online(server)
		if leader := w.Leader(id); timedOut && (leader == 0 || leader == server) {
			w.Settle(server, id)
			return
		}
		w.e.relay.Settled(server, id)
	})
}

// Refuse implements relay.World.
func (w relayWorld) Refuse(_ ident.Group, m *relay.Message) {
	e := w.e
	a := e.accountNamed[m.Account]
	if a == nil {
		return
	}
	if m.Request && e.api != nil {
		r := api.Request{
			Account: a.Name(), Subject: string(m.Subject), Reply: string(m.Reply), Header: m.Header, Body: m.Payload, Client: clientOf(m.Client),
		}
		if e.api.Unavailable(&r) != api.NoResponders {
			return
		}
	}
	e.sendNoResponders(a, string(m.Reply))
}

// sendNoResponders sends a no-responders status to reply.
func (e *Engine) sendNoResponders(a *groups.Account, reply string) {
	if a != nil {
		a.SendNoResponders([]byte(reply))
	}
}

// clientOf decodes the client information of a forwarded request. It returns nil if there is none.
func clientOf(data []byte) func() *jsevent.ClientInfo {
	if len(data) == 0 {
		return nil
	}
	info := &jsevent.ClientInfo{}
	if json.Unmarshal(data, info) != nil {
		return nil
	}
	return func() *jsevent.ClientInfo { return info }
}

// send forwards a client's message to the group's leader, or queues it until there is one.
func (e *Engine) send(g *groups.Group, a *groups.Account, m *route.Message, out relay.Message) {
	out.Account, out.Subject, out.Reply, out.Header, out.Payload, out.From = a.Name(), m.Subject, m.Reply, m.Header, m.Payload, m.From
	e.relay.Send(e.now.Mono, g.ID, &out)
	e.armRelay()
}

// armRelay sets the retry timer if messages are waiting for a leader.
func (e *Engine) armRelay() {
	if e.relay.Waiting() > 0 {
		e.armAsks()
	}
}

// mayBeLed reports whether a majority of the stream's servers is online, so that a leader can be expected soon.
func (e *Engine) mayBeLed(g *groups.Group) bool {
	there := 0
	for _, r := range g.Entry.Replicas {
		if e.groups.Online(r.Server) {
			there++
		}
	}
	return there > len(g.Entry.Replicas)/2
}

// handleForwarded handles a forwarded message, or returns it if this server is not the leader.
func (e *Engine) handleForwarded(p *peers.Peer, f *peerwire.Frame) {
	g, a := e.groups.Get(f.Group), e.accountNamed[string(f.Account)]
	m := route.Message{Subject: f.Subject, Reply: f.Reply, Header: f.Header, Payload: f.Payload}
	switch {
	case !e.relay.Accepts(p.ID, f.Group, g != nil && a != nil && e.desk != nil && e.groups.Accepts(g)):
		e.returnForwarded(p, f)
	case f.Kind == peerwire.Request:
		e.noteOrigin(p.ID, f)
		if !e.dispatchRequest(a, &m, requestPath{taken: g.ID, client: clientOf(f.Client)}) {
			e.sendNoResponders(a, string(f.Reply))
		}
	case g == e.groups.CatalogGroup() || g.Account != a || !e.storeRouted(g, &m):
		e.sendNoResponders(a, string(f.Reply))
	}
}

// returnForwarded returns a forwarded message to its sender.
func (e *Engine) returnForwarded(p *peers.Peer, f *peerwire.Frame) {
	back := *f
	back.Kind, back.ReturnedKind = peerwire.NotLeader, uint64(f.Kind)
	e.returnedAt = e.now.Mono
	e.peers.Send(p.ID, &back)
}

// handleReturned handles a forwarded message that the other server has returned.
func (e *Engine) handleReturned(p *peers.Peer, f *peerwire.Frame) error {
	m := relay.Message{
		Request: f.ReturnedKind == uint64(peerwire.Request), Account: string(f.Account), Subject: f.Subject, Reply: f.Reply,
		Header: f.Header, Payload: f.Payload, Client: f.Client, Until: int64(f.Token),
	}
	switch {
	case f.ReturnedKind == 0: // a server of an earlier version has refused it
		e.sendNoResponders(e.accountNamed[m.Account], string(m.Reply))
	case !m.Request && f.ReturnedKind != uint64(peerwire.Publish):
		return fmt.Errorf("%w: a frame of kind %d is given back", peerwire.ErrMalformed, f.ReturnedKind)
	case e.groups.Get(f.Group) == nil:
		relayWorld{e}.Refuse(f.Group, &m)
	default:
		e.relay.Returned(e.now.Mono, p.ID, f.Group, &m)
		e.armRelay()
	}
	return nil
}

// Forward implements api.Cluster.
func (b backend) Forward(r *api.Request) {
	e := b.e
	a := e.accountNamed[r.Account]
	m := route.Message{Subject: []byte(r.Subject), Reply: []byte(r.Reply), Header: r.Header, Payload: r.Body}
	if !e.request(a, &m, requestPath{client: r.Client}) {
		e.sendNoResponders(a, r.Reply)
	}
}
