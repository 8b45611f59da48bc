// Package proxy records the JetStream operations of NATS clients. A Proxy decodes them from the traffic that it forwards; clients in this
// process write to the Log directly. Payloads are kept as hashes, and credentials are not kept at all.
package proxy

import (
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/linearizability/history"
	"weir/linearizability/witness"
	"weir/model/subject"
)

// OpsMax is the number of operations at which a log is full. Each takes about 300 bytes.
const OpsMax = 2_000_000

// Log is a history stamped by one clock. It is safe for concurrent use.
type Log struct {
	// Base is time 0 of the history.
	Base time.Time

	mu      sync.Mutex
	ops     []*witness.Op
	streams map[string]Rules
}

// Rules are the guarantees that hold under all configurations seen for a stream.
type Rules struct {
	witness.Stream
	// Known says that a configuration was seen. It is false for a stream of another account or domain.
	Known bool

	rewrites bool
	subjects []string
}

// StoresUnchanged reports whether a message that was published on a subject, and acknowledged by the stream, is stored with that subject and
// payload. A transform or a counter changes it, and so may a subject mapping or a service that passes it on.
func (r *Rules) StoresUnchanged(published string) bool {
	return !r.rewrites && slices.ContainsFunc(r.subjects, func(filter string) bool { return subject.Matches(published, filter) })
}

// NewLog returns an empty log.
func NewLog() *Log { return &Log{Base: time.Now(), streams: map[string]Rules{}} }

// Now returns the time of the history in nanoseconds.
func (l *Log) Now() int64 { return int64(time.Since(l.Base)) }

// Begin records an operation with an unknown outcome. It must be called before the request is sent. The caller owns the result and fills
// it in when the answer arrives.
func (l *Log) Begin(op witness.Op) *witness.Op {
	op.Call, op.Return = l.Now(), history.Never
	l.add(&op)
	return &op
}

// End records the outcome of an operation.
func (l *Log) End(op *witness.Op, outcome history.Outcome) { op.Outcome, op.Return = outcome, l.Now() }

func (l *Log) add(op *witness.Op) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ops = append(l.ops, op)
	op.ID = uint64(len(l.ops))
}

// Ops returns all operations. They may be read once their owners have stopped.
func (l *Log) Ops() []*witness.Op {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ops
}

// Full reports whether recording should stop.
func (l *Log) Full() bool { return len(l.Ops()) >= OpsMax }

// Configure notes a configuration that a stream had at some time.
func (l *Log) Configure(c *jetstream.StreamConfig) {
	retention := witness.KeepsAll
	switch {
	case c.Retention != jetstream.LimitsPolicy || c.AllowMsgTTL || c.AllowMsgSchedules:
		retention = witness.DropsAny
	case c.MaxAge > 0 || (c.MaxMsgs > 0 || c.MaxBytes > 0) && c.Discard == jetstream.DiscardOld:
		retention = witness.DropsOldest
	case c.MaxMsgsPerSubject > 0 || c.AllowRollup:
		retention = witness.KeepsLast
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	rules := l.streams[c.Name]
	// Servers measure the window by their own clocks, so only half of it is relied on.
	if window := int64(c.Duplicates / 2); !rules.Known || window < rules.WindowNanos {
		rules.WindowNanos = window
	}
	rules.Retention = max(rules.Retention, retention)
	rules.Known, rules.subjects = true, c.Subjects
	rules.rewrites = rules.rewrites || c.SubjectTransform != nil || c.AllowMsgCounter
	l.streams[c.Name] = rules
}

// Rules returns the guarantees of a stream: the weakest if its configuration was never seen.
func (l *Log) Rules(stream string) Rules {
	l.mu.Lock()
	defer l.mu.Unlock()
	if rules, known := l.streams[stream]; known {
		return rules
	}
	return Rules{Stream: witness.Stream{Retention: witness.DropsAny}}
}

// Hash returns the value that stands for a payload in the history of a Proxy.
func Hash(payload []byte) uint64 {
	h := fnv.New64a()
	h.Write(payload)
	return h.Sum64()
}
