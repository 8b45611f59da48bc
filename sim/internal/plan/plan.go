// Package plan declares the schema of plans, and draws the settings, operations and faults of a seed. Package table adds the scenarios.
package plan

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
)

// Version is the version of the schema. A change of meaning raises it.
const Version = 1

// Bounds of what a plan may hold; they bound the memory and the time of a run.
const (
	// NodesMax bounds the machines.
	NodesMax = 9
	// ClientsMax bounds the clients.
	ClientsMax = 64
	// OpsMax bounds the operations.
	OpsMax = 20_000
	// FaultsMax bounds the faults.
	FaultsMax = 200
	// HealMillisMax bounds the phase with faults: one virtual hour.
	HealMillisMax = 3_600_000
)

// Plan is one run.
type Plan struct {
	// V is Version.
	V int `json:"v"`
	// Seed keys every draw of the run that the plan does not fix.
	Seed uint64 `json:"seed"`
	// Profile names the part of the generator that made the plan; advice only.
	Profile string `json:"profile,omitempty"`
	// Plant is the deliberate fault that the node runs with; "" is none.
	Plant string `json:"plant,omitempty"`
	// Porcupine marks a small plan: few clients, few operations. Porcupine searches the histories of all plans.
	Porcupine bool `json:"porcupine,omitempty"`
	// RunsOn lets the clients finish their operations after an invariant is broken, so that the run shows what they come to see. It also
	// lets a fault empty a disk that the cluster still needs.
	RunsOn bool `json:"runs_on,omitempty"`
	// Tie is how events of one instant are ordered: "fifo", "random" or "priorities".
	Tie string `json:"tie"`
	// Nodes is the number of servers that found the cluster; 0 or 1 is a single server. Spares are further machines, which
	// join when a fault says so.
	Nodes  int `json:"nodes,omitempty"`
	Spares int `json:"spares,omitempty"`
	// Binaries says what each machine runs at first; see Binary. It is empty in a plan without mixed versions.
	Binaries []string `json:"binaries,omitempty"`
	// Cluster, Node, Net and Disk are the knobs of the world.
	Cluster Cluster `json:"cluster,omitzero"`
	Node    Node    `json:"node"`
	Net     Net     `json:"net"`
	Disk    Disk    `json:"disk"`
	// Buggify names the sites at which the servers often do what they may do at any time, but seldom do.
	Buggify []string `json:"buggify,omitempty"`
	// Streams and Consumers are created before the first operation, by the API.
	Streams   []Stream   `json:"streams"`
	Consumers []Consumer `json:"consumers,omitempty"`
	// Mirrors, Rebirths, Queues and Solos are created during the run.
	Mirrors  []Mirror       `json:"mirrors,omitempty"`
	Rebirths []Recreation   `json:"rebirths,omitempty"`
	Queues   []Queue        `json:"queues,omitempty"`
	Solos    []SingleClient `json:"solos,omitempty"`
	// Medley is a fully randomized stream; nil is none.
	Medley *RandomConfig `json:"medley,omitempty"`
	// Pipeline publishes and consumes without waiting for answers, PubSub uses core subscriptions and queue groups, and Bounds tries
	// sizes around the server's limits. Each may be nil.
	Pipeline *Script `json:"pipeline,omitempty"`
	PubSub   *Script `json:"pubsub,omitempty"`
	Bounds   *Script `json:"bounds,omitempty"`
	// Batches is a stream that gets batches; nil is none.
	Batches *Batches `json:"batches,omitempty"`
	// Lives is a stream whose messages have TTLs; nil is none.
	Lives *TTLStream `json:"lives,omitempty"`
	// Schedules is a stream with scheduled messages; nil is none.
	Schedules *Schedules `json:"schedules,omitempty"`
	// Move is a stream whose messages another one takes over; nil is none.
	Move *Move `json:"move,omitempty"`
	// Counters is a counter stream; nil is none.
	Counters *Counters `json:"counters,omitempty"`
	// Jobs is a work queue with dead letters, Backup a stream that is backed up and restored; nil is none.
	Jobs   *Jobs   `json:"jobs,omitempty"`
	Backup *Backup `json:"backup,omitempty"`
	// Sourcing is a stream that another one copies, Objects an object store, and Async a stream with persist_mode async. Each may be nil.
	Sourcing *Sourcing `json:"sourcing,omitempty"`
	Objects  *Script   `json:"objects,omitempty"`
	Async    *Script   `json:"async,omitempty"`
	// Graph is a changing system of streams, and RoundTrip the backup and restore of all streams at the end. Each may be nil.
	Graph     *Graph     `json:"graph,omitempty"`
	RoundTrip *RoundTrip `json:"round_trip,omitempty"`
	// MQTT is what the MQTT clients do; nil is none.
	MQTT *Script `json:"mqtt,omitempty"`
	// MQTTReusesIDs makes the MQTT publishers take the lowest free packet id, and sometimes forget to release it.
	MQTTReusesIDs bool `json:"mqtt_reuses_ids,omitempty"`
	// LastByte fills the disks at the end; nil does not.
	LastByte *LastByte `json:"last_byte,omitempty"`
	// Quiet is a stream that only a timer can wake; nil is none.
	Quiet *Quiet `json:"quiet,omitempty"`
	// Scenarios are the parts of all scenarios that have no field above.
	Scenarios []Scenario `json:"scenarios,omitempty"`
	// Clients is the number of sequential clients, AnswerMillis how long each waits for an answer; 0 is four seconds.
	Clients      int   `json:"clients"`
	AnswerMillis int64 `json:"answer_ms,omitempty"`
	// Ops are the client operations, ordered by time.
	Ops []Op `json:"ops"`
	// Faults are the injected faults, ordered by time.
	Faults []Fault `json:"faults,omitempty"`
	// HealMillis is when faults end; the run must then converge in bounded time. Gone is the set of servers that stop permanently at that
	// time.
	HealMillis int64  `json:"heal_ms"`
	Gone       uint64 `json:"gone,omitempty"`
}

// Node holds the knobs of the node.
type Node struct {
	// CheckpointBytes is how much log a group gathers before a checkpoint; BlockBytes is the size of a message block,
	// SegmentBytes that of a log segment, CacheBytes bounds the messages kept in memory.
	CheckpointBytes int `json:"checkpoint_bytes"`
	BlockBytes      int `json:"block_bytes"`
	SegmentBytes    int `json:"segment_bytes"`
	CacheBytes      int `json:"cache_bytes"`
	// DraftBytes is the size of an append from which its payloads are written only once; 0 means journal.PrewriteBytesDefault.
	DraftBytes int `json:"draft_bytes,omitempty"`
	// Slice is the budget of a slice of long work on the first server; others have multiples. 0 is the production default.
	Slice int `json:"slice,omitempty"`
	// Scale is how often the thresholds are halved at which streams divide their work; see consumer.Scale.
	Scale uint8 `json:"scale,omitempty"`
	// Reads is the number of concurrent message reads from disk; 0 is the production default.
	Reads int `json:"reads,omitempty"`
	// CheckpointLagBytes is how far the log may run ahead of a checkpoint, as on a small volume; 0 means no bound.
	CheckpointLagBytes int `json:"checkpoint_lag_bytes,omitempty"`
	// ReserveBytes is the space reserved against a full disk, once for the log and once for checkpoints.
	ReserveBytes int `json:"reserve_bytes,omitempty"`
	// MemoryBytes is the memory limit, and LogBufferBytes how much of the log a start reads at a time; 0 means no bound.
	MemoryBytes    int `json:"memory_bytes,omitempty"`
	LogBufferBytes int `json:"log_buffer_bytes,omitempty"`
	// Reconfigured makes every restart of a server draw new sizes; see Plan.NodeAt.
	Reconfigured bool `json:"reconfigured,omitempty"`
	// DriftPPM is how much faster than true time the monotonic clock runs, in millionths.
	DriftPPM int64 `json:"drift_ppm,omitempty"`
}

// Cluster holds the knobs of a cluster.
type Cluster struct {
	// TickMillis is the time between two ticks of Raft, ElectionTicks how many without a leader make a follower campaign,
	// LogTailBytes what a group keeps in memory for followers that lag behind.
	TickMillis    int64 `json:"tick_ms"`
	ElectionTicks int   `json:"election_ticks"`
	LogTailBytes  int   `json:"log_tail_bytes"`
	// LatencyMinMicros and LatencyMeanMicros shape the delay between servers: a minimum and an exponential part.
	LatencyMinMicros  int64 `json:"lat_min_us"`
	LatencyMeanMicros int64 `json:"lat_mean_us"`
	// LossPerMille, DupPerMille and LatePerMille are how often a datagram is lost, repeated, or late by LateMeanMillis.
	LossPerMille   uint64 `json:"loss_pm,omitempty"`
	DupPerMille    uint64 `json:"dup_pm,omitempty"`
	LatePerMille   uint64 `json:"late_pm,omitempty"`
	LateMeanMillis int64  `json:"late_mean_ms,omitempty"`
	// ResetPerMille is how often an ordered frame is lost, and its session with it.
	ResetPerMille uint64 `json:"reset_pm,omitempty"`
	// DigestEvery is how many entries pass between two comparisons of the states of a stream; 0 is the default.
	DigestEvery int `json:"digest_every,omitempty"`
	// Ordered keeps everything between two servers in order, as one connection does.
	Ordered bool `json:"ordered,omitempty"`
	// DriftsPPM are how much faster than true time the monotonic clocks of the servers run, in millionths.
	DriftsPPM []int64 `json:"drifts_ppm,omitempty"`
	// ClocksMillis are the initial offsets of the servers' wall clocks ahead of true time.
	ClocksMillis []int64 `json:"clocks_ms,omitempty"`
	// ReadLease enables leader leases for reads.
	ReadLease bool `json:"read_lease,omitempty"`
	// LazyMillis lets servers acknowledge before they sync, which they do at this interval. Each start decides by itself; 0: none.
	LazyMillis int64 `json:"lazy_ms,omitempty"`
	// AloneMillis is until when the first server is alone, without a cluster in its configuration; 0: they begin together.
	AloneMillis int64 `json:"alone_ms,omitempty"`
	// EndsAlone is the number, from 1, of the server to which the operator reduces the cluster before the read-back; 0: none.
	EndsAlone int `json:"ends_alone,omitempty"`
	// Routes lists for each of the first servers those that its configuration names. The others name all.
	Routes [][]int `json:"routes,omitempty"`
	// Bare is the number, from 1, of a server without JetStream; 0: none.
	Bare int `json:"bare,omitempty"`
}

// Net holds the knobs of the connections.
type Net struct {
	// LatencyMinMicros and LatencyMeanMicros shape the delay of bytes: a minimum and an exponential part.
	LatencyMinMicros  int64 `json:"lat_min_us"`
	LatencyMeanMicros int64 `json:"lat_mean_us"`
	// CutPerMille is how often what a client writes arrives in pieces.
	CutPerMille uint64 `json:"cut_pm"`
}

// Disk holds the knobs of the disk.
type Disk struct {
	// Encrypted enables encryption at rest on all servers.
	Encrypted bool `json:"encrypted,omitempty"`
	// SyncMinMicros and SyncMeanMicros shape how long a batch of the log takes, WorkMeanMicros one of the other worker.
	SyncMinMicros  int64 `json:"sync_min_us"`
	SyncMeanMicros int64 `json:"sync_mean_us"`
	WorkMeanMicros int64 `json:"work_mean_us"`
	// SectorBytes is 512 or 4096.
	SectorBytes int `json:"sector"`
	// FaultyTrials adds trial power cuts after which files are damaged, or a call of the start fails.
	FaultyTrials bool `json:"faulty_trials,omitempty"`
}

// Stream is a stream of the run.
type Stream struct {
	// Name is its name; a bucket's begins with "KV_".
	Name string `json:"name"`
	// Prefix is the subject prefix; the stream captures Prefix + ".>".
	Prefix string `json:"prefix"`
	// Keys is the number of subjects that the operations use.
	Keys int `json:"keys"`
	// MaxMsgs, MaxMsgsPerSubject and MaxBytes are limits; 0 is none.
	MaxMsgs           int `json:"max_msgs,omitempty"`
	MaxMsgsPerSubject int `json:"max_per_subject,omitempty"`
	MaxBytes          int `json:"max_bytes,omitempty"`
	// MaxAgeMillis and WindowMillis are the age limit and the duplicate window; 0 is no limit and the default window.
	MaxAgeMillis int64 `json:"max_age_ms,omitempty"`
	WindowMillis int64 `json:"window_ms,omitempty"`
	// Replicas is how many servers hold the stream at first; 0 is one.
	Replicas int `json:"replicas,omitempty"`
	// KV says that the stream is configured as a bucket.
	KV bool `json:"kv,omitempty"`
}

// Subject is the i-th subject that operations on the stream use.
func (s *Stream) Subject(i int) string { return s.Prefix + ".k" + strconv.Itoa(i) }

// Consumer is a durable pull consumer of the run.
type Consumer struct {
	// Stream is the index of its stream.
	Stream int `json:"stream"`
	// Name is its name.
	Name string `json:"name"`
	// Key is the number of the one subject it wants; -1 is all.
	Key int `json:"key"`
	// AckWaitMillis, MaxDeliver (-1: no bound) and MaxAckPending are its configuration.
	AckWaitMillis int64 `json:"ack_wait_ms"`
	MaxDeliver    int   `json:"max_deliver"`
	MaxAckPending int   `json:"max_ack_pending"`
	// BackoffMillis, when there are any, replace the ack wait.
	BackoffMillis []int64 `json:"backoff_ms,omitempty"`
	// VanishPerMille, NakPerMille and TermPerMille are how often the client that got a message loses it, refuses it or
	// ends it instead of acknowledging it.
	VanishPerMille uint64 `json:"vanish_pm"`
	NakPerMille    uint64 `json:"nak_pm"`
	TermPerMille   uint64 `json:"term_pm"`
}

// The kinds of operations.
const (
	// OpPub publishes on key K of stream T with ID, Expect and Delta, and N bytes of padding.
	OpPub = "pub"
	// OpGet reads the last message of key K (-1: of the whole stream) by direct get; OpMsgGet by the stream's API.
	OpGet    = "get"
	OpMsgGet = "msgget"
	// OpSeq reads one message by sequence: the last known one less Delta.
	OpSeq = "seq"
	// OpInfo asks for the stream's state.
	OpInfo = "info"
	// OpPurge purges key K (-1: all), keeping N.
	OpPurge = "purge"
	// OpDelete deletes the last known sequence less Delta.
	OpDelete = "delete"
	// OpFetch pulls N messages for consumer W; Wait is its expiry in milliseconds, 0 is no_wait.
	OpFetch = "fetch"
	// OpConsumer asks for the state of consumer W.
	OpConsumer = "consumer"
	// OpScratch creates, uses and deletes a private stream twice under one name, with N messages each time.
	OpScratch = "scratch"
	// OpUpdate gives the stream another description.
	OpUpdate = "update"
	// OpStepDown asks the leader of stream T to step down, for server N-1 unless N is 0. OpScale asks for N replicas,
	// OpPeerRemove to take the replica from server N.
	// OpMetaStepDown asks the leader of the catalog to step down, for server N-1 unless N is 0.
	OpStepDown     = "stepdown"
	OpMetaStepDown = "meta-stepdown"
	OpScale        = "scale"
	OpPeerRemove   = "peer-remove"
	// OpDrain drains server N, and OpRebalance starts a rebalance, with Delta moves at a time unless that is 0. Each is taken back after
	// Wait milliseconds, unless that is 0.
	OpDrain     = "drain"
	OpRebalance = "rebalance"
	// OpWatch watches key K (-1: all) of stream T with an ordered push consumer until the connection ends.
	OpWatch = "watch"
)

// The expectations of a publish.
const (
	// ExpectNone asks for nothing, ExpectLast for the last sequence of the stream, ExpectSubject for that of the subject.
	// ExpectWrong for a stream of another name, which must be refused.
	ExpectNone    = ""
	ExpectLast    = "last"
	ExpectSubject = "subject"
	ExpectWrong   = "wrong"
)

// Op is one operation of one client. A client begins it at AtMillis or when the one before has ended, whichever is
// later.
type Op struct {
	AtMillis int64  `json:"at_ms"`
	Client   int    `json:"c"`
	Kind     string `json:"k"`
	Stream   int    `json:"t,omitempty"`
	Key      int    `json:"s,omitempty"`
	// ID is the message id; the same id may come again.
	ID string `json:"id,omitempty"`
	// Expect is the kind of expectation, Delta its distance from the newest sequence that any client has seen.
	Expect string `json:"exp,omitempty"`
	Delta  int    `json:"d,omitempty"`
	N      int    `json:"n,omitempty"`
	Rollup bool   `json:"rollup,omitempty"`
	// Consumer is the index of the consumer of a fetch, Wait its expiry in milliseconds.
	Consumer int   `json:"w,omitempty"`
	Wait     int64 `json:"wait_ms,omitempty"`
}

// The kinds of faults.
const (
	// FaultCrash kills the process and restarts it after DurMillis; Disk names the strategy for unsynced data. If On is "save" or "append",
	// the crash is delayed to hit the next checkpoint or append. A nonzero Again crashes the process once more at that disk call of its
	// recovery.
	//
	// On may also name a trigger: "failed-sync", "failed-operation", "overwritten-tail", "vote", "snapshot", "checkpoint", "rewrite",
	// "drop" or "start". The fault then waits for that event on any of its targets, and strikes only that server, N microseconds later.
	// It does not strike if the server would still be down at HealMillis.
	FaultCrash = "crash"
	// FaultStop shuts the server down gracefully and restarts it after DurMillis. It can wait for a trigger, as FaultCrash does.
	// With Hold, the server also waits for its clients to move and for their last answers.
	FaultStop = "stop"
	// FaultError makes disk calls of the kind named in Disk ("write", "sync", "read", "open") fail for DurMillis, the next N of them
	// when N is not 0; a node that no longer serves because of it is restarted at the end. On, when it is "groups", spares
	// the log: only blocks and checkpoints are concerned. With the Disk "any", the fault waits for a call that N selects among the calls of
	// all kinds, and fails only that one. DurMillis counts from then. On may then name a storage operation, such as "install", to which the
	// call must belong. With Hold, the same call on the same file keeps failing until the fault ends. The kind "open"
	// includes renames and removals, and its error is one that passes.
	FaultError = "eio"
	// FaultNoSpace leaves N bytes of free space for DurMillis. With On "groups", blocks and checkpoints get no space and the log is
	// unaffected. With On "log", every log write fails, including overwrites.
	FaultNoSpace = "nospace"
	// FaultSlow makes the disk N times slower for DurMillis. With the Disk "hangs", no call returns until then; On can confine that to
	// the "log" or to the files of "groups".
	FaultSlow = "slow"
	// FaultClock steps the wall clock by N milliseconds.
	FaultClock = "clock"
	// FaultReset cuts the connection of client N (-1: all).
	FaultReset = "reset"
	// FaultPause stops the node for DurMillis; what arrives meanwhile comes in a burst afterwards. With On "machine" the whole machine is
	// suspended, so that its monotonic clock stops too.
	FaultPause = "pause"
	// FaultSuspend is a FaultPause of the next server that leads the group Leads (0: any) while that has uncommitted entries. Nothing
	// happens if there is none within a second.
	FaultSuspend = "suspend"
	// FaultRot corrupts a byte of the files named in Disk ("log", "blocks", "checkpoint") while the node is down. The node may then refuse
	// to serve, if it reports that. The last log append is spared, unless On is "newest" and the other servers can compensate. With On
	// "running" the node keeps running and is killed after DurMillis. With the Disk "any", the fault waits until the storage operation
	// named in On reads a file, and corrupts the bytes just before they are read.
	FaultRot = "rot"
	// FaultWipe ends the process and empties the disk; what starts after DurMillis is a new server of the same name.
	FaultWipe = "wipe"
	// FaultRollout wipes one server after another until the faults end, each as soon as the one before reports that it is healthy. Each is
	// down for DurMillis. All streams need three replicas.
	FaultRollout = "rollout"
	// FaultRestore copies the data directory. After DurMillis the server is killed, and starts on a new disk with the files of that copy.
	// If the other servers cannot compensate for what has been written in between, the copy is made after the kill instead.
	FaultRestore = "restore"
	// FaultStray lets the next N writes be "lost" or go "stray", as Disk says, within DurMillis, though the disk reports
	// them as done; with On "groups" those of blocks and checkpoints only, with On "log" those of the log, and the process is
	// killed at the end.
	FaultStray = "stray"
	// FaultLie makes the disk acknowledge syncs without executing them, and ends with a power loss by the strategy named in Disk. If the
	// other servers could not compensate for the loss, the syncs take effect after all.
	FaultLie = "lie"
	// FaultMemory corrupts a server's in-memory catalog so that it diverges from its log; with On "stream", the state of group N.
	FaultMemory = "memory"
	// FaultBlind damages only the catalog on the target servers and restores the original bytes after DurMillis. It may hit more servers
	// than the cluster tolerates, and damages either all targets or none.
	FaultBlind = "blind"
	// FaultLeave ends a server permanently, FaultJoin starts a spare machine.
	FaultLeave = "leave"
	FaultJoin  = "join"
	// FaultPartition cuts links between servers for DurMillis, in the Shape named in On. A nonzero N makes it flap every N milliseconds.
	// Hold keeps the sessions open: traffic stops without any notification.
	FaultPartition = "partition"
	// FaultGray multiplies the latency of links by N for DurMillis, FaultLoss loses N of 1000 datagrams.
	FaultGray = "gray"
	FaultLoss = "loss"
	// FaultSessions breaks the sessions of servers with all others.
	FaultSessions = "sessions"
)

// WholeMachine is the On of a FaultPause that stops the monotonic clock too.
const WholeMachine = "machine"

// Hangs is the Disk of a FaultSlow during which no call returns.
const Hangs = "hangs"

// SuspendWaitMillis is how long a FaultSuspend waits for its target.
const SuspendWaitMillis = 1_000

// The shapes of faults between servers. Nodes selects the targets.
const (
	// ShapeBoth affects both directions between the targets and the rest, ShapeOut only traffic from the targets, ShapeIn only traffic to
	// them.
	ShapeBoth = ""
	ShapeOut  = "out"
	ShapeIn   = "in"
	// ShapeBridge leaves the targets fully connected and splits the rest in two.
	ShapeBridge = "bridge"
	// ShapeRing connects each server to two neighbours only; three servers form a line.
	ShapeRing = "ring"
)

// Fault is one injected fault.
type Fault struct {
	AtMillis  int64  `json:"at_ms"`
	DurMillis int64  `json:"dur_ms,omitempty"`
	Kind      string `json:"kind"`
	Disk      string `json:"disk,omitempty"`
	N         int64  `json:"n,omitempty"`
	On        string `json:"on,omitempty"`
	Again     uint64 `json:"again,omitempty"`
	// Nodes is the set of servers, bit i being the i-th; 0 is the first one. Leads, when it is not 0, adds the server that
	// leads that group when the fault begins.
	Nodes uint64 `json:"nodes,omitempty"`
	Leads uint64 `json:"leads,omitempty"`
	Hold  bool   `json:"hold,omitempty"`
}

// Between reports whether the fault affects the network between servers.
func (f *Fault) Between() bool {
	switch f.Kind {
	case FaultPartition, FaultGray, FaultLoss, FaultSessions:
		return true
	}
	return false
}

// SuspendsMachine reports whether the fault stops the monotonic clock of its targets.
func SuspendsMachine(f *Fault) bool { return f.Kind == FaultPause && f.On == WholeMachine }

// Damages reports whether the fault destroys or corrupts durable data.
func (f *Fault) Damages() bool {
	switch f.Kind {
	case FaultRot, FaultWipe, FaultRestore, FaultStray, FaultLie:
		return true
	}
	return false
}

// Founders is the number of servers that found the catalog together.
func (p *Plan) Founders() int {
	if p.Cluster.Bare > 0 && p.Cluster.Bare <= p.Nodes {
		return p.Nodes - 1
	}
	return p.Nodes
}

// Machines is the number of machines of the run.
func (p *Plan) Machines() int { return max(p.Nodes, 1) + p.Spares }

// Drift is how much faster than true time the monotonic clock of a machine runs, in millionths.
func (p *Plan) Drift(node int) int64 {
	if node < len(p.Cluster.DriftsPPM) {
		return p.Cluster.DriftsPPM[node]
	}
	return p.Node.DriftPPM
}

// Drifts reports whether a monotonic clock runs at another rate than true time.
func (p *Plan) Drifts() bool {
	for node := range p.Machines() {
		if p.Drift(node) != 0 {
			return true
		}
	}
	return false
}

// ErrInvalid is wrapped by the errors of Decode for plans that cannot be run.
var ErrInvalid = errors.New("invalid plan")

// Decode reads a plan and checks that it can be run.
func Decode(data []byte) (*Plan, error) {
	p := new(Plan)
	if err := json.Unmarshal(data, p); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return p, p.Validate()
}

// Encode writes a plan.
func (p *Plan) Encode() []byte {
	data, err := json.Marshal(p)
	if err != nil {
		panic("plan: a struct of plain fields cannot be encoded: " + err.Error())
	}
	return append(data, '\n')
}

// Clone returns a copy that shares nothing with the plan.
func (p *Plan) Clone() *Plan {
	c := new(Plan)
	if err := json.Unmarshal(p.Encode(), c); err != nil {
		panic("plan: what was encoded cannot be decoded: " + err.Error())
	}
	return c
}

// Validate returns an error that wraps ErrInvalid for a plan that cannot be run.
func (p *Plan) Validate() error {
	ordinary := p.Scenario(Application) == nil
	switch {
	case p.V != Version:
		return fmt.Errorf("%w: version %d, want %d", ErrInvalid, p.V, Version)
	case p.Nodes < 0 || p.Spares < 0 || p.Machines() > NodesMax:
		return fmt.Errorf("%w: %d nodes and %d spares, want at most %d", ErrInvalid, p.Nodes, p.Spares, NodesMax)
	case p.Machines() > 1 && p.Cluster.TickMillis <= 0:
		return fmt.Errorf("%w: a cluster with ticks of %d ms", ErrInvalid, p.Cluster.TickMillis)
	case p.Clients < 0 || p.Clients == 0 && ordinary || p.Clients > ClientsMax:
		return fmt.Errorf("%w: %d clients, want 1 to %d", ErrInvalid, p.Clients, ClientsMax)
	case len(p.Ops) > OpsMax || len(p.Faults) > FaultsMax:
		return fmt.Errorf("%w: %d operations and %d faults", ErrInvalid, len(p.Ops), len(p.Faults))
	case p.HealMillis < 0 || p.HealMillis > HealMillisMax:
		return fmt.Errorf("%w: heal_ms %d", ErrInvalid, p.HealMillis)
	case len(p.Streams) == 0 && ordinary:
		return fmt.Errorf("%w: no streams", ErrInvalid)
	case p.Disk.SectorBytes != 512 && p.Disk.SectorBytes != 4096:
		return fmt.Errorf("%w: sector of %d bytes", ErrInvalid, p.Disk.SectorBytes)
	}
	for i := range p.Ops {
		op := &p.Ops[i]
		if op.Client < 0 || op.Client >= p.Clients || op.Stream < 0 || op.Stream >= len(p.Streams) {
			return fmt.Errorf("%w: operation %d of client %d on stream %d", ErrInvalid, i, op.Client, op.Stream)
		}
		if (op.Kind == OpFetch || op.Kind == OpConsumer) && (op.Consumer < 0 || op.Consumer >= len(p.Consumers)) {
			return fmt.Errorf("%w: operation %d is about consumer %d", ErrInvalid, i, op.Consumer)
		}
	}
	for i := range p.Consumers {
		if c := &p.Consumers[i]; c.Stream < 0 || c.Stream >= len(p.Streams) {
			return fmt.Errorf("%w: consumer %d of stream %d", ErrInvalid, i, c.Stream)
		}
	}
	return errors.Join(
		validateQueues(p), validateBatches(p), validateTTLStream(p), validateSchedules(p), validateMove(p),
		validateCounters(p), validateSingleClients(p), validateRandomConfig(p), validateMirrors(p), validateScripts(p), p.Jobs.validate(), p.Backup.validate(),
		p.Sourcing.validate(), validateVersions(p), validateRoutes(p), p.Graph.validate(), p.Quiet.validate(),
		p.LastByte.validate(), validateScenarios(p), validateKinds(p),
	)
}
