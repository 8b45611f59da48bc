// Package recording keeps what a person wants to see of a simulated run: every event with its cause, every message with where it was
// sent and where it arrived, and the state of every replica after each step.
//
// A scenario may run sites of its own, with a clock of their own, while the main world stands still. Each such inner simulation has a
// recording of its own inside that of the run.
//
// A Recorder looks at a run through watch.Watcher and the run's trace. The package promises that a recorded run has the hash of the
// same run without a recorder, and that equal runs give equal recordings, byte for byte. It judges nothing and draws nothing.
package recording

import (
	"encoding/json"

	"weir/sim/plan"
	"weir/spec/ident"
)

// Version is the version of the format, which package explorer reads.
const Version = 1

// None is the index of nothing.
const None = -1

// Recording is one run. Lists of columns have one value for each event, message, state or change; Texts holds every text once, and the
// others refer to it by index.
type Recording struct {
	Version  int        `json:"v"`
	Plan     *plan.Plan `json:"-"`
	PlanText string     `json:"plan"` // a text, because JavaScript would round the plan's large numbers
	Hash     string     `json:"hash"`
	Count    uint64     `json:"count"` // events of the run, with those of Inner; a very long run has more than are here
	End      int64      `json:"end"`   // virtual nanoseconds
	Findings []Finding  `json:"findings"`
	Harm     *Harm      `json:"harm,omitempty"`
	Faults   []Fault    `json:"faults,omitempty"`
	Lanes    []Lane     `json:"lanes"`
	Servers  int        `json:"servers"` // lanes that are servers; the others are clients and leaf links
	Groups   []Group    `json:"groups"`
	Texts    []string   `json:"texts"`
	Events   Events     `json:"events"`
	Messages Messages   `json:"messages"`
	States   States     `json:"states"`
	Logs     Logs       `json:"logs"`
	Calls    Calls      `json:"calls"`

	// Elections has an entry for each time that a replica became the leader of its group.
	Elections []Election `json:"elections,omitempty"`
	// Inner holds the inner simulations of a run. They have Sites, and neither plan, hash nor count.
	Inner []*Recording `json:"inner,omitempty"`
	Sites []string     `json:"sites,omitempty"`

	// Zero is the virtual time that the page shows as 0. The clock of a user's plan starts there, after the cluster is set up.
	Zero int64 `json:"zero,omitempty"`
	// OpensAtFaults is set for a user's plan that has failed only in its final count, where there is nothing to see.
	OpensAtFaults bool `json:"opensAtFaults,omitempty"`
	// Renumbered is nil if all terms are the real ones.
	Renumbered *Renumbering `json:"renumbered,omitempty"`
}

// Finding is a violation found in the run.
type Finding struct {
	Class  string `json:"class"`
	Detail string `json:"detail"`
	At     int64  `json:"at"`
	// Text is Detail with the names that the recording gives to servers, groups and terms. Meaning explains the class, or is "".
	Text    string `json:"text"`
	Meaning string `json:"meaning,omitempty"`
}

// Election is the event in which a replica became the leader.
type Election struct {
	Event int `json:"event"`
	Group int `json:"group"` // index in Groups
	// Setback is the index of a text that says why the term is lower than that of an earlier leader, or 0.
	Setback int `json:"setback,omitempty"`
}

// Lane is a server, a client or a leaf link.
type Lane struct {
	Name string `json:"name"`
}

// Group is a Raft group: the catalog or a stream.
type Group struct {
	ID ident.Group `json:"id"`
	// Name differs from that of every other group. Stream does not, if a stream is created again or in several accounts.
	Name   string `json:"name"`
	Stream string `json:"stream,omitempty"`

	site int
}

// Events are all events in order, as trace.Record has them.
type Events struct {
	At    []int64 `json:"at"` // nanoseconds since the event before
	Code  []int   `json:"code"`
	Lane  []int   `json:"lane"`
	Text  []int   `json:"text"`
	Cause []int   `json:"cause"` // the event that led to this one, or None
}

// Messages lists the network messages in sending order.
type Messages struct {
	From   []int    `json:"from"` // lanes
	To     []int    `json:"to"`
	Sent   []int64  `json:"sent"` // nanoseconds since the one before was sent
	Took   []int64  `json:"took"` // nanoseconds, None for what was lost
	Cause  []int    `json:"cause"`
	Effect []int    `json:"effect"` // the event of its arrival, or None
	Kind   []int    `json:"kind"`
	Group  []int    `json:"group"` // index in Groups, or None
	Term   []uint64 `json:"term"`  // of the sender; 0 when it says none
	Text   []int    `json:"text"`
}

// States are the states of replicas, each from an event on.
type States struct {
	Event   []int    `json:"event"`
	Lane    []int    `json:"lane"`
	Group   []int    `json:"group"`
	Term    []uint64 `json:"term"`
	Role    []int    `json:"role"`
	Commit  []uint64 `json:"commit"`
	Applied []uint64 `json:"applied"`
	// First, Last and Count are the messages of a stream, Digest is a hash of the whole state.
	First     []uint64 `json:"first"`
	Last      []uint64 `json:"last"`
	Count     []uint64 `json:"count"`
	Digest    []int    `json:"digest"`
	Consumers []int    `json:"consumers"`
}

// Logs are changes of the logs of replicas: from an event on the log begins behind Base and its entries from index From on are those
// of Terms, of which the ones up to the index Synced are durable.
type Logs struct {
	Event  []int      `json:"event"`
	Lane   []int      `json:"lane"`
	Group  []int      `json:"group"`
	Base   []uint64   `json:"base"`
	From   []uint64   `json:"from"`
	Synced []uint64   `json:"synced"`
	Terms  [][]uint64 `json:"terms"`
	Texts  [][]int    `json:"texts"`
}

// Calls are the operations of clients.
type Calls struct {
	Lane    []int   `json:"lane"`
	Call    []int64 `json:"call"`
	Return  []int64 `json:"return"` // or when the client gave up; None when it still waits
	Outcome []int   `json:"outcome"`
	Text    []int   `json:"text"`
}

// Encode writes the recording as JSON.
func (r *Recording) Encode() []byte {
	data, err := json.Marshal(r)
	if err != nil {
		panic("recording: plain fields cannot be encoded: " + err.Error())
	}
	return data
}
