// Package gatewaywire encodes what a gateway and the leader of an account's MQTT sessions say to each other.
//
// A gateway attaches to the leader, and then sends operations; the leader answers with events. An attachment is identified by the gateway's
// number for the attempt and by the leader's term. Each side ignores what belongs to another, so nothing that was delayed in an earlier
// attachment has an effect.
package gatewaywire

import (
	"encoding/binary"
	"fmt"
	"slices"

	"weir/model/fields"
	"weir/model/marks"
	"weir/model/mqtt"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

//go:generate go tool stringer -type=Kind,EventKind -output=enum_string.go

// Kind is the type of a message. The values are part of the protocol.
type Kind uint8

// The kinds of messages.
const (
	// Attach asks a leader for an attachment. Its body is the gateway's mqtt.Batch.
	Attach Kind = iota + 1
	// Ops has an mqtt.Batch, and operations as its body. LazyOps is the same for those that nobody waits for.
	Ops
	LazyOps
	// Events has events as its body. The first such message confirms an attachment.
	Events
	// Detached refuses or ends an attachment.
	Detached

	// The following go from one gateway to another. They belong to no attachment.

	// Position says that the sender's next messages of core NATS follow the sequence Seq, as the leader of Group in Term has reported it.
	Position
	// Flush asks for Flushed, with the same Round and SentAt, once the sender's earlier messages of core NATS have been handed out.
	Flush
	Flushed

	// Evict goes from a follower to the leader. Its body is the control of an mqtt.Eviction.
	Evict
	// DiskFull goes the same way, again and again while the follower's disk is full.
	DiskFull

	// Ask goes from a gateway to the leader of its attachment. It has questions as its body.
	Ask

	// Pause asks a gateway to submit no message until Resume. Paused answers with the same Round, behind the messages that it has submitted.
	Pause
	Paused
	Resume
	// Idle goes from a server without JetStream to all others. Its body is an mqtt.Op of the kind IdleLeaf, which the leader submits.
	Idle
	// Unqueued goes to all other servers with JetStream. Its body is an mqtt.Op of the kind Import that the leaf queues have not taken.
	// It ends with rules.MQTTStoresOrRefuses.
	Unqueued
)

// Question asks how far a connection has been sent the deliveries with a key. The event Delivered answers it, or nothing does.
type Question struct {
	Conn ident.Conn
	Key  mqtt.Key
}

// Append appends the encoding of the question.
func (q Question) Append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(q.Conn)), uint64(q.Key))
}

// ReadQuestion decodes the output of Append.
func ReadQuestion(r *fields.Reader) Question {
	return Question{Conn: ident.Conn(r.Uvarint()), Key: mqtt.Key(r.Uvarint())}
}

// Message is one message between a gateway and a leader, which may be the same server. Its slices are valid only during a call.
type Message struct {
	Kind Kind
	// Account is the name of the account, and Group its session stream.
	Account []byte
	Group   ident.Group
	// Attempt is the gateway's number for an attachment, and Term the Raft term of the leader. Term is 0 in Attach.
	Attempt, Term uint64
	// Seq is the sequence in the session stream that a Position announces.
	Seq uint64
	// Round is the number of a flush or a pause. SentAt is the monotonic time of a Flush, on the clock of the server that has asked.
	Round  uint64
	SentAt int64
	// CatalogIndex is the index of the catalog that the sender of Events has applied. It is 0 if a server sends them to itself.
	CatalogIndex uint64
	// Batch is the encoded mqtt.Batch of a gateway.
	Batch, Body []byte
}

// Frame returns the message as a frame, which may refer to scratch. No kind uses all fields of a Message, so several fields share one of
// the frame.
func (m *Message) Frame(scratch *[binary.MaxVarintLen64]byte) peerwire.Frame {
	f := peerwire.Frame{
		Kind: peerwire.MQTT, Hops: uint64(m.Kind), Account: m.Account, Group: m.Group, Token: m.Attempt, Index: m.Term, Header: m.Batch, Payload: m.Body,
	}
	switch m.Kind {
	case Events:
		f.Header = binary.AppendUvarint(scratch[:0], m.CatalogIndex)
	case Position:
		f.Token = m.Seq
	case Flush, Flushed, Pause, Paused:
		f.Token, f.Index = m.Round, uint64(m.SentAt)
	}
	return f
}

// FromFrame undoes Frame.
func FromFrame(f *peerwire.Frame) (Message, error) {
	if f.Hops < uint64(Attach) || f.Hops > uint64(Unqueued) {
		return Message{}, Malformed("kind")
	}

	m := Message{Kind: Kind(f.Hops), Account: f.Account, Group: f.Group, Body: f.Payload}
	switch m.Kind {
	case Events:
		m.Attempt, m.Term = f.Token, f.Index
		m.CatalogIndex, _ = binary.Uvarint(f.Header)
	case Position:
		m.Seq, m.Term = f.Token, f.Index
	case Flush, Flushed, Pause, Paused:
		m.Round, m.SentAt = f.Token, int64(f.Index)
	default:
		m.Attempt, m.Term, m.Batch = f.Token, f.Index, f.Header
	}
	return m, nil
}

// Malformed returns the error for a part of a message that cannot be decoded.
func Malformed(part string) error {
	return fmt.Errorf("%w: %s of a message about MQTT sessions", peerwire.ErrMalformed, part)
}

// EventKind is the type of an Event. The values are part of the protocol.
type EventKind uint8

// The kinds of events. Each comment lists the fields of Event that the kind uses.
const (
	// Applied says up to which operation of the gateway's epoch all are applied, and their notices sent: Op.
	Applied EventKind = iota + 1
	// Expelled says that the gateway's epoch has ended.
	Expelled
	// Noticed carries a notice: Number, Notice, and the Subscriptions of a session that is resumed or contested. Only the latter have
	// their Reader.
	Noticed
	// Deliver is a delivery for a connection: Conn, Number, Delivery.
	Deliver

	// DeliverAt is Deliver with Delivery.Seq.
	DeliverAt
	// Stored has the last sequence of the stream: Seq.
	Stored
	// Lagging says that messages wait for a connection and have not been sent, and CaughtUp that none do any more: Conn.
	Lagging
	CaughtUp
	// Settled says that the connections that do not lag have been sent their deliveries up to the last Stored.
	Settled

	// DeliverAhead is DeliverAt for a delivery at QoS 0 that overtakes others, with the Key of its publisher.
	DeliverAhead
	// Delivered answers a Question with a sequence: Conn, Key, Seq.
	Delivered

	// DeliverLeaf is DeliverAt for a leaf queue: also Envelope, Overtakes and the Key of the publisher.
	DeliverLeaf
	// LinkFilters says what to ask of the far end of a leaf queue: Conn, Filters. A complete list begins with an event that has
	// BeginsList, QueueID and ReceivedPositions, and ends with one that has EndsList. Events outside such a list are changes.
	LinkFilters
	// Parked names the streams that have a leaf queue of their own: Parked, without Slow.
	Parked
	// ParkedSlow is Parked with Slow. It needs rules.MQTTSendersKeepOverflow.
	ParkedSlow
)

// ParkedStreams names the streams for which messages from leaf connections wait in a queue.
type ParkedStreams struct {
	All []string
	// The senders are asked to keep further messages for the Slow ones among them, and nothing more is parked for the Stalled ones.
	Slow, Stalled []string
}

// Equal reports whether both name the same streams in the same order.
func (p *ParkedStreams) Equal(other *ParkedStreams) bool {
	return slices.Equal(p.All, other.All) && slices.Equal(p.Slow, other.Slow) && slices.Equal(p.Stalled, other.Stalled)
}

// Event returns the event that carries the names.
func (p *ParkedStreams) Event() *Event {
	if len(p.Slow) > 0 {
		return &Event{Kind: ParkedSlow, Parked: *p}
	}
	return &Event{Kind: Parked, Parked: *p}
}

// encodedLists returns the lists that an event of a kind has, in the order of their encoding.
func (p *ParkedStreams) encodedLists(kind EventKind) []*[]string {
	if kind == ParkedSlow {
		return []*[]string{&p.All, &p.Stalled, &p.Slow}
	}
	return []*[]string{&p.All, &p.Stalled}
}

// ForLeafQueue reports whether an event with a Conn is for the holder of a leaf queue, and not for a client.
func (k EventKind) ForLeafQueue() bool { return k == DeliverLeaf || k == LinkFilters }

// The flags in the encoding of a LinkFilters.
const (
	flagBeginsList = 1 << iota
	flagEndsList
)

// Event is one thing that a leader tells a gateway. After Read its slices alias the input.
type Event struct {
	Kind EventKind
	// Number is the ordinal of a notice among those of its gateway, or of a delivery among those of its session.
	Number uint64
	// Op is the number of an operation of the gateway, and Seq a sequence in the session stream.
	Op, Seq       uint64
	Conn          ident.Conn
	Key           mqtt.Key
	Notice        mqtt.Notice
	Subscriptions []*mqtt.Subscription
	Delivery      Delivery
	Envelope      mqtt.LinkEnvelope
	Overtakes     bool
	Filters       []mqtt.LinkFilter
	Parked        ParkedStreams

	BeginsList, EndsList bool
	// QueueID is the id of a leaf queue among the sessions, and ReceivedPositions has the marks of the messages that the table has taken from its link.
	QueueID           []byte
	ReceivedPositions *marks.List
}

// head returns the integer that follows the kind in the encoding of every event. The kind decides which field that integer holds.
func (e *Event) head() (head uint64) {
	switch e.Kind {
	case Applied:
		return e.Op
	case Stored, Delivered:
		return e.Seq
	case Lagging, CaughtUp:
		return uint64(e.Conn)
	case LinkFilters:
		if e.BeginsList {
			head |= flagBeginsList
		}
		if e.EndsList {
			head |= flagEndsList
		}
		return head
	default:
		return e.Number
	}
}

// setHead undoes head.
func (e *Event) setHead(head uint64) {
	switch e.Kind {
	case Applied:
		e.Op = head
	case Stored, Delivered:
		e.Seq = head
	case Lagging, CaughtUp:
		e.Conn = ident.Conn(head)
	case LinkFilters:
		e.BeginsList, e.EndsList = head&flagBeginsList != 0, head&flagEndsList != 0
	default:
		e.Number = head
	}
}

// Delivery is a message in flight to a client.
type Delivery struct {
	// Seq is the sequence of the message in the stream, or 0.
	Seq uint64
	QoS uint8
	// Redelivered is set if an earlier connection may have got it.
	Retain, Redelivered bool
	// Received is set if the client has sent PUBREC, so that it gets PUBREL.
	Received bool
	// Behind is set if further messages wait for the acknowledgement.
	Behind bool
	// Identifier is that of the subscription, and Remaining the seconds until the message expires. Each is 0 without one.
	Identifier, Remaining uint32
	// Group is the name of a shared subscription.
	Group []byte
	// Subject is empty if the message is gone.
	Subject, Header, Payload []byte
}

// Append appends the encoding of the event.
func (e *Event) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(append(dst, byte(e.Kind)), e.head())
	switch e.Kind {
	case Noticed:
		dst = binary.AppendUvarint(e.Notice.Append(dst), uint64(len(e.Subscriptions)))
		for _, sub := range e.Subscriptions {
			dst = sub.EncodedOptions().Append(sub.Filter.Append(dst))
			if e.Notice.Outcome == mqtt.Contested {
				dst = sub.Reader.Append(dst)
			}
		}
	case Delivered:
		dst = Question{Conn: e.Conn, Key: e.Key}.Append(dst)
	case LinkFilters:
		dst = mqtt.AppendLinkFilters(fields.AppendBytes(binary.AppendUvarint(dst, uint64(e.Conn)), e.QueueID), e.Filters)
		dst = mqtt.AppendReceivedPositions(dst, e.ReceivedPositions)
	case Parked, ParkedSlow:
		parked := e.Parked // a copy, so that the event does not escape
		for _, names := range parked.encodedLists(e.Kind) {
			dst = binary.AppendUvarint(dst, uint64(len(*names)))
			for _, name := range *names {
				dst = fields.AppendText(dst, name)
			}
		}
	case Deliver, DeliverAt, DeliverAhead, DeliverLeaf:
		d := &e.Delivery
		dst = append(binary.AppendUvarint(dst, uint64(e.Conn)), d.QoS)
		for _, flag := range [...]bool{d.Retain, d.Redelivered, d.Received, d.Behind} {
			dst = fields.AppendBool(dst, flag)
		}
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(d.Identifier)), uint64(d.Remaining))
		for _, field := range [...][]byte{d.Group, d.Subject, d.Header, d.Payload} {
			dst = fields.AppendBytes(dst, field)
		}
		if e.Kind != Deliver {
			dst = binary.AppendUvarint(dst, d.Seq)
		}
		if e.Kind == DeliverAhead {
			dst = binary.AppendUvarint(dst, uint64(e.Key))
		}
		if e.Kind == DeliverLeaf {
			dst = binary.AppendUvarint(fields.AppendBool(e.Envelope.Append(dst), e.Overtakes), uint64(e.Key))
		}
	}
	return dst
}

// Read decodes the next event, and fails r if that is malformed.
func (e *Event) Read(r *fields.Reader) {
	*e = Event{Kind: EventKind(r.Byte())}
	e.setHead(r.Uvarint())
	switch e.Kind {
	case Applied, Expelled, Stored, Lagging, CaughtUp, Settled:
	case Noticed:
		e.Notice = mqtt.ReadNotice(r)
		for range r.Count() {
			sub := &mqtt.Subscription{Filter: mqtt.ReadFilter(r), Options: mqtt.ReadOptions(r)}
			if e.Notice.Outcome == mqtt.Contested {
				sub.Reader = mqtt.ReadReader(r)
			}
			e.Subscriptions = append(e.Subscriptions, sub)
		}
	case Delivered:
		q := ReadQuestion(r)
		e.Conn, e.Key = q.Conn, q.Key
	case LinkFilters:
		e.Conn, e.QueueID, e.Filters = ident.Conn(r.Uvarint()), r.Bytes(), mqtt.ReadLinkFilters(r)
		e.ReceivedPositions = mqtt.ReadReceivedPositions(r)
	case Parked, ParkedSlow:
		var parked ParkedStreams
		for _, names := range parked.encodedLists(e.Kind) {
			for range r.Count() {
				*names = append(*names, string(r.Bytes()))
			}
		}
		e.Parked = parked
	case Deliver, DeliverAt, DeliverAhead, DeliverLeaf:
		e.Conn = ident.Conn(r.Uvarint())
		e.Delivery = Delivery{
			QoS: r.Byte(), Retain: r.Bool(), Redelivered: r.Bool(), Received: r.Bool(), Behind: r.Bool(),
			Identifier: uint32(r.Uvarint()), Remaining: uint32(r.Uvarint()), Group: r.Bytes(), Subject: r.Bytes(), Header: r.Bytes(), Payload: r.Bytes(),
		}
		if e.Kind != Deliver {
			e.Delivery.Seq = r.Uvarint()
		}
		if e.Kind == DeliverLeaf {
			e.Envelope, e.Overtakes, e.Key = mqtt.ReadLinkEnvelope(r), r.Bool(), mqtt.Key(r.Uvarint())
		}
		if e.Kind == DeliverAhead {
			if e.Key = mqtt.Key(r.Uvarint()); e.Key == mqtt.TopicKey(e.Delivery.Subject) {
				r.Fail()
			}
		}
	default:
		r.Fail()
	}
}
