package forward

import (
	"encoding/binary"
	"encoding/json"

	"weir/model/jsapi/advisory"
	"weir/node/broker/bridge"
	"weir/node/internal/limits"
	"weir/node/jetstream/internal/api"
	"weir/node/multiraft"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

func (fw *Forwarder) Self() ident.Server { return fw.Server }

func (fw *Forwarder) Leader(id ident.Group) ident.Server {
	if !fw.JetStream {
		leader, _ := fw.Groups.AnnouncedLeader(id)
		return leader
	}
	g := fw.Groups.Get(id)
	if g == nil || g.Leads() && !fw.Groups.CanPropose(g) {
		return 0
	}
	return fw.Groups.Leader(g.ID)
}

func (fw *Forwarder) Execute(id ident.Group, m *Message) {
	g, a := fw.Groups.Get(id), fw.Accounts.Account(m.Account)
	routed := fw.incoming.Get(bridge.Message{
		To: m.Subject, Subject: shownSubject(m.Subject, m.MsgSubject), Reply: m.Reply, Header: m.Header, Payload: m.Payload, From: m.From,
	})
	defer fw.incoming.Put(routed)
	taken := a != nil
	fw.Accounts.WorkFor(a)
	switch {
	case !taken:
	case m.Request:
		taken = fw.Handler.Dispatch(a, routed, Path{Taken: g.ID, Client: clientOf(m.Client)})
	default:
		taken = fw.Handler.Store(g, routed)
	}
	if !taken {
		sendNoResponders(a, string(m.Reply))
	}
}

func (fw *Forwarder) Pass(to ident.Server, id ident.Group, m *Message) bool {
	fw.account = append(fw.account[:0], m.Account...)
	fw.frame = peerwire.Frame{
		Kind: peerwire.Publish, Group: id, Account: fw.account, Subject: m.Subject, Reply: m.Reply, Header: m.Header,
		MsgSubject: m.MsgSubject, Payload: m.Payload, Client: m.Client, Token: uint64(m.Until), Hops: 1,
	}
	if m.Request {
		fw.frame.Kind = peerwire.Request
	}
	passed := fw.Broker.Pass(to, &fw.frame, m.From)
	fw.frame = peerwire.Frame{}
	return passed
}

// barrierQuery is the topic of a barrier. Frames are handled in order, so any response proves that all earlier messages were accepted or
// returned. Its body is the group whose messages may be accepted again, as a uvarint, or empty.
const barrierQuery = "settle"

// barrierNanos is the time after which a server that has not answered the barrier is overdue, and overdueNanos the time after which it is
// asked again. Publishes that an overdue server returns are refused; requests may be reordered.
const (
	barrierNanos = int64(500e6)
	overdueNanos = int64(30e9)
)

func (fw *Forwarder) SendBarrier(server ident.Server, id ident.Group) {
	fw.sendBarrier(server, id, barrierNanos)
}

// sendBarrier repeats the barrier until the server answers or its session ends.
func (fw *Forwarder) sendBarrier(server ident.Server, id ident.Group, waitNanos int64) {
	q := &api.Query{Topic: barrierQuery, Server: server, Body: binary.AppendUvarint(nil, uint64(id)), WaitNanos: waitNanos}
	deadline := fw.Step.Mono + waitNanos
	fw.Query(q, func(answer []byte) {
		if timedOut := answer == nil && fw.Step.Mono >= deadline && fw.Groups.Online(server); !timedOut {
			fw.Relay.Drained(server, id)
			return
		}
		// Giving up on a silent server only helps if another one leads.
		if leader := fw.Leader(id); leader != 0 && leader != server {
			fw.Relay.Overdue(server, id)
			waitNanos = overdueNanos
		}
		fw.sendBarrier(server, id, waitNanos)
	})
}

func (fw *Forwarder) Refuse(_ ident.Group, m *Message) {
	a := fw.Accounts.Account(m.Account)
	if a == nil {
		return
	}
	fw.Step.Reached(limits.ForwardedMessages, a.Name())
	if m.Request && fw.JetStream {
		r := api.Request{
			Account: a.Name(), Subject: string(m.Subject), Reply: string(m.Reply), Header: m.Header, Body: m.Payload, Client: clientOf(m.Client),
		}
		if fw.Handler.Unavailable(&r) != api.NoResponders {
			return
		}
	}
	sendNoResponders(a, string(m.Reply))
}

// sendNoResponders sends a no-responders status to reply.
func sendNoResponders(a *multiraft.Account, reply string) {
	if a != nil {
		a.SendNoResponders([]byte(reply))
	}
}

// clientOf decodes the client information of a forwarded request. It returns nil if there is none.
func clientOf(data []byte) func() *advisory.ClientInfo {
	if len(data) == 0 {
		return nil
	}
	info := &advisory.ClientInfo{}
	if json.Unmarshal(data, info) != nil {
		return nil
	}
	return func() *advisory.ClientInfo { return info }
}
