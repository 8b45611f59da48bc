package proxy

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"
	"sync"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/linearizability/history"
	"weir/linearizability/refusal"
	"weir/linearizability/witness"
	"weir/model/header"
	"weir/transport/wire"
)

// trackedMax bounds the unanswered requests, and the subscriptions, that are remembered for a connection. Forgetting either can hide
// a violation but never invents one.
const trackedMax = 1 << 16

// decoder pairs the requests and answers of one connection.
type decoder struct {
	log    *record.Log
	client int

	mu         sync.Mutex
	server     string
	software   refusal.Server
	ignored    bool                // the connection is not recorded
	pending    map[string]*request // by reply subject; nil: the subject was reused, so answers cannot be attributed
	subscribed map[string]int64    // when each subscription began, by sid
}

// request is an operation that waits for its answer.
type request struct {
	op     *record.Op
	direct bool       // a direct get, which is answered with the message itself
	logged bool       // op is in the log already
	rollup *record.Op // the purge that a publish implies
}

func newDecoder(log *record.Log, client int) *decoder {
	return &decoder{log: log, client: client, pending: map[string]*request{}, subscribed: map[string]int64{}}
}

// observe takes an operation of either direction, before it is forwarded.
func (d *decoder) observe(m *wire.Op) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ignored || d.log.Full() {
		return
	}
	switch m.Kind {
	case wire.KindSub:
		if len(d.subscribed) >= trackedMax {
			clear(d.subscribed)
		}
		if _, exists := d.subscribed[string(m.Sid)]; !exists {
			d.subscribed[string(m.Sid)] = d.log.Now()
		}
	case wire.KindPub:
		d.request(m)
	case wire.KindMsg:
		if r := d.pending[string(m.Subject)]; r != nil {
			delete(d.pending, string(m.Subject))
			d.answer(r, m)
		} else if op := d.newOp(history.Deliver); parseAckSubject(string(m.Reply), op) {
			op.Seq, op.Subject, op.Call = op.At, string(m.Subject), d.subscribed[string(m.Sid)]
			if !header.Has(m.Header, header.MsgSize) { // Consumers with headers_only leave the payload out.
				op.Value = record.Hash(m.Payload)
			}
			d.log.End(op, history.OK)
			d.log.Add(op)
		}
	}
}

func (d *decoder) newOp(kind history.Kind) *record.Op {
	request := history.Record{Kind: kind, Client: d.client, Call: d.log.Now(), Return: history.Never}
	return &record.Op{Op: witness.Op{Server: d.server, Record: request}}
}

// request decodes a message from the client.
func (d *decoder) request(m *wire.Op) {
	r := &request{op: d.newOp(0)}
	switch subject := string(m.Subject); {
	case parseAckSubject(subject, r.op):
		if body := string(m.Payload); body == "" || body == "+ACK" || strings.HasPrefix(body, "+TERM") {
			r.op.Kind = history.Ack
		}
	case strings.HasPrefix(subject, "$JS."):
		if call, ok := strings.CutPrefix(subject, "$JS.API."); ok {
			r.parseCall(call, m.Payload)
		}
	default:
		parsePublish(m, r.op)
		if strings.EqualFold(string(header.Get(m.Header, header.Rollup)), "all") {
			r.rollup = d.newOp(history.Purge) // of any stream, until the answer names one
			d.log.Add(r.rollup)
		}
	}
	switch r.op.Kind {
	case 0:
		return
	case history.Purge, history.DeleteMsg, history.ResetConsumer, history.ResetStream:
		// These may explain later observations even if they are never answered.
		d.log.Add(r.op)
		r.logged = true
	}
	if len(m.Reply) == 0 {
		return
	}
	if len(d.pending) >= trackedMax {
		clear(d.pending)
	}
	if _, reused := d.pending[string(m.Reply)]; reused {
		r = nil
	}
	d.pending[string(m.Reply)] = r
}

// parseAckSubject reads $JS.ACK.[DOMAIN.ACCOUNT.]STREAM.CONSUMER.ATTEMPT.SEQUENCE... into op.
func parseAckSubject(subject string, op *record.Op) bool {
	rest, ok := strings.CutPrefix(subject, "$JS.ACK.")
	if !ok {
		return false
	}
	tokens := strings.Split(rest, ".")
	if len(tokens) >= 9 {
		tokens = tokens[2:]
	}
	if len(tokens) < 7 {
		return false
	}
	op.Stream, op.Consumer, op.Attempt, op.At = tokens[0], tokens[1], number(tokens[2]).Seq, number(tokens[3]).Seq
	return op.At != 0
}

// number parses an optional sequence.
func number[T string | []byte](text T) history.Expected {
	n, err := strconv.ParseUint(string(text), 10, 64)
	if err != nil {
		return history.Expected{}
	}
	return history.Expected{Set: true, Seq: n}
}

func parsePublish(m *wire.Op, op *record.Op) {
	if header.Has(m.Header, header.BatchID) || strings.HasSuffix(string(m.Reply), ".$FI") {
		return // The acknowledgement of a batch is not about this message.
	}
	op.Kind, op.Subject, op.Value = history.Publish, string(m.Subject), record.Hash(m.Payload)
	op.MsgID = string(header.Get(m.Header, header.MsgID))
	last, ofSubject := number(header.Get(m.Header, header.ExpectedLastSeq)), number(header.Get(m.Header, header.ExpectedLastSubjectSeq))
	// With two conditions a refusal does not say which one failed.
	if last.Set != ofSubject.Set && !header.Has(m.Header, header.ExpectedLastSubjectSeqSubject) {
		op.ExpectLast, op.ExpectSubject = last, ofSubject
	}
}

// calls maps subjects below $JS.API to operations. The stream's name follows each prefix.
var calls = map[string]history.Kind{
	"DIRECT.GET.": history.GetSeq, "STREAM.MSG.GET.": history.GetSeq, "STREAM.MSG.DELETE.": history.DeleteMsg, "STREAM.PURGE.": history.Purge,
	"STREAM.INFO.": history.Info, "STREAM.CREATE.": history.Info, "STREAM.UPDATE.": history.Info,
	"STREAM.DELETE.": history.ResetStream, "STREAM.RESTORE.": history.ResetStream,
	"CONSUMER.CREATE.": history.ResetConsumer, "CONSUMER.DURABLE.CREATE.": history.ResetConsumer,
	"CONSUMER.DELETE.": history.ResetConsumer, "CONSUMER.RESET.": history.ResetConsumer,
}

// parseCall decodes an API request. The kind stays 0 for requests that are not judged.
func (r *request) parseCall(call string, payload []byte) {
	op, tail := r.op, ""
	for prefix, kind := range calls {
		if rest, ok := strings.CutPrefix(call, prefix); ok {
			op.Kind = kind
			op.Stream, tail, _ = strings.Cut(rest, ".")
		}
	}
	var body struct {
		Seq, Batch uint64
		Filter     string
		Last       string   `json:"last_by_subj"`
		Next       string   `json:"next_by_subj"`
		Multi      []string `json:"multi_last"`
		Config     struct{ Name string }
	}
	_ = json.Unmarshal(payload, &body) // The body is optional, and the server refuses a malformed one.
	op.At, op.Subject, r.direct = body.Seq, body.Filter, strings.HasPrefix(call, "DIRECT.")
	switch op.Kind {
	case history.ResetConsumer:
		name, _, _ := strings.Cut(tail, ".")
		op.Consumer = cmp.Or(name, body.Config.Name)
	case history.GetSeq:
		if op.Subject = cmp.Or(tail, body.Last); op.Subject != "" {
			op.Kind = history.GetLast
		}
		if body.Batch != 0 || body.Next != "" || body.Multi != nil {
			op.Kind = 0
		}
	}
}

// response holds the fields of all JSON answers that matter.
type response struct {
	Error     *refusal.Error
	Stream    string
	Seq       uint64
	Duplicate bool
	Config    *jetstream.StreamConfig
	State     *jetstream.StreamState
	Message   *struct {
		Subject string
		Seq     uint64
		Data    []byte
	}
}

// answer completes a request. Answers that decide nothing, and those of services other than JetStream, leave no trace.
func (d *decoder) answer(r *request, m *wire.Op) {
	op, outcome := r.op, history.Unknown
	var body response
	switch status, _ := header.Status(m.Header); {
	case r.direct && string(status) == "404", op.Kind == history.Ack && len(status) == 0:
		outcome = history.OK
	case string(status) == "503":
		if r.logged {
			outcome = history.Rejected
		}
	case r.direct:
		if len(status) == 0 && parseDirect(m, op) {
			outcome = history.OK
		}
	case json.Unmarshal(m.Payload, &body) == nil:
		outcome = d.result(op, &body)
	}
	if outcome == history.Unknown {
		return
	}
	d.log.End(op, outcome)
	if !r.logged {
		d.log.Add(op)
	}
	if r.rollup != nil {
		r.rollup.Stream, r.rollup.At = op.Stream, op.Seq
		d.log.End(r.rollup, outcome)
	}
}

// parseDirect reads the answer to a direct get. It reports false unless the answer is clearly from the stream that was asked: a mirror may
// answer too, and a republished message carries a second set of these headers.
func parseDirect(m *wire.Op, op *record.Op) bool {
	op.Subject, op.Seq = string(header.Get(m.Header, header.Subject)), number(header.Get(m.Header, header.Sequence)).Seq
	op.Value = record.Hash(m.Payload)
	return op.Seq != 0 && string(header.Get(m.Header, header.Stream)) == op.Stream && strings.Count(string(m.Header), header.Stream+":") == 1
}

// result copies a JSON answer into op and returns the outcome.
func (d *decoder) result(op *record.Op, body *response) history.Outcome {
	reads := op.Kind == history.GetLast || op.Kind == history.GetSeq
	if op.Kind == history.Publish {
		op.Stream, op.Seq, op.Duplicate = body.Stream, body.Seq, body.Duplicate
	}
	switch {
	case op.Stream == "":
		return history.Unknown
	case body.Error != nil:
		return body.Error.Apply(&op.Record, d.software)
	case reads && body.Message != nil:
		op.Subject, op.Seq, op.Value = body.Message.Subject, body.Message.Seq, record.Hash(body.Message.Data)
	case op.Kind == history.Info && body.Config != nil && body.State != nil:
		d.log.Configure(body.Config)
		op.Seq = body.State.LastSeq
	case reads, op.Kind == history.Info, op.Kind == history.Publish && op.Seq == 0:
		return history.Unknown
	}
	return history.OK
}
