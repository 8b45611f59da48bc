package invariant

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/jsapi"
	"weir/model/subject"
	"weir/sim/internal/response"
	"weir/transport/wire"
)

// NATSTap watches the server's end of a client's connection, and checks the confirmations and deliveries that leave there; see Commits.
// A nil tap checks nothing.
type NATSTap struct {
	monitor *Monitor
	parser  *wire.Parser
	ops     []wire.Op
	// requests are those that wait for a confirmation, by reply subject.
	requests map[string]request
	pulls    pullTimes
}

// request is an ack, or a request to the API for a change.
type request struct {
	change
	subject, consumer string
	// entries is Commits.entries at its arrival.
	entries uint64
}

// endpoints are the requests whose success promises that a command is durable. The name of a stream follows each prefix.
var endpoints = []struct {
	prefix string
	kind   command.Kind
}{
	{"STREAM.CREATE.", command.CreateStream},
	{"STREAM.UPDATE.", command.UpdateStream},
	{"STREAM.DELETE.", command.DeleteStream},
	{"STREAM.PURGE.", command.Purge},
	{"STREAM.MSG.DELETE.", command.DeleteMsg},
	{"CONSUMER.CREATE.", command.PutConsumer},
	{"CONSUMER.DURABLE.CREATE.", command.PutConsumer},
	{"CONSUMER.PAUSE.", command.PutConsumer},
	{"CONSUMER.RESET.", command.Reset},
	{"CONSUMER.DELETE.", command.DeleteConsumer},
}

// ackCommands has the command for each kind of ack that can be confirmed.
var ackCommands = map[jsapi.AckKind]command.Kind{
	jsapi.AckAck: command.Ack, jsapi.AckNak: command.Nak, jsapi.AckProgress: command.Progress, jsapi.AckTerm: command.Term,
}

// TapNATS returns the tap for a new connection, or nil if the run has no Commits.
func (m *Monitor) TapNATS() *NATSTap {
	if m.checker.Commits == nil {
		return nil
	}
	return &NATSTap{
		monitor:  m,
		parser:   wire.NewClientParser(wire.Limits{ControlLineBytes: 1 << 20, PayloadBytes: 64 << 20}),
		requests: map[string]request{},
		pulls:    pullTimes{inboxes: map[string]string{}, first: map[string]int64{}},
	}
}

// Arrived notes operations of the client before the server sees them. sentAt is when the client sent them, or 0 if that is not known.
func (t *NATSTap) Arrived(ops []wire.Op, sentAt int64) {
	if t == nil {
		return
	}
	for i := range ops {
		switch op := &ops[i]; {
		case op.Kind == wire.KindSub:
			t.pulls.inboxes[string(op.Sid)] = string(op.Subject)
		case len(op.Reply) > 0 && bytes.HasPrefix(op.Subject, []byte("$JS.")):
			t.noteRequest(op, sentAt)
		}
	}
}

func (t *NATSTap) noteRequest(op *wire.Op, sentAt int64) {
	ch := t.monitor.checker
	r := request{subject: string(op.Subject), entries: ch.Commits.entries}
	_, endpoint, _ := strings.Cut(r.subject, ".API.")
	ack, isAck := jsapi.ParseAckReply(r.subject)
	switch {
	case strings.HasPrefix(endpoint, "CONSUMER.MSG.NEXT."), isAck && bytes.HasPrefix(op.Payload, []byte("+NXT")):
		t.pulls.note(string(op.Reply), sentAt)
	case isAck:
		r.kind, r.stream, r.consumer = ackCommands[jsapi.ParseAckBody(op.Payload).Kind], ack.Stream, ack.Consumer
	case strings.HasPrefix(r.subject, "$JS.SNAPSHOT.RESTORE."):
		r.kind = command.EndRestore
	}
	for _, e := range endpoints {
		if names, found := strings.CutPrefix(endpoint, e.prefix); found {
			r.kind = e.kind
			r.stream, r.consumer, _ = strings.Cut(names, ".")
		}
	}
	if r.kind == command.DeleteMsg && len(jsapi.ParseRetry(op.Payload)) > 0 {
		r.kind = command.RetryDeadLetter
	}
	if erasure := jsapi.ParseErase(op.Payload); r.kind == command.DeleteMsg && erasure != nil {
		if r.kind = command.EraseRemoved; *erasure != (jsapi.Erasure{}) {
			return // it only asks
		}
	}
	if r.kind == 0 || r.kind == command.Purge && purgesNothing(op.Payload) {
		return
	}

	if _, shared := t.requests[string(op.Reply)]; shared {
		r = request{} // The answers cannot be told apart.
	}
	t.requests[string(op.Reply)] = r
}

// purgesNothing reports whether a purge has a filter that no subject can match.
func purgesNothing(body []byte) bool {
	var purge struct{ Filter string }
	return json.Unmarshal(body, &purge) == nil && purge.Filter != "" && !subject.Valid(purge.Filter)
}

// Leaving checks bytes that the server is writing to the client.
func (t *NATSTap) Leaving(data []byte) {
	for t != nil && len(data) > 0 {
		ops, used, err := t.parser.Feed(data, t.ops[:0])
		if err != nil {
			return // The client reports that.
		}
		t.ops, data = ops, data[used:]
		for i := range ops {
			if ops[i].Kind == wire.KindMsg {
				t.checkMessage(&ops[i])
			}
		}
	}
}

func (t *NATSTap) checkMessage(op *wire.Op) {
	if len(op.Reply) > 0 {
		t.checkDelivery(op)
		return
	}
	if bytes.HasPrefix(op.Payload, []byte(`{"stream":`)) {
		t.checkPubAck(op.Payload)
		return
	}
	r := t.requests[string(op.Subject)]
	if r.kind == 0 {
		return
	}
	delete(t.requests, string(op.Subject))
	if response.Status(op.Header) != 0 {
		return
	}

	ch := t.monitor.checker
	ack, isAck := jsapi.ParseAckReply(r.subject)
	if isAck && ch.lacksAck(r, &ack) || !isAck && ch.lacksChange(r, op.Payload) {
		ch.objectTo(classEarly, "node %d confirms %s, but no server has applied its command (%v)", t.monitor.Index, r.subject, r.kind)
	}
}

func (t *NATSTap) checkPubAck(payload []byte) {
	var ack struct {
		Stream string
		Seq    uint64
	}
	ch := t.monitor.checker
	if json.Unmarshal(payload, &ack) == nil && ack.Seq > ch.Commits.lastSeqs[ack.Stream] {
		ch.objectTo(classEarly, "node %d sends the PubAck %s, but no server has stored that message", t.monitor.Index, payload)
	}
}

// consumerOf returns the leader's state of the consumer that a request names, or nil.
func (ch *Checker) consumerOf(r request) *consumer.State {
	state, _ := ch.Consumer(ch.groups[r.stream], r.consumer)
	return state
}

// lacksAck reports whether an ack has not been applied, although it would change its consumer. An ack that a server repeats after a
// failover needs no command if its delivery has ended meanwhile.
func (ch *Checker) lacksAck(r request, ack *jsapi.AckReply) bool {
	state := ch.consumerOf(r)
	if state == nil {
		return false
	}
	// The leader may correct the sequence of a cumulative ack.
	if state.Config().AckPolicy == jsapi.AckExplicit {
		r.number = ack.StreamSeq
	}

	switch {
	case ch.Commits.appliedSince(r.entries, r.change):
		return false
	case r.kind == command.Ack:
		return state.Owes(ack.StreamSeq)
	case r.kind == command.Term:
		return state.Outstanding(ack.StreamSeq, ack.Delivered)
	default:
		return state.AwaitsAck(ack.StreamSeq, ack.Delivered)
	}
}

// lacksChange reports whether an answer of the API claims a change that has not been applied.
func (ch *Checker) lacksChange(r request, payload []byte) bool {
	var answer struct {
		Error    *response.Error
		Config   json.RawMessage
		Refusals []*response.Error `json:"weir_refusals"`
	}
	if ch.Commits.appliedSince(r.entries, r.change) || json.Unmarshal(payload, &answer) != nil || answer.Error != nil {
		return false
	}

	created := ch.Commits.latest[change{kind: command.CreateStream, stream: r.stream}]
	deleted := ch.Commits.latest[change{kind: command.DeleteStream, stream: r.stream}]
	switch r.kind {
	case command.CreateStream:
		// The request may find its stream there already.
		_, existed := ch.Commits.lastSeqs[r.stream]
		return created == 0 && !existed
	case command.UpdateStream:
		// The update of a lost stream creates it anew.
		return created <= r.entries
	case command.RetryDeadLetter:
		// A dead letter that is gone needs no command.
		return slices.Contains(answer.Refusals, nil)
	case command.EndRestore:
		// An archive that is only staged is answered without a configuration.
		return answer.Config != nil
	case command.DeleteStream:
		// The request may repeat one whose deletion could not be confirmed.
		return deleted == 0
	case command.PutConsumer, command.Reset, command.DeleteConsumer:
		// An ordered consumer lives in its leader's memory.
		var config jsapi.ConsumerConfig
		if json.Unmarshal(answer.Config, &config) == nil {
			return !config.Ordered()
		}
		state := ch.consumerOf(r)
		return state != nil && !state.Config().Ordered()
	default:
		return true
	}
}
