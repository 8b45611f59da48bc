package forward

import (
	"bytes"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/mqtt"
	"weir/node/broker/bridge"
	"weir/node/internal/limits"
	"weir/node/jetstream/internal/api"
	"weir/node/multiraft"
	"weir/spec/ident"
)

//go:generate go tool stringer -type=refusal,kind,phase,ResumeOutcome -output=enum_string.go

// refusal is the reason why a message does not reach a leader. A publish gets a no-responders status only if nothing is there, because
// clients repeat it then; see repeats.go.
type refusal uint8

const (
	groupDeleted refusal = iota
	// groupDown: there is no leader, and no later publish of the connection stays in the queue.
	groupDown
	// tooLate: the message has waited too long, or later ones have gone ahead.
	tooLate
	queueFull
)

// Refuse implements relayEnv.
func (fw *Forwarder) Refuse(id ident.Group, m *Message, why refusal) {
	a := fw.Accounts.Account(m.Account)
	if a == nil {
		return
	}

	if m.isRepeatedPull() {
		fw.SendStatus(m, header.AppendEnd(statusLine(pullStatus(why))))
		return
	}

	// The catalog no longer names that group, so the request is due elsewhere: at the leader of the catalog, which says that the stream
	// is not found, or at a new stream of its name.
	outlivedStream := why == groupDeleted && m.Request && bytes.HasPrefix(m.Subject, apiPrefix)
	if outlivedStream && fw.JetStream {
		fw.redispatch(a, m)
		return
	}

	fw.Step.Reached(limits.ForwardedMessages, a.Name())
	switch {
	case m.Request:
		fw.refuseRequest(a, m)
	case why == queueFull:
		fw.refusePublish(a, id, m.Reply, jsapi.CodeStreamTooManyRequests.Err())
	case why == groupDeleted, why == groupDown && fw.expectRepeat(id, m):
		a.SendNoResponders(m.Reply)
	default:
		fw.refusePublish(a, id, m.Reply, jsapi.NotStored())
	}
}

// pullStatus returns the status for a pull request that cannot be continued at another leader.
func pullStatus(why refusal) string {
	if why == groupDeleted {
		return jsapi.StatusConsumerDeleted
	}
	return jsapi.StatusLeadershipChange
}

var apiPrefix = []byte("$JS.API.")

// redispatch handles a request as if it had just arrived.
func (fw *Forwarder) redispatch(a *multiraft.Account, m *Message) {
	request := bridge.Message{
		To: m.Subject, Subject: shownSubject(m.Subject, m.MsgSubject), Reply: m.Reply, Header: m.Header, Payload: m.Payload, From: m.From,
	}
	if !fw.Handler.Dispatch(a, &request, Path{Client: clientOf(m.Client)}) {
		a.SendNoResponders(m.Reply)
	}
}

func (fw *Forwarder) refuseRequest(a *multiraft.Account, m *Message) {
	r := api.Request{
		Account: a.Name(), Subject: m.Subject, Reply: m.Reply, Header: m.Header, Body: m.Payload, Client: clientOf(m.Client),
	}
	if !fw.JetStream || fw.Handler.Unavailable(&r) == api.NoResponders {
		a.SendNoResponders(m.Reply)
	}
}

// Answers reports whether a stream answers a publish with a reply subject. The option no_ack leaves the answer to the subscribers of the
// message. But an MQTT gateway hands a message to the stream alone, and may acknowledge it only when it has been stored.
func Answers(config *jsapi.StreamConfig, reply []byte) bool {
	return len(reply) > 0 && (!config.NoAck || bytes.HasPrefix(ClientReply(reply), []byte(mqtt.InboxPrefix)))
}

// refusePublish sends a PubAck with an error. A server without JetStream does not know the name of the stream.
func (fw *Forwarder) refusePublish(a *multiraft.Account, id ident.Group, reply []byte, err *jsapi.Error) {
	name, answers := "", len(reply) > 0
	if g := fw.Groups.Get(id); g != nil && g.Entry != nil {
		name, answers = g.Entry.Name, Answers(g.Entry.Config, reply)
	}
	if answers {
		a.Send(reply, nil, jsapi.AppendPubAckError(nil, name, err))
	}
}

var objectPrefix = []byte("$O.")

// expectRepeat prepares for the repeat of a publish to a stream that is down. It returns false if the client must not be made to repeat it.
func (fw *Forwarder) expectRepeat(id ident.Group, m *Message) bool {
	// nats.go reads all chunks of an object into one buffer, so even a repeat that comes in order has the bytes of a later chunk.
	if len(m.Reply) == 0 || bytes.HasPrefix(m.Subject, objectPrefix) {
		return false
	}
	if fw.Stranded(id, m) {
		return false // the repeat would come on another link, where it is not recognized
	}
	return fw.repeats.expect(fw.Step.Mono, publisher{m.From, id}, m.Reply, m.Payload)
}

// Untaken prepares for the repeat of a message that nobody has received, if it may be for a stream that this server has yet to learn of.
func (fw *Forwarder) Untaken(m *bridge.Message) {
	mayBeRepeated := fw.Groups.Recovering() > 0 && !bytes.HasPrefix(m.Subject, objectPrefix)
	if mayBeRepeated && !fw.repeats.expect(fw.Step.Mono, publisher{m.From, unknownStream}, m.Reply, m.Payload) {
		fw.Step.Reached(limits.ForwardedMessages)
	}
}

// RefuseOvertaken refuses a publish that its client repeats after later ones have gone to the stream, and reports whether it did. It must
// see every publish of a local client that goes there.
func (fw *Forwarder) RefuseOvertaken(a *multiraft.Account, id ident.Group, m *bridge.Message) bool {
	if fw.repeats.admit(fw.Step.Mono, publisher{m.From, id}, m.Reply, m.Payload) {
		return false
	}
	fw.refusePublish(a, id, m.Reply, jsapi.NotStored())
	return true
}

// reconnectNanos is how long a server still counts as online after it was last heard, so that publishes outlast the reconnect of a route.
const reconnectNanos = int64(1e9)

// Down implements relayEnv.
func (fw *Forwarder) Down(id ident.Group) bool {
	g := fw.Groups.Get(id)
	if g == nil || g.Entry == nil || fw.Groups.Leader(id) != 0 {
		return false
	}
	if !fw.Clustered {
		return g.Health.Stopped()
	}

	online := 0
	for _, r := range g.Entry.Replicas {
		heard, ever := fw.Peers.Heard(r.Server)
		if fw.Groups.Online(r.Server) || ever && fw.Step.Mono-heard < reconnectNanos {
			online++
		}
	}
	return online <= len(g.Entry.Replicas)/2
}

// sendNoResponders sends a no-responders status to reply.
func sendNoResponders(a *multiraft.Account, reply string) {
	if a != nil {
		a.SendNoResponders([]byte(reply))
	}
}
