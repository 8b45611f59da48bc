package recorder

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	"weir/linearizability/history"
	"weir/linearizability/refusal"
	"weir/model/jsapi"
	"weir/sim/internal/response"
)

const (
	headerMsgID  = "Nats-Msg-Id"
	headerRollup = "Nats-Rollup"

	// messageOverhead is more than a message counts against max_bytes beside what its client has sent.
	messageOverhead = 64
)

// Bytes returns at least what a message counts against max_bytes.
func Bytes(subject string, header, payload []byte) int64 {
	return int64(len(subject) + len(header) + len(payload) + messageOverhead)
}

// Request is a message that a client sends.
type Request struct {
	Client int
	// User is also the name of its account, and "" for the global account.
	User, Subject string
	Header, Body  []byte
	// AnswerUnseen says that the request has a reply subject, but that Call.End will not get the answer.
	AnswerUnseen bool
}

// Call is a recorded request.
type Call struct {
	stream   *Stream
	position int
}

// Begin records a request that a client of the site sends now. It returns nil if the request is not a part of any history.
func (s *Site) Begin(q Request) *Call {
	st, r := s.decode(&q)
	if st == nil {
		return nil
	}
	switch {
	case r.Kind == history.Purge || r.Kind == history.DeleteMsg:
	case st.ended != "":
		st.LeftOut[st.ended]++
	case r.Kind == 0 || q.AnswerUnseen:
		st.LeftOut[OtherForms]++
	default:
		st.Recorded++
	}
	if r.Kind == 0 || st.ended != "" {
		return nil
	}

	r.ID, r.Client, r.Call, r.Return = uint64(len(st.Records)+1), q.Client, st.site.world.Now(), history.Never
	st.Records, st.payloads = append(st.Records, r), append(st.payloads, checksum(q.Body))
	return &Call{st, len(st.Records) - 1}
}

// decode returns the stream that a request writes or reads, or nil. A record without a kind stands for a read that the model lacks.
func (s *Site) decode(q *Request) (*Stream, history.Record) {
	account := cmp.Or(q.User, "$G")
	if prefix, api, found := strings.Cut(q.Subject, ".API."); found && strings.HasPrefix(prefix, "$JS") {
		if s.Linked != nil && prefix == "$JS."+s.Linked.domain {
			s = s.Linked
		}
		return s.decodeAPI(account, api, q.Body)
	}

	here, there := s.capturing(account, q.Subject), s.Linked.capturing(account, q.Subject)
	switch {
	case here == nil && there == nil:
		return nil, history.Record{}
	case here == nil:
		s, here = s.Linked, there
	case there != nil:
		s.streamNamed(account, here.Name).leaveOut(OtherForms) // Either stream may answer first.
		s.Linked.streamNamed(account, there.Name).leaveOut(OtherForms)
	}
	st := s.streamNamed(account, here.Name)
	return st, st.decodePublish(q)
}

func (st *Stream) decodePublish(q *Request) history.Record {
	r := history.Record{Kind: history.Publish, Subject: q.Subject, Bytes: Bytes(q.Subject, q.Header, q.Body)}
	if len(q.Header) == 0 || st.ended != "" {
		return r
	}

	field := func(name string) string { return response.Field(q.Header, name) }
	expected := func(name string) history.Expected {
		seq, err := strconv.ParseUint(field(name), 10, 64)
		return history.Expected{Set: err == nil, Seq: seq}
	}
	r.MsgID, r.Rollup = field(headerMsgID), field(headerRollup) != ""
	r.ExpectLast, r.ExpectSubject = expected("Nats-Expected-Last-Sequence"), expected("Nats-Expected-Last-Subject-Sequence")

	rollsUpAll := r.Rollup && field(headerRollup) != "sub"
	if rollsUpAll || field("Nats-Batch-Id") != "" || field("Nats-Expected-Last-Subject-Sequence-Subject") != "" {
		st.leaveOut(OtherFeature)
	}
	return r
}

func (s *Site) decodeAPI(account, api string, body []byte) (*Stream, history.Record) {
	var st *Stream
	var key string
	addresses := func(prefix string) bool {
		rest, found := strings.CutPrefix(api, prefix)
		if found {
			var name string
			name, key, _ = strings.Cut(rest, ".")
			st = s.streamNamed(account, name)
		}
		return found
	}

	switch {
	case addresses("STREAM.INFO."):
		return st, history.Record{Kind: history.Info}
	case addresses("DIRECT.GET."), addresses("STREAM.MSG.GET."):
		return st, decodeGet(key, body)
	case addresses("STREAM.PURGE."):
		return st, st.decodeRemoval(history.Purge, body)
	case addresses("STREAM.MSG.DELETE."):
		return st, st.decodeRemoval(history.DeleteMsg, body)
	case addresses("STREAM.RESTORE."), addresses("STREAM.DELETE.") && st.group != 0:
		st.leaveOut(Changed)
	case addresses("STREAM.UPDATE."):
		// The catalog does not show an update that is undone before the next look.
		var config jsapi.StreamConfig
		if json.Unmarshal(body, &config) != nil || limitsOf(&config) != st.Limits || beyondModel(&config) != "" {
			st.leaveOut(Changed)
		}
	}
	return nil, history.Record{}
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
	if kind == history.Purge && removal.Seq > uint64(len(st.stored().messages))+1 {
		st.leaveOut(OtherFeature) // It may skip sequences.
	}
	return history.Record{Kind: kind, Subject: removal.Filter, At: removal.Seq, Keep: removal.Keep}
}

// End records the first answer to a request. c may be nil.
func (c *Call) End(header, payload []byte) {
	if c == nil {
		return
	}
	c.stream.site.refresh(c.stream)
	r := &c.stream.Records[c.position]
	if c.stream.ended != "" || r.Outcome != history.Unknown {
		return
	}

	switch {
	case response.Status(header) == response.NoResponders:
		r.Outcome = refusal.NoResponders().Apply(r, refusal.Weir)
	case len(header) > 0:
		r.Outcome = c.decodeDirect(r, header, payload)
	default:
		r.Outcome = c.decodeJSON(r, payload)
	}
	if r.Outcome != history.Unknown {
		r.Return = c.stream.site.world.Now()
	}
}

// decodeDirect reads the answer to a direct get. To other requests, an answer with a header is a status that decides nothing.
func (c *Call) decodeDirect(r *history.Record, header, payload []byte) history.Outcome {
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
	r.Seq, c.stream.payloads[c.position] = seq, checksum(payload)
	return history.OK
}

func (c *Call) decodeJSON(r *history.Record, payload []byte) history.Outcome {
	var answer struct {
		Error              *response.Error
		Stream             string
		Seq, Purged        uint64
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
	case r.Kind == history.Publish && answer.Stream != c.stream.name && !answer.Error.NotStored():
		return history.Unknown // A subscriber has answered, or a stream that has taken the subject over.
	case answer.Error != nil:
		return answer.Error.Apply(r, refusal.Weir)
	case r.Kind == history.Publish:
		r.Seq, r.Duplicate = answer.Seq, answer.Duplicate
	case answer.State != nil:
		r.Seq, r.First, r.Messages = answer.State.Last, answer.State.First, answer.State.Messages
	case answer.Message != nil:
		r.Seq, c.stream.payloads[c.position] = answer.Message.Seq, checksum(answer.Message.Data)
	case answer.Success:
		r.Messages = answer.Purged
	default:
		return history.Unknown
	}
	return history.OK
}
