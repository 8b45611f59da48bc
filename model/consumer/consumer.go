// Package consumer is the replicated state machine of one consumer: its position, its unacknowledged messages and its redeliveries (ADR-13,
// ADR-15, ADR-42).
//
// It is deterministic. It never skips an undelivered message, whatever is deleted, purged or rolled up; it never makes more attempts than
// max_deliver; and it never redelivers an acknowledged message. Operations cost O(log pending) unless documented otherwise.
//
// Pull requests, subscriptions, heartbeats and flow control are soft state of the leader (node/jetstream/internal/delivery). Time comes only from the log, and
// configurations must already be normalized.
package consumer

import (
	"math"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/model/seqset"
	"weir/spec/assert"
	"weir/spec/buggify"
)

const (
	// DeliverMax bounds the messages that one Deliver delivers.
	DeliverMax = 1024
	// ScanMax bounds the messages that one Deliver examines in search of matches.
	ScanMax = 16384
	// SpanMax is the largest Request.Span. A log that has an index of its filters passes any distance at no cost.
	SpanMax = math.MaxInt32
	// HoldMax bounds the messages that one Deliver holds because their subjects are busy.
	HoldMax = 4096
	// FailedMax bounds the messages that wait for their dead letters without counting against max_ack_pending.
	FailedMax = 1 << 16
	// AckPendingMax is the number of unacknowledged messages at which the leader stops proposing new deliveries, whatever max_ack_pending
	// says, because each takes memory, and space in every checkpoint and backup. Deliver does not enforce it, so it is no part of the
	// replicated rules: existing logs may exceed it, and so may the proposals in flight.
	AckPendingMax = 1 << 21
	// TickMax bounds the deadlines that one Tick acts on; the others follow in the next.
	TickMax = 4096
	// GiveUpMax bounds the messages that one Tick gives up after a gradual update. Each has an advisory, which costs more than a timeout. A
	// leader makes an update gradual if more messages than that are pending.
	GiveUpMax = 1024
	// SwitchPendingMax is the number of unacknowledged messages above which the leader refuses the updates that are not cut into slices; see
	// RefuseSwitch.
	SwitchPendingMax = 1024
)

// never is the deadline of an entry without a timer.
const never = math.MaxInt64

// Batch is the context of the log entry being applied.
type Batch struct {
	// Time is the leader's timestamp in Unix nanoseconds; it decreases only together with a call of State.StepClock.
	Time int64
	// Index is the entry's log index.
	Index uint64
	// Rules is the version by which the command is applied.
	Rules rules.Version
	// Scale and Buggify are those of the stream. Unlike the other fields they are also valid between entries.
	Scale   Scale
	Buggify *buggify.Replicated
	// Cmd is the ordinal of the command in its batch.
	Cmd int32
	// Out collects the effects.
	Out *effect.List
	// Retains is set if the stream has interest or work-queue retention.
	Retains bool
	// ToFailure makes Tick stop at the first timeout that needs a dead letter.
	ToFailure bool
	// Gradual makes Update leave the messages that it would give up to the following Ticks, as if their last delivery had just timed out.
	Gradual bool
	// Quiet makes Removed terminate messages without advisories.
	Quiet bool
	// Unadvised is set when a message is terminated without an advisory, until the owner clears it. It may differ between replicas.
	Unadvised bool
	// Queue is Retains for monitoring, which also needs it outside the commands of consumers.
	Queue bool
	// Evicting is set while messages are removed for their age or to make room, and not because they are acknowledged or replaced. Tallied
	// counts those that consumers add to their Outcomes, until the owner clears it. Both are only for monitoring.
	Evicting bool
	Tallied  uint64
	// Acked collects the messages that were acknowledged, if Retains is set. The stream removes those that no other consumer owes.
	Acked []uint64
	// Expected is the set of ExpectRemovals whose removal is being applied, or nil.
	Expected *seqset.Set
	// Visits counts the messages that commands for many messages have visited, over all entries. It measures work, and may differ between
	// replicas.
	Visits uint64
	// Implied counts the messages that the entry has acked or removed without naming them, as cumulative acks and rollups do.
	// It includes the work of large atomic batches.
	Implied int

	bulkReports int // see BulkReportsMax
}

// Options are shared by all consumers of a stream.
type Options struct {
	// Stream is the name of the stream.
	Stream string
	// FailedBlock is set while entries are applied that lack rules.FailedMessagesYield; see State.SetFailedBlock.
	FailedBlock bool
	// OnePerSubject is set if max_msgs_per_subject is 1. Only entries that lack rules.ResetAsksStream go by it.
	OnePerSubject bool
}

// Position is a pair of a consumer sequence and a stream sequence.
type Position struct {
	// Consumer counts deliveries; Stream is a sequence of the stream.
	Consumer, Stream uint64
	// Last is the time of the last activity in Unix nanoseconds, 0 when there was none.
	Last int64
}

// Info returns the position as the API shows it.
func (at Position) Info() jsapi.SequenceInfo {
	info := jsapi.SequenceInfo{Consumer: at.Consumer, Stream: at.Stream}
	if at.Last != 0 {
		last := jsapi.Time(at.Last)
		info.Last = &last
	}
	return info
}

// State is the state of one consumer.
type State struct {
	id      uint64
	name    string
	created int64
	config  *jsapi.ConsumerConfig
	options Options
	log     Log
	policy  policy

	// cursor is the next sequence of the stream to look at for new messages.
	// Invariant: every message at or after cursor that matches is undelivered.
	cursor uint64
	// skip holds the messages below cursor that last_per_subject selected and that are undelivered.
	skip skipList
	// delivered holds the highest consumer and stream sequences delivered.
	delivered Position
	// floor is the ack floor: no message at or below it is pending. It never exceeds delivered.
	floor Position
	// pending holds the delivered, unacknowledged messages. It is empty with the ack policy "none".
	pending pendingSet
	// numPending counts the matching messages at or after cursor, and those of skip.
	numPending uint64
	// exhausted holds the messages that reached max_deliver: streams with interest or work queue retention keep them.
	exhausted exhaustedSet
	// unsent is the first delivered message that may not have been sent to the client yet, or 0. It is tracked only with the ack policy
	// "none" and interest retention.
	unsent uint64
	// unconfirmed holds the deliveries without acks that can still be undone.
	unconfirmed unconfirmed
	// paused suspends deliveries until a Tick reaches pause_until.
	paused bool
	// creditLimit is the highest consumer sequence that the leader may use ahead of the log. Only its excess over delivered matters.
	creditLimit uint64
	// outlets are the processes through which the deliveries leave.
	outlets outlets

	// woken is the index of the last entry that emitted Wake. It is not replicated.
	woken uint64
	// restarts counts the calls of Restart. It is not replicated.
	restarts uint64
	// remainders are the outcomes of the expected removals, in order. They are not replicated.
	remainders Remainders
	claim      claim
	outcomes   Outcomes
	// readerAt is what ReaderAt returns, or 0 if this replica has not learnt it yet. It is not replicated.
	readerAt uint64

	configJSON string // caches the encoding of config between checkpoints; "" until it is needed
}

// Params describe a new consumer.
type Params struct {
	// ID identifies the consumer in its stream, and is never reused.
	ID uint64
	// Name is the name among the consumers of the stream.
	Name string
	// Config is normalized. The State keeps it, so it must not be modified.
	Config *jsapi.ConsumerConfig
	// Options are those of the stream.
	Options Options
}

// New returns a consumer positioned according to its deliver policy. created is the log time in Unix nanoseconds. It costs one Log.Count,
// or one Log.LastSeqs for last_per_subject.
func New(p Params, log Log, created int64) *State {
	s := &State{
		id: p.ID, name: p.Name, created: created, config: p.Config, options: p.Options, log: log,
		policy: policyOf(p.Config),
	}
	s.paused = s.policy.pauseUntil > created
	s.outcomes.firstNew = log.Last() + 1
	s.start()
	s.rebuildChains()
	return s
}

// ID returns the consumer's ID.
func (s *State) ID() uint64 { return s.id }

// Name is the name of the consumer.
func (s *State) Name() string { return s.name }

// Stream is the name of the stream.
func (s *State) Stream() string { return s.options.Stream }

// Created is when the consumer was created, Unix nanoseconds.
func (s *State) Created() int64 { return s.created }

// Config is the configuration; do not change it.
func (s *State) Config() *jsapi.ConsumerConfig { return s.config }

// Filters returns the read-only subject filters, or nil if there are none. The consumer may also hide some of their matches.
func (s *State) Filters() []string { return s.config.Filters() }

// Delivered returns the highest sequences delivered.
func (s *State) Delivered() Position { return s.delivered }

// AckFloor returns the position at or below which no message is pending.
func (s *State) AckFloor() Position { return s.floor }

// NumPending returns the number of matching messages that have never been delivered.
func (s *State) NumPending() uint64 { return s.numPending }

// NumAckPending returns the number of delivered, unacknowledged messages.
func (s *State) NumAckPending() int { return s.pending.live }

// NumRedelivered returns the number of unacknowledged messages that were delivered more than once. As in nats-server, that
// includes those that reached max_deliver and are still in the stream.
func (s *State) NumRedelivered() int {
	if s.policy.maxDeliver == 1 {
		return 0
	}
	return s.pending.redelivered + int(s.exhausted.seqs.Len())
}

// NumQueued is the number of messages that are due for another delivery.
func (s *State) NumQueued() int { return s.pending.queued }

// Outstanding reports whether a message is unacknowledged and has exactly this delivery count.
func (s *State) Outstanding(seq, deliveries uint64) bool {
	e := s.pending.find(seq)
	return e != nil && !e.phase.failed() && uint64(e.deliveries) == deliveries
}

// AwaitsAck is Outstanding for a delivery whose ack wait is still running: it has neither timed out nor been refused.
func (s *State) AwaitsAck(seq, deliveries uint64) bool {
	e := s.pending.find(seq)
	return e != nil && e.phase == waiting && uint64(e.deliveries) == deliveries
}

// AtMaxAckPending reports whether new messages wait for acknowledgements, because of max_ack_pending or AckPendingMax.
func (s *State) AtMaxAckPending() bool {
	return s.policy.full(s.inFlight()) || s.AtServerLimit()
}

// AtServerLimit reports whether AckPendingMax is reached.
func (s *State) AtServerLimit() bool { return s.inFlight() >= AckPendingMax }

// Deliverable reports whether the leader should propose a Deliver: it would hand out a message, or hold one whose subject is busy.
func (s *State) Deliverable() bool {
	return !s.paused && (s.pending.queued > 0 || s.numPending > 0 && !s.AtMaxAckPending())
}

// NextNew returns the next undelivered message and its timestamp. It returns false if there is none within ScanMax messages.
func (s *State) NextNew() (seq uint64, unixNanos int64, ok bool) {
	if s.numPending == 0 {
		return 0, 0, false
	}
	seq, ok = s.skip.first()
	if !ok {
		seq, ok = s.log.Next(s.policy.filters, s.cursor, ScanMax)
	}
	if !ok {
		return 0, 0, false
	}
	meta, exists := s.log.Meta(seq)
	assert.True(exists, "a message that is found exists", seq)
	return seq, meta.Time, true
}

// LastSeq is the highest sequence of the stream.
func (s *State) LastSeq() uint64 { return s.log.Last() }

// urgency ranks the deliverable messages: 2 if there are redeliveries, 1 if there are only new messages, and 0 if there are none.
func (s *State) urgency() int {
	switch {
	case s.paused:
		return 0
	case s.pending.queued > 0:
		return 2
	case s.Deliverable():
		return 1
	}
	return 0
}

// wake emits Wake if the urgency has risen above before. A rise from 1 to 2 matters because replay pacing delays new messages but not
// redeliveries. With the overflow policy every change counts, as requests wait for a threshold.
func (s *State) wake(b *Batch, before int) {
	if urgency := s.urgency(); s.woken == b.Index || urgency <= before && !(s.policy.overflow && urgency > 0) {
		return
	}
	s.woken = b.Index
	b.Out.Add(effect.Wake).Consumer = s.id
}

// result emits the command's result. reply is set if the client gets a confirmation.
func (s *State) result(b *Batch, reply bool) {
	e := b.Out.Add(effect.Result)
	e.Cmd, e.Consumer, e.Confirm = b.Cmd, s.id, reply
}

// check asserts the invariants.
func (s *State) check() {
	assert.True(s.floor.Consumer <= s.delivered.Consumer, "ack floor <= delivered (consumer sequence)",
		s.floor.Consumer, s.delivered.Consumer)
	assert.True(s.floor.Stream <= s.delivered.Stream, "ack floor <= delivered (stream sequence)",
		s.floor.Stream, s.delivered.Stream)
}
