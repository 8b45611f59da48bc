package scenario

import (
	"encoding/json"
	"fmt"
	"strings"

	"weir/sim/internal/response"
	"weir/sim/plan"
)

// TTLSeen holds the observations of one message with a TTL. Times are virtual nanoseconds.
type TTLSeen struct {
	// SentAt is when it was published, AckedAt when it was acknowledged; 0: never.
	SentAt, AckedAt int64
	// GoneAt is when the first answer came that did not show the message any more; 0: all did.
	GoneAt int64
	// Final is the final state of its subject, FinalAt when that was read.
	Final   TTLState
	FinalAt int64
}

// TTLState is the state of a message's subject.
type TTLState uint8

// The states of a subject that had one message.
const (
	TTLNone   TTLState = iota // nothing
	TTLStored                 // the message
	TTLMarked                 // the marker that took its place
)

// TTLFinal is the read-back of the stream with TTLs.
type TTLFinal struct {
	Seen []*TTLSeen
	// Last is the last sequence of the stream.
	Last uint64
}

// TTLOverdue is how long after its end a message may still be there: a cluster may have to elect a leader first.
const TTLOverdue = 60 * second

// TTLStream publishes the messages of the plan that have TTLs.
type TTLStream struct {
	// Final is the read-back; nil before Read has ended, or when it was not available.
	Final *TTLFinal

	client Client
	spec   *plan.TTLStream
	seen   []*TTLSeen
	busy   int
}

// StartTTLStream creates the stream and publishes the messages at their times. It returns nil without a plan.
func StartTTLStream(client Client, spec *plan.TTLStream) *TTLStream {
	if spec == nil {
		return nil
	}
	v := &TTLStream{client: client, spec: spec, busy: 1}
	v.create()
	return v
}

func (v *TTLStream) create() {
	body := fmt.Appendf(nil, `{"name":%q,"subjects":["%s.>"],"storage":"file","allow_direct":true,"num_replicas":%d,"max_msgs_per_subject":1,`+
		`"allow_msg_ttl":true,"subject_delete_marker_ttl":%d}`, v.spec.Name, v.spec.Name, max(v.spec.Replicas, 1), 3600*second)
	v.client.Ask(Request{Subject: "$JS.API.STREAM.CREATE." + v.spec.Name, Body: body}, func(m *Answer) {
		if refused(m) && !v.client.Rotten() {
			v.client.Later(v.create)
			return
		}
		v.busy--
		for i := range v.spec.Messages {
			v.seen = append(v.seen, &TTLSeen{})
			v.busy++
			v.client.At(v.spec.Messages[i].AtMillis*1_000_000, func() { v.publish(i) })
		}
	})
}

func (v *TTLStream) subject(i int) string { return fmt.Sprintf("%s.%d", v.spec.Name, i) }

func (v *TTLStream) publish(i int) {
	ttl := "never"
	if seconds := v.spec.Messages[i].Seconds; seconds > 0 {
		ttl = fmt.Sprint(seconds)
	}
	ask := Request{Subject: v.subject(i), Header: []byte("NATS/1.0\r\nNats-TTL: " + ttl + "\r\n\r\n"), Body: []byte("alive")}
	c, seen := v.client, v.seen[i]
	c.WhenReady(func() {
		seen.SentAt = v.client.Now()
		c.Once(ask, func(m *Answer) {
			v.busy--
			if m == nil || refused(m) {
				return
			}
			seen.AckedAt = v.client.Now()
			// Shortly before its end, and far from it, the message has to be there.
			ttl := int64(v.spec.Messages[i].Seconds) * second
			for _, part := range []int64{ttl / 2, ttl - second/4} {
				if at := seen.SentAt + part; ttl > 0 && at > seen.AckedAt {
					v.busy++
					v.client.At(at, func() { v.look(i, func(TTLState) { v.busy-- }) })
				}
			}
		})
	})
}

// look reads what is on the subject of a message.
func (v *TTLStream) look(i int, done func(TTLState)) {
	ask := Request{Subject: "$JS.API.DIRECT.GET." + v.spec.Name, Body: fmt.Appendf(nil, `{"last_by_subj":%q}`, v.subject(i))}
	v.client.Ask(ask, func(m *Answer) {
		if m.Status != 0 && m.Status != 404 { // an error says nothing about the message
			v.client.Later(func() { v.look(i, done) })
			return
		}
		state := TTLNone
		switch {
		case string(m.Payload) == "alive":
			state = TTLStored
		case strings.Contains(string(m.Header), "Nats-Marker-Reason: MaxAge"):
			state = TTLMarked
		}
		if seen := v.seen[i]; state != TTLStored && seen.GoneAt == 0 {
			seen.GoneAt = v.client.Now()
		}
		done(state)
	})
}

// Read reads the TTL stream back once every expiring message is gone or overdue.
func (v *TTLStream) Read(done func()) {
	if v == nil || v.client.Rotten() {
		done()
		return
	}
	if v.busy > 0 {
		v.client.Later(func() { v.Read(done) })
		return
	}
	var reads []func(done func())
	for i := range v.seen {
		reads = append(reads, func(done func()) { v.end(i, done) })
	}
	Together(reads, func() { v.readLast(done) })
}

// end waits until a message has ended, or should have.
func (v *TTLStream) end(i int, done func()) {
	v.look(i, func(state TTLState) {
		seen, now := v.seen[i], v.client.Now()
		ttl := int64(v.spec.Messages[i].Seconds) * second
		if state == TTLStored && ttl > 0 && now <= max(seen.AckedAt, seen.SentAt)+ttl+TTLOverdue {
			v.client.At(now+second, func() { v.end(i, done) })
			return
		}
		seen.Final, seen.FinalAt = state, now
		done()
	})
}

func (v *TTLStream) readLast(done func()) {
	v.client.Ask(Request{Subject: "$JS.API.STREAM.INFO." + v.spec.Name}, func(m *Answer) {
		var info struct {
			Error *response.Error      `json:"error"`
			State response.StreamState `json:"state"`
		}
		if json.Unmarshal(m.Payload, &info) != nil || info.Error != nil {
			v.client.Later(func() { v.readLast(done) })
			return
		}
		v.Final = &TTLFinal{Seen: v.seen, Last: info.State.Last}
		done()
	})
}
