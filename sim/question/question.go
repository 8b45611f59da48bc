// Package question reads the plans that people write in YAML, and declares what a run answers. The code calls such a file a question, because
// a plan.Plan is the input of a single run. docs/plans.md describes the format.
//
// Parse accepts only what the simulator applies in full. The package runs nothing: the scenario sim/internal/scenarios/application does.
package question

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Question is a cluster, an application, and the faults that strike them. All defaults are filled in.
type Question struct {
	Servers  int
	Duration time.Duration
	// SyncTime is the mean time of an fsync. Latency and ClientLatency are the mean one-way delays between servers, and to clients.
	SyncTime, Latency, ClientLatency time.Duration
	// SyncInterval is unsafe_ack_before_sync, or 0 if servers sync before each acknowledgement.
	SyncInterval time.Duration
	ReadLease    bool
	// RandomFaults is how many faults each seed adds to Faults.
	RandomFaults int

	// Streams has the streams, and then the buckets.
	Streams []Stream
	Clients []Client
	Faults  []Fault
}

// Stream is a stream or a Key-Value bucket. A limit of 0 is none.
type Stream struct {
	Name                                     string
	Bucket                                   bool
	Replicas                                 int
	Retention, Discard, Storage, PersistMode string
	MaxMsgs, MaxMsgsPerSubject, MaxBytes     int
	MaxAge, DuplicateWindow                  time.Duration

	source
}

// The kinds of clients.
const (
	Publish = "publish"
	Consume = "consume"
	Put     = "put"
	Get     = "get"
)

// Client is a number of equal clients. Those of the kind Consume share one consumer.
type Client struct {
	Kind, Stream string
	Count        int
	// Server is where they connect first: Any, Leader, Follower or a number.
	Server                       string
	Start, Timeout, PingInterval time.Duration

	// Each client sends a request for the next of Keys subjects at the interval Every, and stops after Messages, unless that is 0.
	Every                time.Duration
	Keys, Messages, Size int
	MsgID                bool
	// Retries is negative for no limit.
	Retries   int
	RetryWait time.Duration

	// Work is the time that a worker needs for a message.
	Work, AckWait                    time.Duration
	Batch, MaxDeliver, MaxAckPending int
	// Fetch asks for Fetch in place of Consume; see Fetches. NakPerMillion is the share of deliveries that get a NAK.
	Fetch         bool
	NakPerMillion int

	// Expect has the worst acceptable values of figures, by their names. It does not change after Parse.
	Expect map[string]int64

	source
}

// Writes reports whether the client stores messages.
func (c *Client) Writes() bool { return c.Kind == Publish || c.Kind == Put }

// Fetches reports whether workers call Fetch of nats.go. The others call Consume, which refuses an expiry of less than a second.
func (c *Client) Fetches() bool { return c.Fetch || c.Timeout < time.Second }

// The kinds of faults.
const (
	PowerCut    = "power_cut"
	Kill        = "kill"
	Restart     = "restart"
	Pause       = "pause"
	Partition   = "partition"
	SlowDisk    = "slow_disk"
	SlowNetwork = "slow_network"
	FullDisk    = "full_disk"
	Wipe        = "wipe"
	Disconnect  = "disconnect"
	KillWorkers = "kill_workers"
)

// The words that stand for servers.
const (
	Leader   = "leader"
	Follower = "follower"
	All      = "all"
	Any      = "any"
)

// Fault is a fault of one or more servers, or of workers.
type Fault struct {
	Kind string
	// Targets are Leader, Follower, All, or numbers from 1.
	Targets []string
	// Stream is the stream or bucket whose roles or workers are meant, or "" for the first one.
	Stream string
	// Count is how many workers of each consumer KillWorkers strikes, or 0 for all.
	Count int
	// By is the delay that SlowDisk and SlowNetwork add.
	At, For, By time.Duration

	source
}

// String describes the fault, as in "kill of leader at 2s".
func (f Fault) String() string {
	text := f.Kind
	if len(f.Targets) > 0 {
		text += " of " + strings.Join(f.Targets, " and ")
	}
	if f.Stream != "" {
		text += " of " + f.Stream
	}
	return fmt.Sprintf("%s at %v", text, f.At)
}

// source says where an entry of a list, and each of its keys, stands in the file.
type source struct {
	line int
	keys map[string]int
}

func (s source) has(key string) bool   { return s.keys[key] != 0 }
func (s source) lineOf(key string) int { return cmp.Or(s.keys[key], s.line) }

// StreamIndex returns the position in Streams of a name, or -1.
func (q *Question) StreamIndex(name string) int {
	return slices.IndexFunc(q.Streams, func(s Stream) bool { return s.Name == name })
}

// StreamOf returns the position in Streams of the stream whose roles or workers a fault means, or -1.
func (q *Question) StreamOf(f *Fault) int { return q.StreamIndex(cmp.Or(f.Stream, q.Streams[0].Name)) }

// ClientName names the i-th entry of Clients, as in "publish ORDERS". Entries that would have the same name get letters.
func (q *Question) ClientName(i int) string {
	c := &q.Clients[i]
	var namesakes []int
	for k := range q.Clients {
		if other := &q.Clients[k]; other.Kind == c.Kind && other.Stream == c.Stream {
			namesakes = append(namesakes, k)
		}
	}
	if len(namesakes) == 1 {
		return c.Kind + " " + c.Stream
	}
	return fmt.Sprintf("%s %s (%c)", c.Kind, c.Stream, 'a'+slices.Index(namesakes, i))
}

// Differences returns the settings, such as "server: leader", in which the i-th entry of Clients differs from another of its kind and stream.
func (q *Question) Differences(i int) (settings []string) {
	c := &q.Clients[i]
	for k, s := range c.settings(q.Servers) {
		differs := func(other Client) bool {
			return other.Kind == c.Kind && other.Stream == c.Stream && other.settings(q.Servers)[k].get() != s.get()
		}
		if s.key != expectKey && slices.ContainsFunc(q.Clients, differs) {
			settings = append(settings, s.key+": "+s.get())
		}
	}
	return settings
}

// ConnectionName names one of the clients of the i-th entry, counted from 0.
func (q *Question) ConnectionName(i, n int) string {
	if q.Clients[i].Count == 1 {
		return q.ClientName(i)
	}
	return fmt.Sprintf("%s #%d", q.ClientName(i), n+1)
}

func (q *Question) clone() *Question {
	c := *q
	c.Streams, c.Clients, c.Faults = slices.Clone(q.Streams), slices.Clone(q.Clients), slices.Clone(q.Faults)
	return &c
}
