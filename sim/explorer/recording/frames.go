package recording

import (
	"cmp"
	"fmt"
	"strconv"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/model/command"
	"weir/node/replica/raftwire"
	"weir/transport/peerwire"
)

// Kind says what a message is for.
type Kind uint8

// The closed set of kinds.
const (
	// Append carries entries, Ack answers it; Vote asks for votes and gives them.
	Append Kind = iota
	Ack
	Vote
	Heartbeat
	// Read confirms that a leader still leads; Snapshot is sent to a replica that lacks entries.
	Read
	Snapshot
	// Routed is a message of a client, or its answer, from server to server.
	Routed
	// Other is everything else between servers.
	Other
	// FromClient and FromServer are bytes of a connection of a client.
	FromClient
	FromServer
	// Leaf is bytes of a leaf connection between two sites.
	Leaf
)

// String names the kind.
func (k Kind) String() string {
	return [...]string{"entries", "acknowledgement", "vote", "heartbeat", "read", "snapshot", "routed", "other", "request", "answer", "leaf"}[k]
}

func digits(n int) string { return strconv.Itoa(n) }

// frameNames are for frames that are not of Raft.
var frameNames = map[peerwire.Kind]string{
	peerwire.Ping: "ping", peerwire.Pong: "pong", peerwire.Interest: "interest in subjects", peerwire.Lead: "groups that it leads",
	peerwire.NotLeader: "it does not lead that group", peerwire.Ask: "question", peerwire.Answer: "answer", peerwire.Digest: "digest of its state",
	peerwire.Join: "news of itself", peerwire.Propose: "proposal for the catalog", peerwire.Taken: "what it has taken", peerwire.Follow: "request of a mirror",
	peerwire.Copies: "messages for a mirror", peerwire.Use: "bytes used", peerwire.Piece: "piece of a large frame", peerwire.SnapGet: "request for a part of a snapshot",
	peerwire.SnapPart: "part of a snapshot", peerwire.SnapEnd: "end of a snapshot", peerwire.GiveBack: "delivery that reached no client",
}

// describeFrame says what a frame between servers is about.
func (s *site) describeFrame(m *message, data []byte) {
	m.kind, m.group = Other, None
	var f peerwire.Frame
	if peerwire.Parse(data, &f) != nil {
		return
	}
	switch f.Kind {
	case peerwire.Raft:
		m.group = s.group(f.Group)
		if msg, err := raftwire.ParseMessage(f.Payload); err == nil {
			m.kind, m.term, m.text = raftKind(msg), msg.GetTerm(), s.texts.add(raftText(msg))
		}
	case peerwire.Beat:
		m.kind, m.text = Heartbeat, s.texts.add(beatText(f.Payload))
		var b raftwire.Beat
		if rest, err := raftwire.NextBeat(f.Payload, &b); err == nil && len(rest) == 0 {
			m.group, m.term = s.group(b.Group), b.Term
		}
	case peerwire.Response:
		m.kind, m.text = Routed, s.texts.add("answer to a forwarded message")
	case peerwire.Msg, peerwire.Publish, peerwire.Request, peerwire.Reply:
		subject := string(f.Subject)
		if !isText(subject) {
			subject = "a forwarded request" // the servers have put their own address in front of the client's
		}
		m.kind, m.text = Routed, s.texts.addf("%s %s", [...]string{"message on", "publish on", "request to", "answer to"}[f.Kind-peerwire.Msg], subject)
	case peerwire.SnapGet, peerwire.SnapPart, peerwire.SnapEnd:
		m.kind, m.group, m.text = Snapshot, s.group(f.Group), s.texts.add(frameNames[f.Kind])
	default:
		m.text = s.texts.add(cmp.Or(frameNames[f.Kind], f.Kind.String()))
	}
}

func raftKind(m *pb.Message) Kind {
	switch m.GetType() {
	case pb.MsgApp:
		return Append
	case pb.MsgAppResp:
		return Ack
	case pb.MsgVote, pb.MsgVoteResp, pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgTimeoutNow:
		return Vote
	case pb.MsgHeartbeat, pb.MsgHeartbeatResp:
		return Heartbeat
	case pb.MsgReadIndex, pb.MsgReadIndexResp:
		return Read
	case pb.MsgSnap:
		return Snapshot
	}
	return Other
}

// raftText says what a message of Raft says.
func raftText(m *pb.Message) string {
	term, index := m.GetTerm(), m.GetIndex()
	switch m.GetType() {
	case pb.MsgApp:
		entries := "no entries"
		if n := len(m.Entries); n == 1 {
			entries = fmt.Sprintf("entry %d", index+1)
		} else if n > 1 {
			entries = fmt.Sprintf("entries %d to %d", index+1, index+uint64(n))
		}
		return fmt.Sprintf("%s after entry %d, committed %d (term %d)", entries, index, m.GetCommit(), term)
	case pb.MsgAppResp:
		if m.GetReject() {
			return fmt.Sprintf("refuses what follows entry %d (term %d)", index, term)
		}
		return fmt.Sprintf("has entries up to %d on disk (term %d)", index, term)
	case pb.MsgPreVote:
		return fmt.Sprintf("would you vote for me in term %d? my log ends at %d", term, index)
	case pb.MsgVote:
		return fmt.Sprintf("asks for a vote in term %d, its log ends at %d", term, index)
	case pb.MsgPreVoteResp, pb.MsgVoteResp:
		would := map[pb.MessageType]string{pb.MsgPreVoteResp: "would vote", pb.MsgVoteResp: "votes"}[m.GetType()]
		return fmt.Sprintf("%s %s in term %d", would, map[bool]string{true: "no", false: "yes"}[m.GetReject()], term)
	case pb.MsgTimeoutNow:
		return fmt.Sprintf("take over as the leader (term %d)", term)
	case pb.MsgSnap:
		return fmt.Sprintf("begin with a snapshot at entry %d (term %d)", m.GetSnapshot().GetMetadata().GetIndex(), term)
	case pb.MsgReadIndex:
		return "which entries must a read wait for?"
	case pb.MsgReadIndexResp:
		return fmt.Sprintf("a read has to wait for entry %d", index)
	}
	return fmt.Sprintf("heartbeat, committed %d (term %d)", m.GetCommit(), term)
}

// beatText says what heartbeats of several groups say.
func beatText(data []byte) string {
	n, b := 0, raftwire.Beat{}
	for len(data) > 0 {
		rest, err := raftwire.NextBeat(data, &b)
		if err != nil {
			break
		}
		data = rest
		n++
	}
	what := "heartbeat"
	if b.Response {
		what = "answer to a heartbeat"
	}
	if n == 1 {
		return fmt.Sprintf("%s (term %d)", what, b.Term)
	}
	return fmt.Sprintf("%s of %d groups", what, n)
}

// entryText says what an entry of a log does.
func entryText(data []byte, change bool) string {
	if change {
		return "change of the membership"
	}
	if len(data) == 0 {
		return "empty: the leader's first entry"
	}
	batch, err := command.Read(data)
	if err != nil {
		return "entry"
	}
	var c command.Command
	text, n := "", 0
	for batch.Next(&c) {
		if n++; n == 1 {
			text = commandText(&c)
		}
	}
	if n > 1 {
		text += fmt.Sprintf(" and %d more", n-1)
	}
	return text
}

func commandText(c *command.Command) string {
	switch {
	case len(c.Subject) > 0:
		return fmt.Sprintf("%s %s", c.Kind, c.Subject)
	case c.Target() != "":
		return fmt.Sprintf("%s %s", c.Kind, c.Target())
	case c.Seq() > 0:
		return fmt.Sprintf("%s message %d", c.Kind, c.Seq())
	}
	return c.Kind.String()
}
