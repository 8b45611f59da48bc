package jetstream

import (
	"bytes"
	"slices"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/subject"
	"weir/node/broker/bridge"
	"weir/node/internal/backpressure"
	"weir/node/internal/limits"
	"weir/node/jetstream/internal/batch"
	"weir/node/jetstream/internal/forward"
	"weir/node/multiraft"
	"weir/node/replica"
	"weir/spec/ident"
)

// ingest is the publisher's side of all streams of a server. It proposes captured messages, alone or in batches, and sends their PubAcks
// once they are applied.
//
// It rejects only what the server has no capacity for. Everything that depends on the contents of the stream is decided by the state
// machine, in log order.
type ingest struct {
	*shared
	forwarder *forward.Forwarder
	scratch   []byte // for encoding replies

	limits batch.Limits
	atomic *batch.Stage
	armed  int64 // monotonic time of the timer for idle batches; 0 if there is none
	// The numbers of open fast batches: by stream with a replica here, by account, and in total.
	fast      map[ident.Group]int
	fastOf    map[*multiraft.Account]int
	fastTotal int

	chunks         chunkCounts
	uploadRefusals map[ident.Group]uploadRefusal
}

func newIngest(s *shared, forwarder *forward.Forwarder) *ingest {
	return &ingest{
		shared: s, forwarder: forwarder, limits: s.config.Batches, atomic: batch.NewStage(s.config.Batches),
		fast: map[ident.Group]int{}, fastOf: map[*multiraft.Account]int{}, uploadRefusals: map[ident.Group]uploadRefusal{},
	}
}

// Captured implements bridge.Streams.
func (in *ingest) Captured(stream ident.Group, m *bridge.Message) bool {
	if m.Stream != 0 {
		in.accounts.ChargeGenerated(in.groups.Get(m.Stream))
	}
	g := in.groups.Get(stream)
	if g == nil || in.config.Uncaptured != nil && in.config.Uncaptured(m.To) {
		return false
	}
	m = undisguised(g, m)
	if m.Trace != nil {
		return in.capturedTraced(g, m)
	}
	return in.publish(g, m)
}

// Untaken implements bridge.Streams.
func (in *ingest) Untaken(m *bridge.Message) { in.forwarder.Untaken(m) }

// undisguised returns the message to store. A delivery shows its stored subject, which a transform, an archive or a leaf node can make
// anything. Permissions and exports were checked for the subject that it is sent to, so it must not pass for a publish to another
// subject of this stream. Only for a leaf node of the stream's own account was the shown subject checked too.
func undisguised(g *multiraft.Group, m *bridge.Message) *bridge.Message {
	if m.Stream == 0 && !m.Imported && !m.Exported || bytes.Equal(m.Subject, m.To) || !captures(g.Entry.Config, m.Subject) {
		return m
	}
	own := *m
	own.Subject = m.To
	return &own
}

// captures reports whether a subject is one of a stream's own.
func captures(config *jsapi.StreamConfig, to []byte) bool {
	return slices.ContainsFunc(config.Subjects, func(pattern string) bool { return subject.Matches(to, pattern) })
}

// StoredBytesMax limits a stored message regardless of max_payload, so that it fits in one log entry with the rest of its batch.
const StoredBytesMax = command.BatchSizeMax - 2*replica.BatchBytesMax

// publish proposes a message to its stream or forwards it to the leader. It returns false if the stream has no leader and no quorum.
func (in *ingest) publish(g *multiraft.Group, m *bridge.Message) bool {
	m = in.followUpload(g.ID, m)
	if len(m.Subject)+len(m.Header)+len(m.Payload) > StoredBytesMax {
		in.sendPubAckError(g, m.Reply, jsapi.CodeStreamMessageExceedsMaximum.Err())
		return true
	}
	if in.forwarder.Local(g) || g.Offline() {
		return in.forwarder.RefuseOvertaken(g.Account, g.ID, m) || in.store(g, m, forward.Source{Publisher: in.forwarder.Publisher(m)})
	}
	if lost := in.groups.CheckLost(g); lost != nil {
		in.sendPubAckError(g, m.Reply, lost)
		return true
	}
	return in.forwarder.Publish(g, m)
}

// confirmedSender returns the connection that will learn when a message is stored, or 0. Only then may the reads of others pass the message.
func confirmedSender(g *multiraft.Group, m *bridge.Message) uint64 {
	if g.Stream.Config().NoAck {
		return 0
	}
	return m.Sender()
}

// store proposes a message to its stream, which this server leads.
func (in *ingest) store(g *multiraft.Group, m *bridge.Message, from forward.Source) bool {
	if g.Replica == nil && !g.Health.Stopped() {
		return false
	}
	if refused := in.groups.CheckPublishable(g); refused != nil {
		in.sendPubAckError(g, m.Reply, refused)
		return true
	}
	if g.Replica.Proposals.Full() {
		g.Reached(in.step, limits.PendingWrites)
		in.sendPubAckError(g, m.Reply, jsapi.CodeStreamTooManyRequests.Err())
		return true
	}
	size := g.Stream.Estimator().StoredSize(m.Subject, m.Header, m.Payload)
	if refused := in.checkStorage(g, m, size); refused != nil {
		in.refuseUnlessStored(g, m, refused)
		return true
	}
	defer in.slowDown(g, m)
	if in.publishInBatch(g, m, size) {
		return true
	}
	if from.Publisher.Conn != 0 && !bytes.Equal(m.To, m.Subject) {
		from.Publisher = replica.Publisher{} // the log lacks the subject by which it would be routed again
	}
	in.groups.Publish(g, &replica.Published{
		Subject: m.Subject, Header: m.Header, Payload: m.Payload, Reply: m.Reply, Size: size, From: m.From, Client: confirmedSender(g, m),
		Publisher: from.Publisher, Sender: from.Sender,
	})
	if in.accounts.Shared() {
		in.groups.PaceScan(g, g.Stream.Estimator().ScanLength(m.Subject, m.Header))
	}
	return true
}

// checkStorage returns an error if a message with that stored size exceeds the storage limit of its account or of this server.
func (in *ingest) checkStorage(g *multiraft.Group, m *bridge.Message, size uint64) *jsapi.Error {
	if in.groups.HasStorageFor(g, size) {
		return nil // so that only a message at a limit pays for the estimate
	}
	growth := g.Stream.Estimator().Growth(m.Subject, m.Header, m.Payload, g.Replica.Proposals.StoringCount())
	return in.groups.CheckGrowth(g, growth)
}

// slowDown charges the publisher for a message that has joined a long backlog. Other servers are paced by the answers to their probes.
func (in *ingest) slowDown(g *multiraft.Group, m *bridge.Message) {
	if backlog := &g.Replica.Proposals; backpressure.Congested(backlog) {
		in.step.Backpressure.Charge(in.step.Mono, backlog, in.broker.Sender(m.From), len(m.Subject)+len(m.Header)+len(m.Payload))
	}
}

// storeForwarded stores a relayed message. If it was routed by an outdated configuration, it goes to the subject's current owner. That can
// still be this stream, if it has not applied the update yet; it is then stored directly, because routing it again would queue it behind
// itself in the relay.
func (in *ingest) storeForwarded(g *multiraft.Group, m *bridge.Message, from forward.Source) bool {
	if captures(g.Entry.Config, m.To) {
		return in.store(g, m, from)
	}
	m.Stream = g.ID // leaves this stream out
	rerouted := *m
	rerouted.Reply = forward.ClientReply(m.Reply) // the server that keeps the message knows it as one for this stream
	taken := g.Account.RouteHome(&rerouted) > 0
	if g.Stream != nil && captures(g.Stream.Config(), m.To) {
		return in.store(g, m, forward.Source{Sender: from.Sender}) || taken // if it went back, the other stream would get it twice
	}
	return taken
}
