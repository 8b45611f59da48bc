package recorder

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"weir/linearizability/history"
	"weir/linearizability/refusal"
	"weir/model/jsapi"
	"weir/sim/internal/response"
)

const (
	headerMsgID    = "Nats-Msg-Id"
	headerRollup   = "Nats-Rollup"
	headerBatchID  = "Nats-Batch-Id"
	headerBatchSeq = "Nats-Batch-Sequence"
	headerCommit   = "Nats-Batch-Commit"
	headerSize     = "Nats-Msg-Size"
	headerSource   = "Nats-Stream-Source"
	headerStatus   = "Status"
	headerOnce     = "Weir-Once"

	headerExpectLast    = "Nats-Expected-Last-Sequence"
	headerExpectSubject = "Nats-Expected-Last-Subject-Sequence"

	// messageOverhead is more than a message counts against max_bytes beside what its client has sent.
	messageOverhead = 64
)

// Bytes returns at least what a message counts against max_bytes.
func Bytes(subject string, header, payload []byte) int64 {
	return int64(len(subject) + len(header) + len(payload) + messageOverhead)
}

// Message is what a client sends or receives.
type Message struct {
	Client int
	// User is also the name of its account, and "" for the global account.
	User, Subject string
	// Reply is "" for a request whose answer the client passes to Call.End.
	Reply        string
	Header, Body []byte
}

func (m *Message) account() string { return cmp.Or(m.User, "$G") }

// Call is a recorded request.
type Call struct{ end func(header, payload []byte) }

// End records an answer to the request. c may be nil.
func (c *Call) End(header, payload []byte) {
	if c != nil {
		c.end(header, payload)
	}
}

// Begin records a message that a client of the site sends now. It returns nil if no history needs the answer.
func (s *Site) Begin(m Message) *Call {
	if m.Reply == "" {
		return s.begin(&request{Message: m})
	}

	// An answer to a shared reply subject may be that of any request. Those of a fast batch are about many messages.
	inbox := [2]string{m.User, m.Reply}
	_, shared := s.waiting[inbox]
	q := &request{Message: m, answerUnseen: shared || strings.HasSuffix(m.Reply, "$FI")}
	s.waiting[inbox] = s.begin(q)
	if q.answerUnseen {
		s.waiting[inbox] = nil
	}
	return nil
}

type request struct {
	Message
	answerUnseen bool
}

func (s *Site) begin(q *request) *Call {
	if meta, isAck := response.ParseDelivery([]byte(q.Subject)); isAck {
		return s.beginAck(&q.Message, meta)
	}
	if prefix, api, found := strings.Cut(q.Subject, ".API."); found && strings.HasPrefix(prefix, "$JS") {
		if s.Linked != nil && prefix == "$JS."+s.Linked.domain {
			s = s.Linked
		}
		return s.beginAPI(api, q)
	}

	account := q.account()
	here, there := s.capturing(account, q.Subject), s.Linked.capturing(account, q.Subject)
	switch {
	case here == nil && there == nil:
		return nil
	case here == nil:
		s, here = s.Linked, there
	case there != nil:
		s.streamNamed(account, here.Name).leaveOut(OtherForms) // Either stream may answer first.
		s.Linked.streamNamed(account, there.Name).leaveOut(OtherForms)
	}
	st := s.streamNamed(account, here.Name)
	return st.begin(st.decodePublish(&q.Message), q)
}

func (s *Site) beginAPI(api string, q *request) *Call {
	var st *Stream
	var key string
	addresses := func(prefix string) bool {
		rest, found := strings.CutPrefix(api, prefix)
		if found {
			var name string
			name, key, _ = strings.Cut(rest, ".")
			st = s.streamNamed(q.account(), name)
		}
		return found
	}

	switch {
	case addresses("STREAM.INFO."):
		return st.begin(history.Record{Kind: history.Info}, q)
	case addresses("DIRECT.GET."), addresses("STREAM.MSG.GET."):
		return st.begin(decodeGet(key, q.Body), q)
	case addresses("STREAM.PURGE."):
		return st.begin(st.decodeRemoval(history.Purge, q.Body), q)
	case addresses("STREAM.MSG.DELETE."):
		return st.begin(st.decodeRemoval(history.DeleteMsg, q.Body), q)
	case addresses("STREAM.RESTORE."), addresses("STREAM.DELETE.") && st.group != 0:
		st.leaveOut(Changed)
	case addresses("STREAM.CREATE."):
		s.run.noteOrigins(q.Body)
	case addresses("STREAM.UPDATE."):
		s.run.noteOrigins(q.Body)
		return st.begin(st.decodeUpdate(q.Body), q)
	case addresses("CONSUMER.CREATE."), addresses("CONSUMER.DURABLE.CREATE."):
		name, _, _ := strings.Cut(key, ".")
		return st.beginCreation(name, q.Body)
	case addresses("CONSUMER.DELETE."), addresses("CONSUMER.RESET."):
		st.noteConsumerChanged(key)
	}
	return nil
}

// begin counts an operation, and adds it to the history. A record without a kind stands for a read that the model lacks.
func (st *Stream) begin(r history.Record, q *request) *Call {
	switch {
	case r.Kind == history.Purge || r.Kind == history.DeleteMsg || r.Kind == history.Update:
	case st.ended != "":
		st.LeftOut[st.ended]++
	case r.Kind == 0 || q.answerUnseen:
		st.LeftOut[OtherForms]++
	default:
		st.Recorded++
	}
	if r.Kind == 0 || st.ended != "" {
		return nil
	}

	r.Client, r.Call, r.Return = q.Client, st.site.world.Now(), history.Never
	op := &operation{st, st.add(r, contentOf(q.Subject, q.Header, q.Body)), hasMalformedCondition(q.Header)}
	return &Call{end: op.end}
}

// noteOrigins notes the streams that a configuration copies from.
func (r *Run) noteOrigins(body []byte) {
	type origin struct{ Name string }
	var config struct {
		Mirror  origin
		Sources []origin
	}
	if json.Unmarshal(body, &config) == nil {
		for _, o := range append(config.Sources, config.Mirror) {
			r.consumedUnseen[o.Name] = true
		}
	}
}

// decodeUpdate goes by the request, because the catalog does not show an update that is undone before the next look.
func (st *Stream) decodeUpdate(body []byte) history.Record {
	var config jsapi.StreamConfig
	if json.Unmarshal(body, &config) != nil || limitsOf(&config) != st.Limits || beyondModel(&config) != "" {
		st.leaveOut(Changed)
	}

	st.allowsSchedules = st.allowsSchedules || config.AllowMsgSchedules
	counts := countsOf(&config)
	if st.ended == "" && !slices.Contains(st.counts, counts) {
		st.counts = append(st.counts, counts)
	}
	st.Window = min(st.Window, cmp.Or(int64(config.DuplicateWindow), st.Window))
	return history.Record{Kind: history.Update, Limits: &counts}
}

func decodeGet(key string, body []byte) history.Record {
	if key != "" && len(body) == 0 {
		return history.Record{Kind: history.GetLast, Subject: key}
	}

	var get struct {
		Seq     uint64
		Subject string `json:"last_by_subj"`
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	switch err := d.Decode(&get); {
	case err != nil || key != "" || (get.Seq == 0) == (get.Subject == ""):
		return history.Record{}
	case get.Seq != 0:
		return history.Record{Kind: history.GetSeq, At: get.Seq}
	default:
		return history.Record{Kind: history.GetLast, Subject: get.Subject}
	}
}

func (st *Stream) decodeRemoval(kind history.Kind, body []byte) history.Record {
	var removal struct {
		Seq, Keep uint64
		Filter    string
	}
	if len(body) > 0 && json.Unmarshal(body, &removal) != nil {
		st.leaveOut(OtherForms)
	}
	if kind == history.DeleteMsg && len(jsapi.ParseRetry(body)) > 0 {
		st.leaveOut(OtherFeature) // It stores messages too.
	}
	if kind == history.Purge && st.hasInputs {
		st.leaveOut(OtherFeature) // Whether it forgets the inputs can depend on the subjects of the stream.
	}
	if kind == history.Purge && removal.Seq > st.stored().last+1 {
		st.leaveOut(OtherFeature) // It may skip sequences.
	}
	return history.Record{Kind: kind, Subject: removal.Filter, At: removal.Seq, Keep: removal.Keep}
}

// purgesOneUpload reports whether a record is a purge of exactly the chunks of one upload to an object store.
func (st *Stream) purgesOneUpload(r *history.Record) bool {
	bucket, isStore := strings.CutPrefix(st.name, jsapi.ObjectStorePrefix)
	wholeSubject := r.Kind == history.Purge && r.At == 0 && r.Keep == 0 && !strings.ContainsAny(r.Subject, "*>")
	return isStore && wholeSubject && strings.HasPrefix(r.Subject, "$O."+bucket+".C.")
}

// operation is a request in the history of a stream.
type operation struct {
	stream             *Stream
	position           int
	malformedCondition bool
}

// end records the first answer that decides the operation.
func (op *operation) end(header, payload []byte) {
	op.stream.site.refresh(op.stream)
	r := &op.stream.Records[op.position]
	if op.stream.ended != "" || r.Outcome != history.Unknown {
		return
	}

	switch {
	case response.Status(header) == response.NoResponders:
		r.Outcome = refusal.NoResponders().Apply(r, refusal.Weir)
	case len(header) > 0:
		r.Outcome = op.decodeDirect(r, header, payload)
	default:
		r.Outcome = op.decodeJSON(r, payload)
	}
	if r.Outcome != history.Unknown {
		r.Return = op.stream.site.world.Now()
	}
	if r.Outcome == history.Rejected && op.malformedCondition {
		// The record lacks the condition that may have caused the refusal, so the other condition must not get the blame.
		r.ExpectLast, r.ExpectSubject = history.Expected{}, history.Expected{}
	}
}

// decodeDirect reads the answer to a direct get. To other requests, an answer with a header is a status that decides nothing.
func (op *operation) decodeDirect(r *history.Record, header, payload []byte) history.Outcome {
	if r.Kind != history.GetLast && r.Kind != history.GetSeq {
		return history.Unknown
	}
	if response.Status(header) == 404 {
		return history.OK
	}
	seq, err := strconv.ParseUint(response.LastField(header, "Nats-Sequence"), 10, 64)
	if err != nil {
		return history.Unknown
	}
	r.Seq, op.stream.contents[op.position].payload = seq, checksum(payload)
	return history.OK
}

func (op *operation) decodeJSON(r *history.Record, payload []byte) history.Outcome {
	var answer struct {
		Error              *response.Error
		Stream, Val        string
		Seq, Purged, Count uint64
		Duplicate, Success bool
		State              *response.StreamState
		Message            *struct {
			Seq  uint64
			Data []byte
		}
	}

	switch err := json.Unmarshal(payload, &answer); {
	case err != nil:
		return history.Unknown
	case r.Kind == history.Publish && answer.Stream != op.stream.name && !answer.Error.NotStored():
		return history.Unknown // A subscriber has answered, or a stream that has taken the subject over.
	case answer.Error != nil:
		return answer.Error.Apply(r, refusal.Weir)
	case r.Batch != nil:
		op.stream.commitBatch(r.Batch.ID, answer.Count, answer.Seq)
		return r.Outcome
	case r.Kind == history.Publish:
		r.Seq, r.Duplicate = answer.Seq, answer.Duplicate
		if sent := &op.stream.contents[op.position]; sent.incr != "" && !r.Duplicate {
			r.Counter, sent.payload = counterOf(sent.incr, answer.Val), checksum([]byte(`{"val":"`+answer.Val+`"}`))
		}
	case r.Kind == history.Update:
	case answer.State != nil:
		r.Seq, r.First, r.Messages = answer.State.Last, answer.State.First, answer.State.Messages
	case answer.Message != nil:
		r.Seq, op.stream.contents[op.position].payload = answer.Message.Seq, checksum(answer.Message.Data)
	case answer.Success && answer.Purged == 0 && op.stream.purgesOneUpload(r):
		// The store may have postponed this purge. The model knows no objects, so it lets the purge take effect at any later time.
		return history.Unknown
	case answer.Success:
		r.Messages = answer.Purged
	default:
		return history.Unknown
	}
	return history.OK
}
