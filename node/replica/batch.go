package replica

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"weir/model/command"
	"weir/model/cost"
	"weir/model/effect"
	"weir/model/jsapi"
)

// Origin identifies the receiver of a command's result: either Done, or the subscribers of Batch.Reply, or neither.
type Origin struct {
	// Done is called with the Result effect of the command, or with nil if this replica will never learn the outcome.
	Done func(result *effect.Effect)
	// Publisher and Tag are those of Published.
	Publisher Publisher
	Tag       uint64

	replyEnd int // end of the reply subject in Batch.replies
}

// originBytes estimates the memory of a pending command in addition to its encoding.
const originBytes = 64

// Batch is a sequence of commands that are proposed as one Raft entry, with the receivers of their results.
type Batch struct {
	token     uint64 // identifies the batch in its entry; increases with each batch
	data      []byte // encoded commands; nil once proposed
	dataBytes int    // len(data) when it was proposed
	withheld  []byte // data that Raft was not given; see Proposals.withhold
	entry     []byte // data of its entry, from the proposal on; see returns.go
	origins   []Origin
	replies   []byte // concatenated reply subjects
	audience  audience
	senders   []command.Run // of the publishes that other servers keep

	messages   int       // number of commands that publish messages or come from ProposeFrom, and of pull requests
	delivers   bool      // it holds a Deliver
	removes    bool      // it holds a Purge or a DeleteMsg
	single     bool      // it holds one large command and takes no others
	published  int       // number of Publish commands
	stores     int       // number of commands from Publish and ProposeFor
	storing    uint64    // sum of Published.Size
	work       cost.Work // sum of Estimator.EstimateWork
	pause      int64     // see Proposals.MarkSlow
	openedAt   int64     // by Config.Timestamp, or 0 without that
	proposedAt int       // by pace.now
	endedTerm  uint64    // term of the proposal, set when the proposer loses leadership

	members int // number of messages in atomic batches
	// admit is set until the entry has been admitted or refused, for which at most tolerated others may be unapplied; see Proposals.AdmitLater.
	admit     func(command.Members) Verdict
	tolerated int
	refused   *jsapi.Error
}

// Len returns the number of commands.
func (b *Batch) Len() int { return len(b.origins) }

// Origin returns the origin of the command at the given position.
func (b *Batch) Origin(ordinal int32) *Origin { return &b.origins[ordinal] }

// Reply returns the reply subject of the command at the given position, which may be empty. It is valid as long as the batch is.
func (b *Batch) Reply(ordinal int32) []byte {
	start := 0
	if ordinal > 0 {
		start = b.origins[ordinal-1].replyEnd
	}
	return b.replies[start:b.origins[ordinal].replyEnd]
}

// Late reports whether the replica has lost leadership since it proposed the batch.
func (b *Batch) Late() bool { return b.endedTerm != 0 }

// addOrigin records the origin of the command that was just encoded.
func (b *Batch) addOrigin(reply []byte, done func(*effect.Effect)) {
	b.replies = append(b.replies, reply...)
	b.origins = append(b.origins, Origin{Done: done, replyEnd: len(b.replies)})
}

// noteSender records the sender of the command that was just encoded.
func (b *Batch) noteSender(s *command.Sender) {
	position := uint64(b.Len() - 1)
	if n := len(b.senders); n == 0 || !b.senders[n-1].Extend(position, s) {
		b.senders = append(b.senders, command.Run{First: position, Count: 1, Sender: *s})
	}
}

// nameSenders ends a batch with the command that names its senders, if it has any. It returns by how many bytes the batch has grown.
func (b *Batch) nameSenders() (grown int) {
	if len(b.senders) == 0 {
		return 0
	}

	before := b.bytes()
	b.data = command.AppendForwarded(b.data, b.senders)
	b.addOrigin(nil, nil)
	b.stores++ // it is a part of the publishes, and must not make them wait for a sync that they would not wait for
	return b.bytes() - before
}

// bytes estimates the memory of the batch.
func (b *Batch) bytes() int {
	return len(b.data) + b.dataBytes + len(b.replies) + originBytes*len(b.origins)
}

// matches reports whether e is the entry of the batch. The caller checks the term.
func (b *Batch) matches(e *pb.Entry) bool {
	data := e.GetData()
	return e.GetType() == pb.EntryNormal && len(data) >= command.HeaderSize && command.Token(data) == b.token
}

// abandon calls every Done callback without a result.
func (b *Batch) abandon() {
	for i := range b.origins {
		if done := b.origins[i].Done; done != nil {
			done(nil)
		}
	}
}
