// Package effect defines the outputs of the replicated state machines.
//
// Effects are plain data, and every replica computes the same ones in the same order. The node decides which to carry out: all
// replicas store messages, but only the leader replies and delivers.
package effect

import (
	"fmt"
	"slices"

	"weir/model/jsapi"
	"weir/model/seqset"
	"weir/spec/ident"
)

// Kind is the type of an effect.
type Kind uint8

// The kinds of effects. Each comment lists the fields of Effect that the kind uses.
const (
	// Result answers a command. Every command has exactly one, except Tick, which has none, and PublishFast, which has one when its
	// batch ends. Err is set if the command was rejected. Otherwise the fields depend on the command:
	//
	//	Publish, Copy, Fire        Seq, Duplicate, Total
	//	PublishBatch, PublishFast  Seq (of the last message), Count, BatchID
	//	Purge                      Count; or, if the chunks of an object were spared, Seq (of its metadata), Changed (the purge is
	//	                           postponed) and LastSeq (of the metadata whose postponed purge was forgotten to make room, or 0)
	//	DeleteMsg                  Count
	//	EraseRemoved               Seq (the index of the entry)
	//	PutStream                  ConfigVersion
	//	PutConsumer                Consumer, Changed (only if it was created)
	//	Ack, Nak, Progress, Term   Consumer, Confirm
	//	commands of the catalog    Group, Changed
	Result Kind = 1
	// Store stores the bytes of a message: Seq, Time, Subject, Header, Payload.
	Store Kind = 2
	// Forget deletes the stored messages from Seq to LastSeq: Erase, Size.
	Forget Kind = 3
	// Handoff assigns one message to a consumer's request: Consumer, Token, Seq, ConsumerSeq, Deliveries, Pending, Time.
	Handoff Kind = 4
	// Delivered ends the Handoffs of a Deliver command: Consumer, Token, Count, Stop. It also ends a Sent command: Consumer, Token,
	// Deliveries (how many it has recorded), ConsumerSeq (the latest), Seq (up to which no new message is left to deliver).
	Delivered Kind = 5
	// Wake reports that a consumer may have become able to deliver: Consumer. There is at most one per consumer and entry.
	Wake Kind = 6
	// ConsumerCreated reports a new consumer: Consumer, Name.
	ConsumerCreated Kind = 7
	// ConsumerUpdated reports a consumer's new configuration: Consumer, Name.
	ConsumerUpdated Kind = 8
	// ConsumerDeleted reports a deleted consumer: Consumer, Name.
	ConsumerDeleted Kind = 9
	// MaxDeliveries reports that a message reached max_deliver: Consumer, Seq, Deliveries.
	MaxDeliveries Kind = 10
	// Terminated reports that a message will not be redelivered: Consumer, Seq, ConsumerSeq, Deliveries, Reason.
	Terminated Kind = 11
	// Naked reports a negative acknowledgement: Consumer, Seq, ConsumerSeq, Deliveries.
	Naked Kind = 12
	// Acked reports a sampled acknowledgement: Consumer, Seq, ConsumerSeq, Deliveries, Elapsed.
	Acked Kind = 13
	// StreamUpdated reports the stream's new configuration: ConfigVersion.
	StreamUpdated Kind = 14
	// PauseChanged reports that a consumer was paused or resumed: Consumer, Paused, PauseUntil.
	PauseChanged Kind = 15
	// FlowAck acknowledges a fast batch up to a message: Position, Flow.
	FlowAck Kind = 20
	// FlowGap reports a message of a fast batch that is out of order: Position, Expected.
	FlowGap Kind = 21
	// FlowError reports a rejected message of a fast batch: Position, Err.
	FlowError Kind = 22
	// Republish publishes a newly stored message on another subject: Subject, Header, Payload, StoredSubject, Seq, PrevSeq, Time.
	Republish Kind = 23
	// ForgetSet deletes many scattered messages: Seqs.
	ForgetSet Kind = 24
	// EraseRemoved erases the bytes of all messages that were deleted before it. It has no fields.
	EraseRemoved Kind = 28
	// GroupCreated starts the Raft group of a new stream: Group.
	GroupCreated Kind = 32
	// GroupUpdated makes a stream adopt the catalog's new configuration: Group.
	GroupUpdated Kind = 33
	// GroupDeleted stops and deletes the group of a stream: Group.
	GroupDeleted Kind = 34
	// GroupPlaced reports that a stream's desired replicas changed: Group.
	GroupPlaced Kind = 35
	// GroupConverged reports that a stream's former replicas can be deleted: Group.
	GroupConverged Kind = 36
	// ServerRegistered reports a new or changed server: Server.
	ServerRegistered Kind = 37
	// ServerRemoved reports that a server left the cluster: Server.
	ServerRemoved Kind = 38
	// VersionRaised says that a later version of the rules is in force in the stream or catalog. It has no fields.
	VersionRaised Kind = 48
	// MQTTProgress reports that operations of a gateway have been applied, or that there are notices for it: Server.
	MQTTProgress Kind = 56
	// MQTTWake reports that the deliveries to MQTT connections have changed, or that they have lost their sessions: Server, Payload (their uvarints).
	MQTTWake Kind = 57
	// MQTTWill reports that a will has been published to the MQTT sessions: Subject, Header, Payload, Changed (it is retained), Seq (its
	// number as an unrouted will, or 0 if the sessions do not keep it).
	MQTTWill Kind = 58
	// MQTTDropped reports that an MQTT session has lost messages: Name (the client id) or Payload (the filter of a shared subscription),
	// Count, Reason, Seq (the count since the session began).
	MQTTDropped Kind = 59
)

var kindNames = map[Kind]string{
	Result: "Result", Store: "Store", Forget: "Forget", Handoff: "Handoff", Delivered: "Delivered", Wake: "Wake",
	ConsumerCreated: "ConsumerCreated", ConsumerUpdated: "ConsumerUpdated", ConsumerDeleted: "ConsumerDeleted",
	MaxDeliveries: "MaxDeliveries", Terminated: "Terminated", Naked: "Naked", Acked: "Acked", StreamUpdated: "StreamUpdated",
	PauseChanged: "PauseChanged", FlowAck: "FlowAck", FlowGap: "FlowGap", FlowError: "FlowError", Republish: "Republish",
	GroupCreated: "GroupCreated", GroupUpdated: "GroupUpdated", GroupDeleted: "GroupDeleted", GroupPlaced: "GroupPlaced",
	GroupConverged: "GroupConverged", ServerRegistered: "ServerRegistered", ServerRemoved: "ServerRemoved", ForgetSet: "ForgetSet",
	VersionRaised: "VersionRaised", MQTTProgress: "MQTTProgress", MQTTWake: "MQTTWake", MQTTWill: "MQTTWill", MQTTDropped: "MQTTDropped",
	EraseRemoved: "EraseRemoved",
}

// String implements fmt.Stringer.
func (k Kind) String() string {
	if name, ok := kindNames[k]; ok {
		return name
	}
	return fmt.Sprintf("Kind(%d)", uint8(k))
}

// Stop is the reason why a Deliver command delivered no more messages.
type Stop uint8

// The reasons for stopping.
const (
	// StopCount: the request's count is reached.
	StopCount Stop = iota
	// StopBytes: the next message does not fit into MaxBytes.
	StopBytes
	// StopEmpty: nothing that matches is left.
	StopEmpty
	// StopPending: max_ack_pending is reached.
	StopPending
	// StopPaused: deliveries of the consumer are paused.
	StopPaused
	// StopGone: the consumer no longer exists.
	StopGone
)

var stopNames = [...]string{
	StopCount: "count", StopBytes: "bytes", StopEmpty: "empty", StopPending: "pending", StopPaused: "paused", StopGone: "gone",
}

// String implements fmt.Stringer.
func (s Stop) String() string {
	if int(s) < len(stopNames) {
		return stopNames[s]
	}
	return fmt.Sprintf("Stop(%d)", uint8(s))
}

// Effect is one effect. It is a flat struct so that emitting one does not allocate. Fields that its Kind does not use are zero.
type Effect struct {
	Kind Kind
	// Stop is why no more messages were delivered.
	Stop Stop
	// Duplicate is set if the message was not stored again because its ID is in the duplicate window.
	Duplicate bool
	// Changed is set if the command created or modified its object.
	Changed bool
	// Confirm is set if the acknowledgement is to be confirmed to its sender.
	Confirm bool
	// Erase is set if the deleted bytes must be overwritten.
	Erase bool
	// Paused is set if the consumer is paused.
	Paused bool
	// Cmd is the position of the causing command in its entry, from 0.
	Cmd int32
	// Size is the bytes of the subjects, headers and payloads of the deleted messages, or 0 if they were not counted.
	Size uint32
	// Err is why the command or message was rejected.
	Err *jsapi.Error

	// Seq is a stream sequence, and Time the timestamp of that message in Unix nanoseconds.
	Seq  uint64
	Time int64
	// Subject, Header and Payload are a message. They may alias the applied entry, and are never modified.
	Subject, Header, Payload []byte
	// LastSeq is the inclusive end of a range that starts at Seq.
	LastSeq uint64
	// Seqs is a set of stream sequences. It is never modified, and may be retained.
	Seqs *seqset.Set
	// Count is the number of messages that the command affected.
	Count uint64
	// BatchID identifies an atomic or fast batch.
	BatchID string
	// Total is the new value of a counter.
	Total string

	// Consumer is the ID of a consumer.
	Consumer uint64
	// Token is copied from the Deliver command.
	Token uint64
	// ConsumerSeq is the sequence of a delivery. Deliveries counts the deliveries of the message, including this one.
	ConsumerSeq, Deliveries uint64
	// Pending is the number of matching messages after this one.
	Pending uint64
	// Elapsed is the time from the last delivery to the acknowledgement, in nanoseconds.
	Elapsed int64
	// PauseUntil is when the pause ends in Unix nanoseconds, or 0.
	PauseUntil int64
	// Name is the name of the consumer.
	Name string
	// Reason explains a termination.
	Reason string

	// Position is the number of a message within its fast batch, and Expected the number that it should have had.
	Position, Expected uint64
	// Flow is the number of messages per acknowledgement from now on.
	Flow uint64
	// StoredSubject is the subject of the message in the stream, and PrevSeq the previous message on that subject, or 0.
	StoredSubject string
	PrevSeq       uint64

	// ConfigVersion is the version of the stream's configuration.
	ConfigVersion uint64
	// Group is the Raft group of a stream.
	Group ident.Group
	// Server is the ID of a server.
	Server ident.Server
}

// List collects effects; it is reused from one batch to the next.
type List struct {
	// Effects are in the order in which they arose. They are valid until Reset.
	Effects []Effect
	// Commands is the number of commands that a stream has applied, with or without effects.
	Commands int
	// ClockStep is the correction of the machine's time in nanoseconds, negative for a step back, or 0.
	ClockStep int64
}

// Add appends a zeroed effect of the kind and returns it for filling in. The pointer is valid until the next Add.
func (l *List) Add(kind Kind) *Effect {
	if len(l.Effects) < cap(l.Effects) {
		l.Effects = l.Effects[:len(l.Effects)+1]
		e := &l.Effects[len(l.Effects)-1]
		*e = Effect{Kind: kind}
		return e
	}
	l.Effects = append(slices.Grow(l.Effects, len(l.Effects)), Effect{Kind: kind}) // effects are large, so double the capacity
	return &l.Effects[len(l.Effects)-1]
}

// Grow makes room for n effects, and a few that may follow them.
func (l *List) Grow(n int) { l.Effects = slices.Grow(l.Effects, n+n/8) }

// keptMax is the largest capacity that Reset keeps although it was hardly used.
const keptMax = 1 << 15

// Reset empties the list and keeps its memory, unless that is unusually large.
func (l *List) Reset() {
	if cap(l.Effects) > max(keptMax, 64*len(l.Effects)) {
		l.Effects = nil
	}
	*l = List{Effects: l.Effects[:0]}
}
