// Package command defines the commands in the replicated log and their binary encoding.
//
// A Raft entry holds one batch: the leader's timestamp, a token with which the proposer finds the waiting callers, and the commands that
// one engine step collected for the group. The batch contains everything needed to apply it.
//
// Values are validated by the state machines, not here.
package command

import (
	"encoding/binary"
	"errors"
	"fmt"

	"weir/model/fields"
	"weir/model/rules"
)

// Version is the first byte of every batch. A change of the layout raises it and keeps a reader for the old form. See also Stamp.
const Version = 1

// versionWaited takes the place of Version in a batch that ends with the 8 bytes of SetWaited.
const versionWaited = 2

// HeaderSize is the number of bytes in front of the first command of a batch.
//
//	+---------+---------------+----------------+-----------------+
//	| version | time (8, LE)  | token (8, LE)  | commands ...    |
//	+---------+---------------+----------------+-----------------+
//
// A command is its kind, the length of its body as a uvarint, and the body.
const HeaderSize = 1 + 8 + 8

// BatchSizeMax bounds the bytes of one batch, and so of one Raft entry: one message of the largest payload and header
// that the server can be configured to accept (64 MiB each at most), with room for the framing.
const BatchSizeMax = 128<<20 + 4096

// ErrMalformed is returned for bytes that are not a valid batch.
var ErrMalformed = errors.New("malformed command batch")

// Kind is the type of a command. The values are part of the log format.
type Kind uint8

// The kinds of commands. Each comment lists the fields of Command, or the type of Args, that the kind uses.
const (
	// Publish stores a message: Subject, Header, Payload.
	Publish Kind = 1
	// PutConsumer creates or updates a consumer: PutConsumerArgs.
	PutConsumer Kind = 2
	// DeleteConsumer deletes a consumer: DeleteConsumerArgs.
	DeleteConsumer Kind = 3
	// Deliver hands messages to one request of a consumer: Consumer, Token, Count, MaxBytes, Span.
	Deliver Kind = 4
	// Ack acknowledges a delivery: Consumer, StreamSeq, ConsumerSeq, Deliveries.
	Ack Kind = 5
	// Nak asks for redelivery: as Ack, and Delay (nanoseconds, 0: at once) and Repeated.
	Nak Kind = 6
	// Progress restarts the ack wait of a delivery: as Ack, and Repeated.
	Progress Kind = 7
	// Term stops redelivery of a message: as Ack, and Reason and Repeated.
	Term Kind = 8
	// Release undoes a delivery that no client received, so that it does not count: as Ack.
	Release Kind = 9
	// Tick runs the timers that are due at the batch's time: Count, Span, Due. Unless Count is 0, the consumers take turns by their deadlines, and
	// no further turn begins once Count of their timers have run. Unless Span is 0, it limits expiry; see retention.Expiry.Tick.
	// Unless Due is 0, the timers of consumers run no further than to that time.
	Tick Kind = 10
	// Purge removes many messages: PurgeArgs.
	Purge Kind = 11
	// DeleteMsg removes one message: DeleteMsgArgs.
	DeleteMsg Kind = 12
	// PutStream applies a configuration from the catalog to the stream: PutStreamArgs.
	PutStream Kind = 13
	// Reset restarts a consumer at a message: Consumer, StreamSeq (0: the first after its ack floor).
	Reset Kind = 14

	// Follow points a mirror at an incarnation of its origin: FollowArgs.
	Follow Kind = 15
	// Copy stores a message from a mirror's origin or from an archive: Origin, Subject, Header, Payload. Without a subject it only
	// advances the position.
	Copy Kind = 16
	// PublishBatch stores all messages of an atomic batch, or none: Atomic.
	PublishBatch Kind = 17
	// PublishFast stores a message of a fast batch: Fast, Subject, Header, Payload.
	PublishFast Kind = 18

	// Fire stores the message that a due schedule produces: StreamSeq (the schedule), Due, Subject, Header, Payload. Without a subject
	// it ends the schedule, unless the header names its next time.
	Fire Kind = 22
	// DeadLetter gives up a message that has failed at a consumer and stores its copy: Consumer, StreamSeq, and the message's Header
	// and Payload. It also applies to a message whose last delivery has timed out, without a Tick.
	DeadLetter Kind = 23
	// TickToFailure is like Tick, but the timers of a consumer with a dead-letter subject stop at the timeout of a last delivery, which is
	// left to a DeadLetter: Count, Span, Due.
	TickToFailure Kind = 24

	// FollowSource points a stream at an incarnation of one of its sources: FollowSourceArgs.
	FollowSource Kind = 25
	// CopySource is like Copy for one of the stream's sources.
	CopySource Kind = 26
	// AckCopied acknowledges all messages up to one, after another stream has stored them: Consumer, StreamSeq.
	AckCopied Kind = 27
	// SeekConsumer records how far the leader has served a consumer without the log: SeekConsumerArgs.
	SeekConsumer Kind = 29
	// RestoreConsumer adds a consumer from an archive: RestoreConsumerArgs.
	RestoreConsumer Kind = 30
	// CreateStream adds a stream to the catalog: CreateStreamArgs.
	CreateStream Kind = 32
	// UpdateStream changes the configuration of a stream in the catalog: UpdateStreamArgs.
	UpdateStream Kind = 33
	// DeleteStream deletes a stream from the catalog: DeleteStreamArgs.
	DeleteStream Kind = 34
	// RegisterServer adds a server to the catalog or updates it: RegisterServerArgs.
	RegisterServer Kind = 35
	// RemoveServer removes a server from the cluster: RemoveServerArgs.
	RemoveServer Kind = 36
	// Converge reports that a stream's group has reached its desired membership: ConvergeArgs.
	Converge Kind = 37
	// PlaceStream moves or replaces one replica of a stream: PlaceStreamArgs.
	PlaceStream Kind = 38
	// FormCatalog records that all founding servers have joined the catalog: no fields.
	FormCatalog Kind = 39
	// EndRestore finishes or aborts the restore of a stream: EndRestoreArgs.
	EndRestore Kind = 47
	// RaiseVersion puts a later version of the rules in force, in a stream or in the catalog: RaiseVersionArgs.
	RaiseVersion Kind = 48
	// BeginEpoch records that a rescued stream may have lost its latest messages, and will use their sequences again: no fields.
	BeginEpoch Kind = 49
	// SetClockBack lowers the time of a stream or of the catalog, which entries otherwise only raise: SetClockBackArgs. It has an entry
	// to itself, whose timestamp is the last by the old clock.
	SetClockBack Kind = 52
	// Redistribute drains a server, starts or ends a rebalance, or moves a replica for one of these: RedistributeArgs.
	Redistribute Kind = 56
	// PutLineage records where the messages of a restored stream, or those of an origin, come from: PutLineageArgs.
	PutLineage Kind = 61
	// ConfirmDeparture records that an external origin keeps nothing for the sources that have ended: ConfirmDepartureArgs.
	ConfirmDeparture Kind = 62
	// MQTT applies operations of MQTT clients to the sessions that a stream holds: Header (an mqtt.Batch), Payload (the operations).
	MQTT Kind = 64
	// MQTTControl changes those sessions for the leader, an operator or a restore: MQTTControlArgs. Its result has a Count.
	MQTTControl Kind = 65
	// Sent records the deliveries that a leader has made on credit, and renews that: Consumer, Token, StreamSeq and ConsumerSeq of the
	// last one, and Count (the credit from there on).
	Sent Kind = 66
	// Forwarded names the servers that have forwarded the publishes before it in its batch: Payload (see Run). Replicas note their results.
	Forwarded Kind = 67
	// Expedite ends the ack wait of a message that a settlement of credit has made pending: Consumer, StreamSeq. Under the ack policy "all"
	// it ends those of the pending messages from StreamSeq on; see consumer.RepeatMax. Under "none" it undoes the unconfirmed deliveries.
	Expedite Kind = 69
	// SetOutlets names the processes that pass the deliveries of a consumer on to clients: Consumer, Token, Payload (see consumer.Outlet).
	SetOutlets Kind = 72
	// RetryDeadLetter removes a dead letter and stores its message again, or does neither: StreamSeq and Due (the sequence and the timestamp
	// of the dead letter), Subject, Header, Payload.
	RetryDeadLetter Kind = 76
	// RestoreInputs adds to the inputs that a stream under restore remembers for the header field Weir-Once: RestoreInputsArgs.
	RestoreInputs Kind = 79
	// SkipSequences sets the lowest sequence that a new message of a restored stream may get: SkipSequencesArgs.
	SkipSequences Kind = 83
	// EraseRemoved erases what is left of all messages that the stream has removed: no fields. Its result has the index of its entry in Seq.
	EraseRemoved Kind = 86
	// RestoreFinished adds to the jobs of a work queue under restore that only wait for a mirror or source: RestoreFinishedArgs.
	RestoreFinished Kind = 89
)

// Command is one command. The kinds that occur per message use flat fields, so that they do not allocate; the comment of each kind
// lists them. After decoding, the slices alias the batch.
type Command struct {
	// Kind determines which fields are used.
	Kind Kind
	// Repeated marks a Nak, Progress or Term that its client's server has sent again after a failover. Such a command has no effect if
	// its message has been delivered again since the delivery that the command names.
	Repeated bool
	// Subject, Header and Payload are the published message; Header is empty or a NATS/1.0 block.
	Subject, Header, Payload []byte
	// Reason explains a Term.
	Reason []byte
	// Consumer is the ID of a consumer.
	Consumer uint64
	// StreamSeq is the sequence of a message in this stream, and ConsumerSeq that of its delivery.
	StreamSeq, ConsumerSeq uint64
	// Deliveries is the delivery count that the acknowledgement names.
	Deliveries uint64
	// Token identifies the request that a Deliver serves; it comes back in the effects.
	Token uint64
	// Count is the largest number of messages to hand out or to time out.
	Count uint64
	// MaxBytes bounds the bytes to hand out; 0: no bound.
	MaxBytes uint64
	// Span is how many sequences a Deliver may pass in search of matches; 0, as in older logs, means consumer.ScanMax.
	// In a Tick it limits expiry.
	Span uint64
	// Delay is the delay of a Nak in nanoseconds.
	Delay int64
	// Due is when the schedule was due, in Unix nanoseconds. In a Tick it limits the timers of consumers.
	Due int64
	// Origin describes a copied message.
	Origin Origin
	// Atomic is an atomic batch.
	Atomic Atomic
	// Fast locates a message in its fast batch.
	Fast Fast
	// Args holds the arguments of the infrequent kinds. Its type is named after the kind: PurgeArgs for Purge, and so on.
	Args Args
}

// Origin says where a copied message comes from.
type Origin struct {
	// Source is the index name of the source. It is empty for a mirror or an archive.
	Source []byte
	// Incarnation identifies the origin stream. It is 0 for an archive.
	Incarnation uint64
	// After is the sequence up to which the origin must already have been copied.
	After uint64
	// Seq and Time are the message's sequence and timestamp in the origin.
	Seq  uint64
	Time int64
}

// Atomic holds the messages of an atomic batch.
type Atomic struct {
	// ID identifies the batch in its stream.
	ID []byte
	// Members are the messages, encoded by AppendMember.
	Members []byte
}

// AppendHeader starts a batch: time is the leader's timestamp in Unix nanoseconds, token identifies the batch to its
// proposer.
func AppendHeader(dst []byte, time int64, token uint64) []byte {
	dst = append(dst, Version)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(time))
	return binary.LittleEndian.AppendUint64(dst, token)
}

// stampMark distinguishes the first byte of a stamped batch from Version. The other bits are the version of the rules.
const stampMark = 0x80

// Stamp marks a batch as written under a version of the rules before rules.Base, whose logs do not name their version. State machines
// then apply it by those rules, on whichever replica it arrives. An entry that is empty or already stamped stays as it is.
func Stamp(batch []byte, v rules.Version) {
	if len(batch) >= HeaderSize && batch[0] == Version && v < rules.Base {
		batch[0] = stampMark | byte(v)
	}
}

// SetTime overwrites the timestamp of a batch that AppendHeader started.
func SetTime(batch []byte, time int64) {
	binary.LittleEndian.PutUint64(batch[1:9], uint64(time))
}

// SetWaited notes in a complete batch for how many nanoseconds its commands have waited at the leader before they got their timestamp. It
// returns the batch, which may have grown. It needs rules.WindowsCountToArrival.
func SetWaited(batch []byte, nanos int64) []byte {
	if batch[0] == versionWaited {
		batch = batch[:len(batch)-8]
	}
	batch[0] = versionWaited
	return binary.LittleEndian.AppendUint64(batch, uint64(nanos))
}

// Token returns the token of a batch that AppendHeader started.
func Token(batch []byte) uint64 { return binary.LittleEndian.Uint64(batch[9:17]) }

// AppendPublish appends a Publish without building a Command: the hot path of the server. The message is copied.
func AppendPublish(dst, subject, header, payload []byte) []byte {
	size := uvarintLen(len(subject)) + len(subject) + uvarintLen(len(header)) + len(header) + len(payload)
	dst = append(dst, byte(Publish))
	dst = binary.AppendUvarint(dst, uint64(size))
	dst = fields.AppendBytes(dst, subject)
	dst = fields.AppendBytes(dst, header)
	return append(dst, payload...)
}

// AppendBatch appends a PublishBatch without building a Command. members is the output of AppendMember.
func AppendBatch(dst, id, members []byte) []byte {
	dst = binary.AppendUvarint(append(dst, byte(PublishBatch)), uint64(uvarintLen(len(id))+len(id)+len(members)))
	return append(fields.AppendBytes(dst, id), members...)
}

// Append appends c to a batch. It panics on a kind outside the closed set.
func Append(dst []byte, c *Command) []byte {
	switch c.Kind {
	case Publish:
		return AppendPublish(dst, c.Subject, c.Header, c.Payload)
	case Copy, CopySource, Fire, RetryDeadLetter:
		return appendCopy(dst, c)
	case PublishFast:
		return appendFast(dst, c)
	case MQTT:
		dst = binary.AppendUvarint(append(dst, byte(MQTT)), uint64(uvarintLen(len(c.Header))+len(c.Header)+len(c.Payload)))
		return append(fields.AppendBytes(dst, c.Header), c.Payload...)
	case Forwarded:
		return fields.AppendBytes(append(dst, byte(Forwarded)), c.Payload)
	case PublishBatch:
		return AppendBatch(dst, c.Atomic.ID, c.Atomic.Members)
	}
	dst = append(dst, byte(c.Kind))
	if c.Args != nil {
		return fields.AppendBytes(dst, c.Args.append(nil))
	}
	var scratch [256]byte
	body := appendBody(scratch[:0], c)
	dst = binary.AppendUvarint(dst, uint64(len(body)))
	return append(dst, body...)
}

// appendCopy appends a Copy, CopySource, Fire or RetryDeadLetter, whose message is copied once.
func appendCopy(dst []byte, c *Command) []byte {
	var scratch [5 * binary.MaxVarintLen64]byte
	head := scratch[:0]
	if c.Kind == CopySource {
		head = fields.AppendBytes(head, c.Origin.Source)
	}
	o := c.Origin
	if c.Kind == Fire || c.Kind == RetryDeadLetter { // they have the layout of Copy, with two unused fields
		o = Origin{Seq: c.StreamSeq, Time: c.Due}
	}
	head = binary.AppendVarint(appendUvarints(head, o.Incarnation, o.After, o.Seq), o.Time)
	size := len(head) + uvarintLen(len(c.Subject)) + len(c.Subject) + uvarintLen(len(c.Header)) + len(c.Header) + len(c.Payload)
	dst = binary.AppendUvarint(append(dst, byte(c.Kind)), uint64(size))
	dst = append(dst, head...)
	dst = fields.AppendBytes(dst, c.Subject)
	dst = fields.AppendBytes(dst, c.Header)
	return append(dst, c.Payload...)
}

func appendBody(b []byte, c *Command) []byte {
	switch c.Kind {
	case Deliver:
		return appendOptional(appendUvarints(b, c.Consumer, c.Token, c.Count, c.MaxBytes), c.Span)
	case Sent:
		return appendUvarints(b, c.Consumer, c.Token, c.StreamSeq, c.ConsumerSeq, c.Count)
	case SetOutlets:
		return append(appendUvarints(b, c.Consumer, c.Token), c.Payload...)
	case Expedite:
		return appendUvarints(b, c.Consumer, c.StreamSeq)
	case Ack, Release:
		return appendUvarints(b, c.Consumer, c.StreamSeq, c.ConsumerSeq, c.Deliveries)
	case Progress:
		b = appendUvarints(b, c.Consumer, c.StreamSeq, c.ConsumerSeq, c.Deliveries)
		return appendFlag(b, c.Repeated)
	case Nak:
		b = appendUvarints(b, c.Consumer, c.StreamSeq, c.ConsumerSeq, c.Deliveries)
		return appendFlag(binary.AppendVarint(b, c.Delay), c.Repeated)
	case Term:
		b = appendUvarints(b, c.Consumer, c.StreamSeq, c.ConsumerSeq, c.Deliveries)
		return appendFlag(fields.AppendBytes(b, c.Reason), c.Repeated)
	case DeadLetter:
		return append(fields.AppendBytes(appendUvarints(b, c.Consumer, c.StreamSeq), c.Header), c.Payload...)
	case Tick, TickToFailure:
		if c.Due != 0 {
			return appendUvarints(b, c.Count, c.Span, uint64(c.Due))
		}
		if c.Span != 0 {
			return appendUvarints(b, c.Count, c.Span)
		}
		return appendOptional(b, c.Count)
	case EraseRemoved, FormCatalog, BeginEpoch:
		return b
	case Reset, AckCopied:
		return appendUvarints(b, c.Consumer, c.StreamSeq)
	default:
		panic(fmt.Sprintf("command: append of kind %d, which does not exist or lacks its Args", c.Kind))
	}
}

// appendOptional appends a last field that older logs lack, unless it is 0.
func appendOptional(dst []byte, v uint64) []byte {
	if v == 0 {
		return dst
	}
	return binary.AppendUvarint(dst, v)
}

// appendFlag is appendOptional for a flag.
func appendFlag(dst []byte, set bool) []byte {
	if !set {
		return dst
	}
	return append(dst, 1)
}

func appendUvarints(dst []byte, values ...uint64) []byte {
	for _, v := range values {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

func uvarintLen(n int) int {
	size := 1
	for v := uint64(n); v >= 0x80; v >>= 7 {
		size++
	}
	return size
}
