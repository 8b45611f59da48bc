package engine

import (
	"bytes"

	"weir/model/jsapi"
	"weir/model/jsapi/jsevent"
	"weir/node/api"
	"weir/node/groups"
	"weir/node/relay"
	"weir/node/route"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

var (
	apiPrefix  = []byte("$JS.API.")
	ackPrefix  = []byte("$JS.ACK.")
	flowPrefix = []byte("$JS.FC.")
)

// requestPath describes how a request reached this server.
type requestPath struct {
	// taken is the group for which the request was accepted as leader, so that it is not forwarded again; 0 if none.
	taken ident.Group
	// client describes the client; it may be nil.
	client func() *jsevent.ClientInfo
}

// dispatchRequest dispatches a message on a $JS subject: an ack, a flow control response or an API request.
func (e *Engine) dispatchRequest(a *groups.Account, m *route.Message, path requestPath) bool {
	switch {
	case bytes.HasPrefix(m.Subject, ackPrefix):
		return e.acknowledge(a, m, path)
	case bytes.HasPrefix(m.Subject, flowPrefix):
		return e.flowControl(a, m, path)
	default:
		return e.request(a, m, path)
	}
}

// forwardToLeader hands a message to the relay, unless this server leads the group and no earlier message is queued. It reports whether it did.
func (e *Engine) forwardToLeader(g *groups.Group, a *groups.Account, m *route.Message, path requestPath) bool {
	if !e.clustered() || path.taken == g.ID || e.groups.Accepts(g) && !e.relay.Busy(g.ID) {
		return false
	}
	out := relay.Message{Request: true}
	if path.client != nil && a.HasInterest([]byte(jsevent.SubjectAPIAudit)) {
		out.Client = jsapi.AppendJSON(nil, path.client())
	}
	e.send(g, a, m, out)
	return true
}

// request answers an API request or forwards it to the responsible leader. It returns false if the requester should get no-responders.
func (e *Engine) request(a *groups.Account, m *route.Message, path requestPath) bool {
	request := api.Request{
		Account: a.Name(), Subject: string(m.Subject), Reply: string(m.Reply), Header: m.Header, Body: m.Payload, Client: path.client,
	}
	if g := e.targetGroup(&request); g != nil && e.forwardToLeader(g, a, m, path) {
		return true
	}
	return e.api.Handle(&request) != api.NoResponders
}

// targetGroup returns the group whose leader must answer a request, or nil if any server can.
func (e *Engine) targetGroup(r *api.Request) *groups.Group {
	if !e.clustered() {
		return nil
	}
	id, ok := e.api.Target(r.Account, r.Subject)
	if !ok {
		return nil
	}
	return e.groups.Get(id)
}

// streamOfFlow extracts the stream name from $JS.FC.<stream>.<consumer>.<token>.
func streamOfFlow(subject []byte) string {
	name, _, _ := bytes.Cut(subject[len(flowPrefix):], []byte("."))
	return string(name)
}

// flowControl handles a client's flow control response.
func (e *Engine) flowControl(a *groups.Account, m *route.Message, path requestPath) bool {
	g := e.groups.Named(a.Name(), streamOfFlow(m.Subject))
	if g == nil {
		return false
	}
	return e.forwardToLeader(g, a, m, path) || e.desk.FlowControl(e.now.Mono, g.ID, m.Subject, m.Header)
}

// origin identifies a forwarded request by its reply subject.
type origin struct{ account, reply string }

// originsMax bounds the unanswered forwarded requests that are tracked. Replies to untracked ones are routed like any message.
const originsMax = 10_000

// directGets is the prefix of requests whose response can have several messages. They are forwarded to the catalog leader if the client's
// server does not know the stream yet.
const directGets = "$JS.API.DIRECT.GET."

// noteOrigin records which server forwarded a catalog request. Direct gets are excluded: their first message would wait for the catalog and
// be overtaken by the rest.
func (e *Engine) noteOrigin(from ident.Server, f *peerwire.Frame) {
	if f.Group == groups.CatalogID && len(f.Reply) > 0 && !bytes.HasPrefix(f.Subject, []byte(directGets)) {
		if len(e.origins) >= originsMax {
			clear(e.origins)
		}
		e.origins[origin{string(f.Account), string(f.Reply)}] = from
	}
}

// replyTo sends an API response. The response to a forwarded catalog request returns to its server with the applied catalog index, so that
// the client can read its own write there.
func (e *Engine) replyTo(a *groups.Account, subject string, hdr, body []byte) {
	key := origin{a.Name(), subject}
	from, ok := e.origins[key]
	if !ok || e.peers.Get(from) == nil {
		a.Send([]byte(subject), hdr, body)
		return
	}
	delete(e.origins, key)
	e.peers.Send(from, &peerwire.Frame{
		Kind: peerwire.Reply, Account: []byte(a.Name()), Subject: []byte(subject), Header: hdr, Payload: body, Index: e.groups.Catalog().Applied(),
	})
}

// heldRepliesMax bounds the responses waiting for the local catalog, each of which is checked in every step. heldNanos bounds the wait.
// Beyond either limit a response is sent anyway, since it is still correct.
const (
	heldRepliesMax = 1000
	heldNanos      = int64(2e9)
)

// handleReply handles the response to a forwarded request. It is held until the local catalog has reached the leader's index.
func (e *Engine) handleReply(f *peerwire.Frame) {
	a := e.accountNamed[string(f.Account)]
	if a == nil {
		return
	}
	key := origin{a.Name(), string(f.Subject)}
	if from, ok := e.origins[key]; ok && e.peers.Get(from) != nil {
		delete(e.origins, key) // the request was forwarded twice; send the response back the same way
		e.peers.Send(from, f)
		return
	}
	current := func(index uint64) bool { return e.groups.Catalog() == nil || e.groups.Catalog().Applied() >= index }
	if current(f.Index) || e.awaits.Len() >= heldRepliesMax {
		a.Send(f.Subject, f.Header, f.Payload)
		return
	}
	index, to, hdr, body := f.Index, bytes.Clone(f.Subject), bytes.Clone(f.Header), bytes.Clone(f.Payload)
	e.awaits.Add(e.now.Mono+heldNanos, func() bool { return current(index) }, func(bool) { a.Send(to, hdr, body) })
}
