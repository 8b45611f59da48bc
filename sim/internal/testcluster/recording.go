package testcluster

import (
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"weir/model/header"
)

// Recording is what the attached processes have done.
type Recording struct {
	// Messages has their messages in the order of arrival, including those that were lost. It ends early if Truncated is set.
	Messages  []Recorded
	Truncated bool
	// AckWait is the longest time for which a consumer can wait before it delivers a message again.
	AckWait time.Duration
	// Expiry is the longest ack wait, or age limit of a stream, a bucket or a message, among those that are at most waitMax. An age limit may
	// be a lease.
	Expiry time.Duration
	// FaultsMet counts the aimed faults that have met their messages, and SinceFault is how long ago the last of them did.
	FaultsMet  int
	SinceFault time.Duration
	// Overtaken has the indexes in the schedule of the stalls that the writes of others have ended. Stalled says that a stall is in force.
	Overtaken []int
	Stalled   bool

	lastFault int64 // on the servers' clock
}

// Recorded is a message of a process, or for it.
type Recorded struct {
	// Process is the Name of the process.
	Process   string
	Kind      Message
	Operation Operation
	// Awaited says that the process waits for an answer.
	Awaited bool
	// Faults is the number of faults that had met earlier messages.
	Faults int
}

// waitMax is the longest timer of a server that a test is expected to wait for.
const waitMax = 90 * time.Second

// Recording returns what the attached processes have done so far.
func (c *Cluster) Recording() (r Recording) {
	c.do(func() {
		r = c.recording
		r.Messages, r.Overtaken = slices.Clone(r.Messages), slices.Clone(r.Overtaken)
		r.FaultsMet, r.SinceFault, r.Stalled = c.faultsMet, time.Duration(c.now-r.lastFault), len(c.stalls) > 0
	})
	return r
}

func (c *Cluster) record(l *conn, m message) {
	switch r := &c.recording; {
	case l.process == nil, m.operation.Verb == "":
	case len(r.Messages) == NotesMax:
		r.Truncated = true
	default:
		r.Messages = append(r.Messages, Recorded{l.process.Name, m.kind, m.operation, m.awaited, c.faultsMet}) // only the loop changes faultsMet
	}
}

// learnFromAnswer takes the timers of a stream or a consumer from an answer of the JetStream API.
func (r *Recording) learnFromAnswer(payload []byte) {
	var answer struct {
		Config struct {
			AckPolicy string          `json:"ack_policy"`
			AckWait   time.Duration   `json:"ack_wait"`
			Backoff   []time.Duration `json:"backoff"`
			MaxAge    time.Duration   `json:"max_age"`
		}
	}
	_ = json.Unmarshal(payload, &answer) // most answers have no configuration
	config := answer.Config
	if config.AckPolicy != "none" {
		// Two faults can use up two attempts.
		for _, wait := range append([]time.Duration{config.AckWait}, config.Backoff[:min(len(config.Backoff), 2)]...) {
			r.AckWait = max(r.AckWait, wait)
			r.learnExpiry(wait)
		}
	}
	r.learnExpiry(config.MaxAge)
}

// learnFromWrite takes the time to live of a message, which is a duration or a number of seconds.
func (r *Recording) learnFromWrite(m natsMessage) {
	text := m.field(header.TTL)
	if _, err := strconv.Atoi(text); err == nil {
		text += "s"
	}
	if ttl, err := time.ParseDuration(text); err == nil {
		r.learnExpiry(ttl)
	}
}

func (r *Recording) learnExpiry(limit time.Duration) {
	if limit <= waitMax {
		r.Expiry = max(r.Expiry, limit)
	}
}
