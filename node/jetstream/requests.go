package jetstream

import (
	"bytes"

	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/node/internal/buffers"
	"weir/node/jetstream/internal/api"
	"weir/node/jetstream/internal/delivery"
	"weir/node/jetstream/internal/forward"
	"weir/node/jetstream/internal/scheduler"
	"weir/node/multiraft"
)

// requests dispatches the messages on $JS subjects. It proposes consumer acks, passes flow control responses to delivery and API requests
// to the API, and forwards all three if another server leads their group.
type requests struct {
	*shared
	api        *api.API
	dispatcher *delivery.Dispatcher
	scheduler  *scheduler.Scheduler
	forwarder  *forward.Forwarder

	resetting map[consumerKey]int // that of deliveries

	handling buffers.Boxes[api.Request]
	acks     jsapi.AckParser
	scopes   map[string]scope // by account, filled on first use
}

// Requested implements bridge.Requests.
func (r *requests) Requested(account uint64, m *bridge.Message) bool {
	var path forward.Path
	if bytes.HasPrefix(m.Subject, apiPrefix) {
		path.Client = r.broker.Describer(m.From)
	}
	return r.dispatch(r.accounts.All()[account], m, path)
}

var (
	apiPrefix  = []byte("$JS.API.")
	ackPrefix  = []byte("$JS.ACK.")
	flowPrefix = []byte("$JS.FC.")
)

// dispatch dispatches a message on a $JS subject: an ack, a flow control response or an API request.
func (r *requests) dispatch(a *multiraft.Account, m *bridge.Message, path forward.Path) bool {
	switch {
	case bytes.HasPrefix(m.Subject, ackPrefix):
		return r.acknowledge(a, m, path)
	case bytes.HasPrefix(m.Subject, flowPrefix):
		return r.flowControl(a, m, path)
	default:
		return r.request(a, m, path)
	}
}

// request answers an API request or forwards it to the responsible leader. It returns false if the requester should get no-responders.
func (r *requests) request(a *multiraft.Account, m *bridge.Message, path forward.Path) bool {
	request := r.handling.Get(api.Request{
		Account: a.Name(), Subject: m.Subject, Reply: m.Reply, Header: m.Header, Body: m.Payload, Client: path.Client,
		From: m.From, Sender: m.Sender(), Repeated: path.Repeated, PullTimes: path.PullTimes, Spelled: path.Spelled,
		Confirmation: path.Confirmation,
	})
	defer r.handling.Put(request)

	g, open := r.targetGroup(request)
	if !open || g != nil && r.groups.OutOfReach(g) {
		return r.api.Unavailable(request) != api.NoResponders // there is no leader to wait for
	}
	if g != nil && r.forwarder.Request(g, a, m, path) {
		return true
	}
	return r.api.Handle(request) != api.NoResponders
}

// targetGroup returns the group whose leader must answer a request, or nil if any server can. open is false for a stream that the
// catalog has just got, while the change is still being applied to the groups. The API would pass such a request back here for ever.
func (r *requests) targetGroup(request *api.Request) (g *multiraft.Group, open bool) {
	if !r.clustered() {
		return nil, true
	}
	id, ok := r.api.Target(request.Account, request.Subject)
	if !ok {
		return nil, true
	}
	g = r.groups.Get(id)
	return g, g != nil || id == multiraft.CatalogID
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
func (r *requests) flowControl(a *multiraft.Account, m *bridge.Message, path forward.Path) bool {
	g := r.groups.Named(a.Name(), streamOfFlow(m.Subject))
	if g == nil {
		return false
	}
	return r.forwarder.Request(g, a, m, path) || r.dispatcher.FlowControl(r.step.Mono, g.ID, m.Subject, m.Header)
}

// redispatch dispatches an API request as if it had just arrived.
func (r *requests) redispatch(request *api.Request) {
	a := r.accounts.OrDetached(request.Account)
	m := bridge.Message{Subject: request.Subject, Reply: request.Reply, Header: request.Header, Payload: request.Body}
	if !r.request(a, &m, forward.Path{Client: request.Client}) {
		a.SendNoResponders(m.Reply)
	}
}
