package application

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"weir/model/effect"
	"weir/sim/internal/response"
	"weir/sim/internal/scenario"
	"weir/sim/question"
	"weir/spec/ident"
)

// stream is a stream or bucket of the question.
type stream struct {
	*question.Stream
	consumers []*group
	term      uint64 // of the last leader on the timeline
	// leaderTried says that a fault with the target "leader" has meant this stream, or has happened to strike its leader.
	leaderTried bool
	// newest has the last acknowledged message of each key.
	newest map[int]*message
	// stored has what the servers have put at each sequence. A read-back alone cannot tell a message that was lost from one that was removed.
	stored map[uint64]storedCopy
	// last is the last sequence of the read-back, which ended at readAt.
	last   uint64
	readAt time.Duration
}

type storedCopy struct {
	*message
	timestamp int64
	bytes     int
}

// message is what an application wants to store once, however often it tries.
type message struct {
	from        *client
	number, key int
	// sent is the time of the first attempt. due is earlier if the client was already stalled then.
	due, sent time.Duration
	// seq is the sequence in the acknowledgement, which came at acked. It is 0 without one.
	seq   uint64
	acked time.Duration

	// present says that the read-back has found it. limited says that a limit may have removed it. copies counts its sequences.
	present, limited bool
	copies           int
}

// messageOf returns the message that has a payload, or nil.
func (r *run) messageOf(payload []byte) *message {
	digits, _, _ := bytes.Cut(bytes.TrimPrefix(payload, []byte("message ")), []byte(" "))
	i, err := strconv.Atoi(string(digits))
	if err != nil || i < 0 || i >= len(r.messages) || len(payload) != r.messages[i].from.g.Size {
		return nil
	}
	return r.messages[i]
}

// groupOf returns the Raft group of a stream, or 0 if no running server knows the stream.
func (r *run) groupOf(s *stream) ident.Group {
	if catalog := r.World.Invariants.NewestCatalog(); catalog != nil {
		if entry := catalog.Stream("$G", s.StreamName()); entry != nil {
			return entry.Group
		}
	}
	return 0
}

func (r *run) watchStores() {
	// overhead is the most that a message counts against max_bytes beside its subject, headers and payload.
	const overhead = 34

	others := r.World.Invariants.OnStored
	r.World.Invariants.OnStored = func(group ident.Group, e *effect.Effect) {
		others(group, e)
		m := r.messageOf(e.Payload)
		if m == nil {
			return
		}
		// After a loss, a sequence is used again. A server that still has the lost message may replay it later.
		if s := m.from.g.stream; e.Time >= s.stored[e.Seq].timestamp {
			s.stored[e.Seq] = storedCopy{m, e.Time, len(e.Subject) + len(e.Header) + len(e.Payload) + overhead}
		}
	}
}

// readBack reads every message of every stream, as a client.
func (r *run) readBack(done func()) {
	var reads []func(func())
	for _, s := range r.streams {
		reads = append(reads, func(done func()) { r.readStream(s, done) })
	}
	scenario.InTurn(reads, done)
}

func (r *run) readStream(s *stream, done func()) {
	const notFound, inFlight = 10059, 256

	r.Admin().Ask(scenario.Request{Subject: "$JS.API.STREAM.INFO." + s.StreamName()}, func(a *scenario.Answer) {
		var info response.Result
		if json.Unmarshal(a.Payload, &info) != nil || info.Error != nil && info.Error.ErrCode != notFound {
			r.Admin().Later(func() { r.readStream(s, done) })
			return
		}

		s.last = info.State.Last
		var batches []func(func())
		for first := max(info.State.First, 1); first <= s.last; {
			var reads []func(func())
			for bytes := 0; first <= s.last && len(reads) < inFlight && bytes < 1<<20; first++ {
				seq := first
				reads = append(reads, func(done func()) { r.readMessage(s, seq, done) })
				bytes += s.stored[seq].bytes
			}
			batches = append(batches, func(done func()) { scenario.Together(reads, done) })
		}
		scenario.InTurn(batches, func() {
			s.readAt = r.now()
			done()
		})
	})
}

func (r *run) readMessage(s *stream, seq uint64, done func()) {
	const notFound = 404

	get := scenario.Request{Subject: "$JS.API.DIRECT.GET." + s.StreamName(), Body: fmt.Appendf(nil, `{"seq":%d}`, seq)}
	r.Admin().Ask(get, func(a *scenario.Answer) {
		if a.Status != 0 && a.Status != notFound {
			r.Admin().Later(func() { r.readMessage(s, seq, done) })
			return
		}
		if m := r.messageOf(a.Payload); m != nil {
			m.present = true
		}
		done()
	})
}

func (s *stream) mayHaveExpired(m *message, now time.Duration) bool {
	return s.MaxAge > 0 && now-m.sent >= s.MaxAge
}

// explainRemovals counts the copies of each message, and notes whether a limit may have removed it. A limit explains only a message that is old
// enough, or that enough others have followed.
func (s *stream) explainRemovals() {
	evicts := s.Discard == "old"
	laterOfKey, bytes := map[int]int{}, 0
	for seq := s.last; seq > 0; seq-- {
		c := s.stored[seq]
		if c.message == nil {
			continue
		}
		c.copies++
		bytes += c.bytes

		pushedOut := evicts && (s.MaxMsgs > 0 && s.last-seq >= uint64(s.MaxMsgs) || s.MaxBytes > 0 && bytes > s.MaxBytes)
		replaced := s.MaxMsgsPerSubject > 0 && laterOfKey[c.key] >= s.MaxMsgsPerSubject
		if seq == c.seq {
			c.limited = pushedOut || replaced || s.mayHaveExpired(c.message, s.readAt)
		}
		laterOfKey[c.key]++
	}
}
