package features

import (
	"encoding/json"
	"time"

	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
)

// Durations in virtual nanoseconds.
const (
	millisecond = int64(1_000_000)
	second      = 1000 * millisecond
)

// The error codes that scripts expect.
const (
	consumerNotFound  = 10014
	messageNotFound   = 10037
	sequenceNotFound  = 10043
	deleteFailed      = 10057
	streamNotFound    = 10059
	wrongLastSequence = 10071
)

// script runs a sequence of requests through faults. It gives up once the disks are rotten.
type script struct {
	client   scenario.Client
	finished bool
}

// reply holds the members of API replies that scripts read.
type reply struct {
	Error *response.Error `json:"error"`
	Seq   uint64          `json:"seq"`
	State struct {
		response.StreamState
		Consumers uint64    `json:"consumer_count"`
		LastTime  time.Time `json:"last_ts"`
	} `json:"state"`
	DeliverSubject string           `json:"deliver_subject"`
	AckPending     uint64           `json:"num_ack_pending"`
	Pending        uint64           `json:"num_pending"`
	Delivered      response.SeqPair `json:"delivered"`
	Message        struct {
		Subject string `json:"subject"`
		Seq     uint64 `json:"seq"`
		Header  []byte `json:"hdrs"`
		Data    []byte `json:"data"`
		Time    string `json:"time"`
	} `json:"message"`
}

// apiRequest returns a request to the JetStream API. A nil body is sent as an empty one.
func apiRequest(subject string, body object) scenario.Request {
	r := scenario.Request{Subject: "$JS.API." + subject}
	if body != nil {
		r.Body = encodeObject(body)
	}
	return r
}

func encodeObject(body object) []byte {
	data, err := json.Marshal(body)
	if err != nil {
		panic("scenario: a request cannot be encoded: " + err.Error())
	}
	return data
}

// succeeded parses a JetStream response. It reports false for an error, a status or a missing answer.
func succeeded(a *scenario.Answer) (r reply, ok bool) {
	ok = a != nil && a.Status == 0 && json.Unmarshal(a.Payload, &r) == nil && r.Error == nil
	return r, ok
}

// after runs f after a number of milliseconds.
func (s *script) after(millis int64, f func()) { s.client.At(s.client.Now()+millis*millisecond, f) }

// call repeats a request until it succeeds or fails with the expected error code, which is 0 for none.
func (s *script) call(r scenario.Request, expected int, done func(*reply)) {
	s.client.Ask(r, func(a *scenario.Answer) {
		var got reply
		if a.Status != 0 || json.Unmarshal(a.Payload, &got) != nil || got.Error != nil && got.Error.ErrCode != expected {
			s.retry(func() { s.call(r, expected, done) })
			return
		}
		done(&got)
	})
}

func (s *script) retry(f func()) {
	if !s.client.Rotten() {
		s.client.Later(f)
	}
}

// poll is like retry with a longer delay, for conditions that take seconds.
func (s *script) poll(f func()) { s.client.At(s.client.Now()+second/2, func() { s.retry(f) }) }

// whenSteady runs f once the faults have ended.
func (s *script) whenSteady(f func()) {
	if s.client.Steady() {
		f()
		return
	}
	s.retry(func() { s.whenSteady(f) })
}

// expect reports a finding unless ok.
func (s *script) expect(ok bool, class, format string, args ...any) {
	if !ok && !s.client.Rotten() {
		s.client.Wrong(class, format, args...)
	}
}

// readAll visits the messages of a stream from a sequence on, then calls done.
func (s *script) readAll(stream string, from uint64, visit func(*reply), done func()) {
	s.call(apiRequest("STREAM.MSG.GET."+stream, object{"seq": from, "next_by_subj": ">"}), messageNotFound, func(r *reply) {
		if r.Error != nil {
			done()
			return
		}
		visit(r)
		s.readAll(stream, r.Message.Seq+1, visit, done)
	})
}

// Done reports whether the script has finished or given up.
func (s *script) Done() bool { return s.finished || s.client.Rotten() }
