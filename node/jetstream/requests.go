package jetstream

import (
	"bytes"

	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/node/internal/step"
	"weir/node/jetstream/internal/api"
	"weir/node/jetstream/internal/delivery"
	"weir/node/jetstream/internal/forward"
	"weir/node/jetstream/internal/scheduler"
	"weir/node/multiraft"
)

// This file dispatches the messages on $JS subjects. It proposes consumer acks, passes flow control responses to delivery and
// API requests to the API, and forwards all three if another server leads their group.

// requestForwarder passes requests to the leaders of groups.
type requestForwarder interface {
	// Request forwards a request and returns true, unless it should be handled here.
	Request(g *multiraft.Group, a *multiraft.Account, m *bridge.Message, path forward.Path) bool
}

// RequestDispatcher implements bridge.Requests. All exported fields must be set before use.
type RequestDispatcher struct {
	Step      *step.Context
	Tenants   *multiraft.Accounts
	Groups    *multiraft.Groups
	Desk      *delivery.Desk
	Firing    *scheduler.Runner
	Broker    bridge.Broker
	API       *api.API
	Forwarder requestForwarder
	// Clustered is set if the server belongs to a cluster, and Linked if it may have leaf connections.
	Clustered, Linked bool
	// Domain is the JetStream domain, or "".
	Domain string

	acks   jsapi.AckParser
	scopes map[*multiraft.Account]scope // filled on first use
}

// Requested implements bridge.Requests.
func (d *RequestDispatcher) Requested(account uint64, m *bridge.Message) bool {
	var path forward.Path
	if bytes.HasPrefix(m.Subject, apiPrefix) {
		path.Client = d.Broker.Describer(m.From)
	}
	return d.Dispatch(d.Tenants.All()[account], m, path)
}

var (
	apiPrefix  = []byte("$JS.API.")
	ackPrefix  = []byte("$JS.ACK.")
	flowPrefix = []byte("$JS.FC.")
)

// Dispatch dispatches a message on a $JS subject: an ack, a flow control response or an API request.
func (d *RequestDispatcher) Dispatch(a *multiraft.Account, m *bridge.Message, path forward.Path) bool {
	switch {
	case bytes.HasPrefix(m.Subject, ackPrefix):
		return d.acknowledge(a, m, path)
	case bytes.HasPrefix(m.Subject, flowPrefix):
		return d.flowControl(a, m, path)
	default:
		return d.request(a, m, path)
	}
}

// request answers an API request or forwards it to the responsible leader. It returns false if the requester should get no-responders.
func (d *RequestDispatcher) request(a *multiraft.Account, m *bridge.Message, path forward.Path) bool {
	request := api.Request{
		Account: a.Name(), Subject: string(m.Subject), Reply: string(m.Reply), Header: m.Header, Body: m.Payload, Client: path.Client,
	}
	if g := d.targetGroup(&request); g != nil && d.Forwarder.Request(g, a, m, path) {
		return true
	}
	return d.API.Handle(&request) != api.NoResponders
}

// targetGroup returns the group whose leader must answer a request, or nil if any server can.
func (d *RequestDispatcher) targetGroup(r *api.Request) *multiraft.Group {
	if !d.Clustered {
		return nil
	}
	id, ok := d.API.Target(r.Account, r.Subject)
	if !ok {
		return nil
	}
	return d.Groups.Get(id)
}

// streamOfFlow extracts the stream name from $JS.FC.[<domain>.<account>.]<stream>.<consumer>.<token>.
func streamOfFlow(subject []byte) string {
	dot, rest := []byte("."), subject[len(flowPrefix):]
	if bytes.Count(rest, dot) == 4 {
		_, rest, _ = bytes.Cut(rest, dot)
		_, rest, _ = bytes.Cut(rest, dot)
	}
	name, _, _ := bytes.Cut(rest, dot)
	return string(name)
}

// flowControl handles a client's flow control response.
func (d *RequestDispatcher) flowControl(a *multiraft.Account, m *bridge.Message, path forward.Path) bool {
	g := d.Groups.Named(a.Name(), streamOfFlow(m.Subject))
	if g == nil {
		return false
	}
	return d.Forwarder.Request(g, a, m, path) || d.Desk.FlowControl(d.Step.Mono, g.ID, m.Subject, m.Header)
}

// Redispatch dispatches an API request as if it had just arrived.
func (d *RequestDispatcher) Redispatch(r *api.Request) {
	a := d.Tenants.Account(r.Account)
	m := bridge.Message{Subject: []byte(r.Subject), Reply: []byte(r.Reply), Header: r.Header, Payload: r.Body}
	if !d.request(a, &m, forward.Path{Client: r.Client}) {
		a.SendNoResponders(m.Reply)
	}
}
