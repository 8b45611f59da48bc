package peerwire

import (
	"fmt"

	"weir/spec/ident"
)

// Kind is the type of a frame. The values are part of the protocol.
type Kind uint8

// The kinds of frames. Each comment lists the fields of Frame that the kind uses.
const (
	// Raft carries a message of one Raft group: Group, Payload (encoded by node/replica).
	Raft Kind = 1
	// Beat carries the heartbeats or heartbeat responses of many groups: Payload (encoded by node/replica).
	Beat Kind = 2
	// Ping requests a Pong: Token.
	Ping Kind = 3
	// Pong answers a Ping: Token, Clock.
	Pong Kind = 4
	// Interest updates the sender's subscriptions to a pattern: Account, Subject, Queue, Interest, Origin, and the Group of a stream that
	// captures it. Topic is the name of the account's own stream that does so. It needs no version, because earlier releases ignore it.
	Interest Kind = 5
	// Msg is a message for the receiver's own subscriptions: Account, Subject, MsgSubject, Reply, Header, Payload, Plain, Queues,
	// MsgFlags, Origin; with Queues also Hops and Token. Queue is empty, the mark of a requester, or describes a delivery of the
	// stream Group (both defined by node/broker).
	Msg Kind = 6
	// Publish forwards a message to the leader of a stream: Group, Token, Conn, Account, Subject, MsgSubject, Reply, Header, Payload.
	// Index is the newest term of the group that the sender knows, or 0.
	Publish Kind = 7
	// Request forwards a JetStream API request to its leader: the fields of Publish except MsgSubject, Client, and a read's Confirmation.
	// Index is 0 unless Reply is a return address, and Queue may number a long Header. node/jetstream/internal/forward defines both.
	Request Kind = 8
	// Reply is a response that the receiver publishes once its catalog has applied Index: Account, Subject, Header, Payload, Index.
	Reply Kind = 9
	// NotLeader returns a Publish or Request that the sender could not accept: its fields except Conn, and ReturnedKind. If OK is
	// set, Index is its Conn, and it may be a Publish that was accepted and then dropped.
	NotLeader Kind = 10
	// Lead lists the groups that the sender leads: Payload (pairs of group and term, as uvarints). The term 0 takes a group back.
	Lead Kind = 11
	// Ask is a query to another server: Token, Topic, Group, Account, Version, Payload.
	Ask Kind = 12
	// Answer answers an Ask: Token, OK, Payload.
	Answer Kind = 13
	// SnapGet requests a range of a snapshot: Group, Token, Topic, Snapshot, Payload (the length, as a uvarint, or blocks to compare).
	SnapGet Kind = 14
	// SnapPart answers a SnapGet: Group, Token, Topic, Snapshot, Payload, OK.
	SnapPart Kind = 15
	// SnapEnd ends a snapshot transfer: Group, Token, OK, Reason.
	SnapEnd Kind = 16
	// Digest reports the state of a replica for comparison: Group, Index, Digest.
	Digest Kind = 17
	// Join updates the sender's description: Payload (a Hello), Invitation.
	Join Kind = 18
	// Propose forwards a command to the catalog's leader and gets no response: Group, Payload.
	Propose Kind = 19
	// Taken returns flow control credit: TakenBytes.
	Taken Kind = 20
	// Follow requests messages from the leader of a stream, for a mirror or source: Token, Group, Mirror, Filters,
	// Payload (encoded by node/jetstream/internal/mirror).
	Follow Kind = 21
	// Copies answers a Follow: Token, Group, OK (if not, retry later or elsewhere), Reason, Mirror, Payload (a batch of Copy commands,
	// or the mark of a restored origin).
	Copies Kind = 22
	// Use reports the sizes of the streams that the sender leads: Payload (triples of group, applied index and bytes, as uvarints).
	Use Kind = 23
	// Piece is a part of a large frame: Payload, Last, Token (the same for all its pieces).
	Piece Kind = 24
	// MQTT is a message between a server with MQTT clients and the leader of their sessions: Account, Group, Hops, Token, Index, Header,
	// Payload (all defined by node/mqtt/internal/gatewaywire).
	MQTT Kind = 25
	// Positions lists committed entries: Payload (group, time of its creation, term and index, as uvarints). With OK they are those of the
	// sender's voters at the start of the session, otherwise those of unreplicated streams anywhere.
	Positions Kind = 26
	// Response answers a Publish or Request whose Reply was a return address: Account, Subject (that address), MsgSubject, Reply, Header,
	// Payload. Index is the index up to which the sender has applied the stream's log, or 0. A delivery that may be given back has a Token.
	// Hops has the traits of a delivery (defined by node/broker).
	Response Kind = 27
	// GiveBack says that the delivery in a Response or a Msg has reached no client: Group, and the Token, Subject and Reply of that
	// delivery. It is sent at most once, and in the same session.
	GiveBack Kind = 28
	// TipQuestion asks the leader of a stream whether its log has gone on from the last entry of a replaced replica: Group, Payload (encoded
	// by node/multiraft/internal/volumes).
	TipQuestion Kind = 29
	// TipAnswer answers a TipQuestion: OK, and the Group and Payload of that question.
	TipAnswer Kind = 30

	kindMax = TipAnswer

	// Known gossips about a third server: Server, Address. Without these it is a keep-alive. It never reaches the engine.
	Known Kind = 128
)

var kindNames = map[Kind]string{
	Raft: "Raft", Beat: "Beat", Ping: "Ping", Pong: "Pong", Interest: "Interest", Msg: "Msg", Publish: "Publish",
	Request: "Request", Reply: "Reply", NotLeader: "NotLeader", Lead: "Lead", Ask: "Ask", Answer: "Answer", SnapGet: "SnapGet",
	SnapPart: "SnapPart", SnapEnd: "SnapEnd", Digest: "Digest", Join: "Join", Propose: "Propose", Taken: "Taken", Follow: "Follow",
	Copies: "Copies", Use: "Use", Piece: "Piece", MQTT: "MQTT", Positions: "Positions", Response: "Response",
	GiveBack: "GiveBack", TipQuestion: "TipQuestion", TipAnswer: "TipAnswer", Known: "Known",
}

// String implements fmt.Stringer.
func (k Kind) String() string {
	if name, ok := kindNames[k]; ok {
		return name
	}
	return fmt.Sprintf("Kind(%d)", uint8(k))
}

// Datagram reports whether frames of the kind may be lost, duplicated, reordered or delayed. All others arrive, or the session
// ends. They keep their order, except that Taken and the frames of each group's snapshots do so only among themselves, and Join may overtake.
func (k Kind) Datagram() bool { return k == Raft || k == Beat || k == Ping || k == Pong }

// Frame is a decoded frame. Only the fields of its Kind are meaningful. After Parse the slices alias the input.
type Frame struct {
	Kind Kind
	// OK is set if the request or transfer succeeded.
	OK bool
	// Plain is set if subscriptions outside queue groups receive the message.
	Plain bool
	// Last is set on the final piece of a frame.
	Last bool
	// Group is the Raft group concerned.
	Group ident.Group
	// Token is chosen by one side of an exchange. The other side returns it without interpreting it.
	Token uint64

	// Account and Subject route a message or subscription. Reply and Header complete the message.
	Account, Subject, Reply, Header []byte
	// Payload is the body of the frame.
	Payload []byte
	// MsgSubject is the subject that subscribers see, if it differs from Subject.
	MsgSubject []byte
	// MsgFlags are options of a message, defined by node/broker.
	MsgFlags uint64
	// Queue is the queue group of a subscription.
	Queue []byte
	// Queues are the queue groups in each of which one member receives the message.
	Queues [][]byte
	// Client describes the requesting client in JSON, or is empty.
	Client []byte
	// Confirmation is the word of the sender's replica for a read that it forwards (encoded by node/multiraft), or is empty.
	Confirmation []byte
	// Conn tells the clients of the sending server apart, and is 0 if the client is not known.
	Conn uint64
	// Hops is how often the message has been forwarded.
	Hops uint64
	// ReturnedKind is the Kind of the frame that is returned.
	ReturnedKind uint64

	// Topic names what is requested.
	Topic []byte
	// Version is the version of the stream configuration that the answer to a query must reflect.
	Version uint64
	// Filters are the subject filters of a mirror or source, separated by spaces.
	Filters []byte
	// Reason explains a failure.
	Reason []byte
	// Index is a Raft log index, and Digest the hash of the state at that index.
	Index, Digest uint64
	// Clock is the sender's wall clock in Unix nanoseconds.
	Clock uint64
	// TakenBytes is the total MsgCost of the Msg, Publish, Request, Response, Copies and MQTT frames processed in this session.
	TakenBytes uint64
	// Server and Address identify a third server.
	Server  ident.Server
	Address []byte

	Interest InterestState
	// Origin names the leaf node or hub that an Interest or a Msg comes from; empty for clients of the cluster.
	Origin     []byte
	Snapshot   SnapshotRange
	Mirror     MirrorPosition
	Invitation Invitation
}

// InterestState describes the sender's subscriptions to one pattern and queue group.
type InterestState struct {
	// Count is their number. 0 withdraws the interest.
	Count uint64
	// Marks has the bit 1 if a client is about to be closed as a slow consumer, the bit 2 if these members of the queue group
	// take precedence, and the bit 4 if the subscriptions are those of an isolated leaf node.
	Marks uint64
	// Behind is set if none of the clients keeps up.
	Behind bool
}

// SnapshotRange locates data in a snapshot: at the byte Offset of the numbered Part.
type SnapshotRange struct{ Part, Offset uint64 }

// MirrorPosition is a position in a stream that is being copied.
type MirrorPosition struct {
	// Seq is the sequence up to which the requester has all messages, counting those in this frame. Lag is the number of later ones.
	Seq, Lag uint64
	// NoWait requests a response even if there are no new messages.
	NoWait bool
}

// Invitation asks the receiver to hold a replica of the catalog, if Offered is set.
type Invitation struct {
	Offered bool
	// Founders is the number of servers that founded the catalog.
	Founders uint64
	// Members is the catalog's initial membership in JSON.
	Members []byte
}

// slots points at the fields of a Frame that occupy the kind-specific positions of the wire format. All kinds share one layout:
//
//	flag (1) | count | offset | token | Group | Account | subject | Reply | Queue | text | Header | extra | Queues | Payload
//
// Numbers are uvarints. Strings and lists, except Payload, are prefixed with their length.
type slots struct {
	flag                 *bool
	count, offset, token *uint64
	subject, text, extra *[]byte
}

func (f *Frame) slots() slots {
	s := slots{flag: &f.OK, count: &f.Hops, offset: &f.Index, token: &f.Token, subject: &f.Subject, text: &f.Reason, extra: &f.Client}
	switch f.Kind {
	case Pong:
		s.offset = &f.Clock
	case Interest:
		s.extra, s.text = &f.Origin, &f.Topic
		s.flag, s.count, s.offset = &f.Interest.Behind, &f.Interest.Count, &f.Interest.Marks
	case Msg:
		s.extra = &f.Origin
		s.flag, s.offset, s.text = &f.Plain, &f.MsgFlags, &f.MsgSubject
	case Publish:
		s.count, s.text = &f.Conn, &f.MsgSubject
	case Response:
		s.text = &f.MsgSubject
	case Request:
		s.count, s.text = &f.Conn, &f.Confirmation
	case NotLeader:
		s.count, s.text = &f.ReturnedKind, &f.MsgSubject
	case Ask:
		s.offset, s.text = &f.Version, &f.Topic
	case SnapGet, SnapPart:
		s.count, s.offset, s.text = &f.Snapshot.Part, &f.Snapshot.Offset, &f.Topic
	case Digest:
		s.token = &f.Digest
	case Join:
		s.flag, s.count, s.extra = &f.Invitation.Offered, &f.Invitation.Founders, &f.Invitation.Members
	case Taken:
		s.count = &f.TakenBytes
	case Follow:
		s.flag, s.offset, s.subject = &f.Mirror.NoWait, &f.Mirror.Seq, &f.Filters
	case Copies:
		s.count, s.offset = &f.Mirror.Lag, &f.Mirror.Seq
	case Piece:
		s.flag = &f.Last
	case Known:
		s.token, s.subject = (*uint64)(&f.Server), &f.Address
	}
	return s
}
