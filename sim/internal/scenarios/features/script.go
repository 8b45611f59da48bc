package features

import (
	"encoding/json"
	"iter"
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

// run starts the task of the script, which is finished when story returns.
func (s *script) run(story func()) scenario.Running {
	s.client.Go(func() {
		story()
		s.finished = true
	})
	return scenario.Running{Done: s.Done}
}

// stop finishes the script after a finding that it cannot go on from. It never returns.
func (s *script) stop() {
	s.finished = true
	s.client.GiveUp()
}

// query repeats a request until it succeeds or fails with an expected error code.
func (s *script) query(r scenario.Request, expected ...int) *reply {
	return scenario.Query[reply](s.client, r, expected...)
}

// exists reports whether a stream exists.
func (s *script) exists(stream string) bool {
	return s.query(apiRequest("STREAM.INFO."+stream, nil), streamNotFound).Error == nil
}

// retrySlowly is Client.Retry with a longer pause, for conditions that take seconds.
func (s *script) retrySlowly() {
	s.client.Sleep(time.Second / 2)
	s.client.Retry()
}

// storedMessages reads the messages of a stream from a sequence on.
func (s *script) storedMessages(stream string, from uint64) iter.Seq[*reply] {
	return func(yield func(*reply) bool) {
		for seq := from; ; {
			r := s.query(apiRequest("STREAM.MSG.GET."+stream, object{"seq": seq, "next_by_subj": ">"}), messageNotFound)
			if r.Error != nil || !yield(r) {
				return
			}
			seq = r.Message.Seq + 1
		}
	}
}

// call is query with a callback. The expected error code is 0 for none.
func (s *script) call(r scenario.Request, expected int, done func(*reply)) {
	s.client.Go(func() { done(s.query(r, expected)) })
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
	s.client.Go(func() {
		s.client.AwaitSteady()
		f()
	})
}

// expect reports a finding unless ok.
func (s *script) expect(ok bool, class, format string, args ...any) {
	if !ok && !s.client.Rotten() {
		s.client.Wrong(class, format, args...)
	}
}

// readAll visits the messages of a stream from a sequence on, then calls done.
func (s *script) readAll(stream string, from uint64, visit func(*reply), done func()) {
	s.client.Go(func() {
		for r := range s.storedMessages(stream, from) {
			visit(r)
		}
		done()
	})
}

// Done reports whether the script has finished or given up.
func (s *script) Done() bool { return s.finished || s.client.Rotten() }
