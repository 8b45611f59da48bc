package plan

import "fmt"

// The parts of the scenarios that have a field in Plan. Saved plans and other programs rely on them. Other scenarios use a Scenario.

// Script is the plan of a side stream whose client derives each action from a random key. Steps can be removed independently.
type Script struct {
	// AtMillis is the start, and EveryMillis the time between two steps.
	AtMillis    int64 `json:"at_ms"`
	EveryMillis int64 `json:"every_ms"`
	// Steps holds one key for each step.
	Steps []uint64 `json:"steps"`
}

// Queue is a stream whose consumers decide how long its messages stay. Only the administrator uses it.
type Queue struct {
	// Name is its name and the first token of its subjects.
	Name string `json:"name"`
	// Work says that it is a work queue; otherwise it has interest retention.
	Work bool `json:"work,omitempty"`
	// Replicas is how many servers hold it; 0 is one.
	Replicas int `json:"replicas,omitempty"`
	// Consumers are created before the first message.
	Consumers []QueueConsumer `json:"consumers"`
	// Count messages are published on Keys subjects from AtMillis on, one every EveryMillis.
	Count       int   `json:"count"`
	Keys        int   `json:"keys"`
	AtMillis    int64 `json:"at_ms"`
	EveryMillis int64 `json:"every_ms"`
	// DropMillis is when the last consumer is deleted; 0: never. StepMillis are times at which the leader is asked to step
	// down.
	DropMillis int64 `json:"drop_ms,omitempty"`
	// PauseMillis is when the first consumer is paused, for PauseForMillis; 0: never.
	PauseMillis    int64   `json:"pause_ms,omitempty"`
	PauseForMillis int64   `json:"pause_for_ms,omitempty"`
	StepMillis     []int64 `json:"step_ms,omitempty"`
}

// QueueConsumer is a consumer of a Queue.
type QueueConsumer struct {
	// Key is the number of the one subject that it wants; -1 is all.
	Key int `json:"key"`
	// AckWaitMillis and MaxDeliver (-1: no bound) are its configuration.
	AckWaitMillis int64 `json:"ack_wait_ms"`
	MaxDeliver    int   `json:"max_deliver"`
	// VanishPerMille is how often its client loses a message, NakPerMille how often it refuses one.
	VanishPerMille uint64 `json:"vanish_pm"`
	NakPerMille    uint64 `json:"nak_pm"`
}

// Subject is the i-th subject of the queue.
func (q *Queue) Subject(i int) string { return fmt.Sprintf("%s.k%d", q.Name, i) }

// The planted faults that are about queues.
const (
	RemovedOnDelivery = "removed-on-delivery"
	InterestRace      = "interest-race"
	UnwantedKept      = "unwanted-kept"
	DeliveriesForgot  = "deliveries-forgotten"
	PauseEndsEarly    = "pause-ends-early"
)

// Batches is a stream to which one client publishes batches while faults go on.
type Batches struct {
	// Name is its name, Replicas how many servers hold it; 0 is one.
	Name     string `json:"name"`
	Replicas int    `json:"replicas,omitempty"`
	// Batches are published independently, so they overlap.
	Batches []Batch `json:"batches"`
}

// Batch is one batch.
type Batch struct {
	// AtMillis is when its first message is sent, GapMillis how much later each of the others follows.
	AtMillis  int64 `json:"at_ms"`
	GapMillis int64 `json:"gap_ms,omitempty"`
	// Count is the number of its messages.
	Count int `json:"n"`
	// Fast makes it a fast batch, otherwise it is atomic.
	Fast bool `json:"fast,omitempty"`
	// Spoiled is the number of an invalid message in an atomic batch; 0 is none. End commits an atomic batch with an end marker that is not
	// part of it.
	Spoiled int  `json:"spoiled,omitempty"`
	End     bool `json:"end,omitempty"`
	// Lost is the number of a message, other than the last, that the first attempt leaves out as if it had been lost; 0 is none.
	Lost int `json:"lost,omitempty"`
	// Plain omits message ids; an atomic batch is then never retried.
	Plain bool `json:"plain,omitempty"`
}

// HalfBatch and BatchAgain are planted faults that need batches to show.
const (
	HalfBatch  = "half-batch"
	BatchAgain = "batch-again"
)

// SingleClient is a stream with a single client, which can therefore predict every answer, also across updates of the configuration.
type SingleClient struct {
	// Name is its name and the first token of its subjects.
	Name string `json:"name"`
	// Account names the stream's account and that account's user; "" is the account of all other streams. AccountBytes is the account's
	// storage limit.
	Account      string `json:"account,omitempty"`
	AccountBytes int    `json:"account_bytes,omitempty"`
	// Memory says that the stream is kept in memory.
	Memory bool `json:"memory,omitempty"`
	// Replicas is how many servers hold it; 0 is one.
	Replicas int `json:"replicas,omitempty"`
	// AtMillis is when it is created, EveryMillis the time between two steps.
	AtMillis    int64 `json:"at_ms"`
	EveryMillis int64 `json:"every_ms"`
	// Steps are its client's requests, in order.
	Steps []SingleClientStep `json:"steps"`
}

// SingleClientStep is one request of the client of a SingleClient.
type SingleClientStep struct {
	Kind string `json:"k"`
	// Draw keys everything else about the step.
	Draw uint64 `json:"d"`
}

// The kinds of steps of a SingleClient.
const (
	StepPublish  = "publish"
	StepRead     = "read"
	StepInfo     = "info"
	StepUpdate   = "update"
	StepPurge    = "purge"
	StepDelete   = "delete"
	StepConsumer = "consumer" // creates or updates one
	StepFetch    = "fetch"
	StepAck      = "ack"
	StepHoard    = "hoard" // tries to outgrow the account, and is the client's last step
)

// SingleClientMaxBytes is the highest max_bytes that the client of a SingleClient asks for: an account has to allow that much.
const SingleClientMaxBytes = 800

// singleClientsMax bounds the single clients of a plan, singleClientStepsMax the steps of each.
const (
	singleClientsMax     = 4
	singleClientStepsMax = 1000
)

// RandomConfig is a stream with random configuration, consumers and requests. Its client ignores most answers; the oracle checks
// the stream by executing its log.
type RandomConfig struct {
	// Name is its name, Replicas how many servers hold it; 0 is one.
	Name     string `json:"name"`
	Replicas int    `json:"replicas,omitempty"`
	// AtMillis is when it is created, EveryMillis the time between two steps.
	AtMillis    int64 `json:"at_ms"`
	EveryMillis int64 `json:"every_ms"`
	// Config is the random key of its configuration, Steps those of its client's actions.
	Config uint64   `json:"config"`
	Steps  []uint64 `json:"steps"`
	// Rare adds cron schedules, sealing, paced push consumers and other seldom used features.
	Rare bool `json:"rare,omitempty"`
}

// TTLStream is a stream whose messages have TTLs. Each has a subject of its own, on which a marker takes its place.
type TTLStream struct {
	// Name is its name, Replicas how many servers hold it; 0 is one.
	Name     string       `json:"name"`
	Replicas int          `json:"replicas,omitempty"`
	Messages []TTLMessage `json:"messages"`
}

// TTLMessage is one message, which is published once.
type TTLMessage struct {
	AtMillis int64 `json:"at_ms"`
	// Seconds is how long it lives; 0 is forever.
	Seconds int `json:"s,omitempty"`
}

// EndsEarly and MarksTwice are planted faults that need TTLs to show.
const (
	EndsEarly  = "ends-early"
	MarksTwice = "marks-twice"
)

// Schedules is a stream with scheduled messages. Each schedule has a subject of its own, and publishes to another one.
type Schedules struct {
	// Name is its name, Replicas how many servers hold it; 0 is one.
	Name     string     `json:"name"`
	Replicas int        `json:"replicas,omitempty"`
	Each     []Schedule `json:"each"`
}

// Schedule is one schedule, which is published once.
type Schedule struct {
	AtMillis int64 `json:"at_ms"`
	// Seconds is how long after AtMillis it is due, or how often if it repeats.
	Seconds int  `json:"s"`
	Repeats bool `json:"repeats,omitempty"`
	// Sourced makes it publish the last message of another subject instead of its own payload.
	Sourced bool `json:"sourced,omitempty"`
}

// Counters is a counter stream. The n-th addition adds 4^n, so the base-4 digits of a total show how often each was applied.
type Counters struct {
	// Name is its name, Replicas how many servers hold it; 0 is one.
	Name     string     `json:"name"`
	Replicas int        `json:"replicas,omitempty"`
	Adds     []Addition `json:"adds"`
}

// Addition is one addition to a counter, which is published once.
type Addition struct {
	AtMillis int64 `json:"at_ms"`
	// Batch sends it in an atomic batch, with the same addition to a second counter. Spoiled makes the second one invalid.
	Batch   bool `json:"batch,omitempty"`
	Spoiled bool `json:"spoiled,omitempty"`
}

// Move is a stream whose messages another stream takes over: a work queue, or a stream with interest retention.
type Move struct {
	// Name is its name; the other stream is "TO"+Name. Count is how many messages it gets.
	Name  string `json:"name"`
	Count int    `json:"count"`
	// Interest says that the stream has interest retention, Mirrors that the other one is its mirror.
	Interest bool `json:"interest,omitempty"`
	Mirrors  bool `json:"mirrors,omitempty"`
	// Replicas is how many servers hold each of the two; 0 is one.
	Replicas int `json:"replicas,omitempty"`
	// AtMillis is when they are created. StepMillis are times at which a leader is asked to step down, that of either in turn.
	AtMillis   int64   `json:"at_ms"`
	StepMillis []int64 `json:"step_ms,omitempty"`
}

// Jobs is a work queue whose workers share one consumer with dead letters and NAK back-off.
type Jobs struct {
	// Name is the name of the stream, Replicas how many servers hold it.
	Name     string `json:"name"`
	Replicas int    `json:"replicas"`
	// Count messages on Keys subjects are published, EveryMillis apart.
	Count       int   `json:"count"`
	Keys        int   `json:"keys"`
	EveryMillis int64 `json:"every_ms"`
	Workers     int   `json:"workers"`
	// Ordered turns on order per subject. Policy is the priority policy, "" for none.
	Ordered bool   `json:"ordered,omitempty"`
	Policy  string `json:"policy,omitempty"`
	// PerSubject is max_msgs_per_subject, 0 for none. With it, each job has a subject of its own, so that only dead letters reach it.
	PerSubject int `json:"per_subject,omitempty"`
}

// Backup is a stream with a half-acknowledged consumer that is backed up and restored under another name.
type Backup struct {
	// Name is the name of the stream, Replicas how many servers hold it and its copy.
	Name     string `json:"name"`
	Replicas int    `json:"replicas"`
	// Count is the number of messages. The backup starts at AtMillis, and the chunks of the restore are EveryMillis apart.
	Count       int   `json:"count"`
	AtMillis    int64 `json:"at_ms"`
	EveryMillis int64 `json:"every_ms"`
	// Tailed adds a consumer that gets each message as soon as it is stored.
	Tailed bool `json:"tailed,omitempty"`
}

// The bounds of the numbers in Jobs and Backup.
const (
	jobsMax        = 100
	BackupCountMin = 6
)

// Sourcing is a stream, the origin, that another stream copies while it is written.
type Sourcing struct {
	// Via is how the copy reaches the origin: ViaAccount, ViaDomain, or "" for directly.
	Via string `json:"via,omitempty"`
	// Retention is the retention policy of the origin.
	Retention string `json:"retention"`
	// Mirror makes the copy a mirror. Split gives it two sources, each with a filter and a transform. Otherwise it has one source.
	Mirror bool `json:"mirror,omitempty"`
	Split  bool `json:"split,omitempty"`
	// Durable makes it read through a durable consumer that the client has created. It excludes Split.
	Durable bool `json:"durable,omitempty"`
	// Count publishes are attempted, EveryMillis apart.
	Count       int   `json:"count"`
	EveryMillis int64 `json:"every_ms"`
	// StepMillis are the times at which the leaders of the origin and of the copy, in turn, are asked to step down.
	StepMillis []int64 `json:"step_ms,omitempty"`
}

// The external ways to an origin.
const (
	ViaAccount = "account"
	ViaDomain  = "domain"
)

const (
	// Origin is the name of the origin, and of its account or domain.
	Origin = "ORIGIN"
	// OriginAPI is the API prefix of an external origin.
	OriginAPI = "$JS." + Origin + ".API"
	// OriginDeliveries is its deliver prefix.
	OriginDeliveries = "deliveries"
)

// Account returns the account of the origin, or "" if that is the global account or s is nil.
func (s *Sourcing) Account() string {
	if s == nil || s.Via != ViaAccount {
		return ""
	}
	return Origin
}

// Retentions lists the retention policies.
var Retentions = []string{"limits", "interest", "workqueue"}

// Graph is a random system of streams that copy each other, in which everything changes that a user can change.
type Graph struct {
	// Streams is the number of names of streams, and Replicas the least number of servers that hold one.
	Streams  int `json:"streams"`
	Replicas int `json:"replicas"`
	// Via is ViaAccount if the first stream is in another account, and ViaDomain if origins may be named through their domain.
	Via string `json:"via,omitempty"`
	// Config is the random key of the first configurations.
	Config uint64 `json:"config"`
	// Steps are the random keys of the clients' actions, which begin EveryMillis apart.
	Steps       []uint64 `json:"steps"`
	EveryMillis int64    `json:"every_ms"`
	// Away is the number, from 1, of a server that holds the first stream alone and is away from about AwayMillis on. The second stream
	// is deleted for good meanwhile. 0 is none.
	Away       int   `json:"away,omitempty"`
	AwayMillis int64 `json:"away_ms,omitempty"`
	// Without names the actions, fields of configurations and features that are left out.
	Without []string `json:"without,omitempty"`
	// Focus is what many steps are about: "restores", "updates" or "recreations". With one, updates and backups meet messages in flight.
	Focus string `json:"focus,omitempty"`
}

// The values of Graph.Focus.
const (
	FocusRestores    = "restores"
	FocusUpdates     = "updates"
	FocusRecreations = "recreations"
)

// RoundTrip ends a run with the backup, deletion and restore of its streams.
type RoundTrip struct {
	// Without names the checks that are left out.
	Without []string `json:"without,omitempty"`
}

// Via returns how the plan's streams reach external origins: ViaAccount, ViaDomain, or "" if they have none.
func (p *Plan) Via() string {
	switch {
	case p.Sourcing != nil && p.Sourcing.Via != "":
		return p.Sourcing.Via
	case p.Graph != nil:
		return p.Graph.Via
	}
	return ""
}

// Quiet is a stream with one message, whose timer comes due during a fault. Nothing else happens in it, so only the timer can wake it.
type Quiet struct {
	// Timer is the kind of timer.
	Timer string `json:"timer"`
	// Replicas is how many servers hold the stream.
	Replicas int `json:"replicas"`
	// DueMillis is about when the timer comes due.
	DueMillis int64 `json:"due_ms"`
}

// The timers of a Quiet.
const (
	TimerMaxAge   = "max-age"
	TimerTTL      = "ttl"
	TimerSchedule = "schedule"
	TimerAckWait  = "ack-wait"
)

// Timers lists the timers of a Quiet.
var Timers = []string{TimerMaxAge, TimerTTL, TimerSchedule, TimerAckWait}

// LastByte ends a run with disks that are full to the last byte, while another writer takes whatever is freed. A request that removes
// messages must then succeed, and let publishing go on.
type LastByte struct {
	// Remedy is the request.
	Remedy string `json:"remedy"`
	// Replicas is how many servers hold the stream.
	Replicas int `json:"replicas"`
	// CrashMicros, unless 0, is the time from the answer to the request until all servers lose power.
	CrashMicros int64 `json:"crash_us,omitempty"`
}

// The remedies of a LastByte: a purge of all messages, one that keeps the newest, a lower max_msgs, and the deletion of the stream.
const (
	RemedyPurge  = "purge"
	RemedyKeep   = "keep"
	RemedyLimit  = "limit"
	RemedyDelete = "delete"
)

// Remedies lists the remedies of a LastByte.
var Remedies = []string{RemedyPurge, RemedyKeep, RemedyLimit, RemedyDelete}

// LastByteReserveBytes is the Node.ReserveBytes of a plan with a LastByte.
const LastByteReserveBytes = 16 << 10
