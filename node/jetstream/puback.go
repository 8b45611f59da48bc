package jetstream

import (
	"cmp"

	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/node/internal/limits"
	"weir/node/jetstream/internal/batch"
	"weir/node/jetstream/internal/forward"
	"weir/node/multiraft"
	"weir/node/replica"
)

// A PubAck promises that a message survives the crash of its leader. So the PubAck is made from the result of applying the message's entry.
// An entry is applied only after it is committed, that is, after a majority of the replicas has synced it (Raft thesis, section 3.5). Every
// later leader has such an entry too, because it needs the vote of at least one of these replicas (section 3.6.1). Memory streams on a
// single server, and streams that are configured to acknowledge before the sync, take the same path with a weaker promise; see
// docs/guarantees.md.
//
// An error needs no such wait if the message has never entered the log.

// reportResult passes the result of an applied command to its callback, or sends it as a PubAck. batch is what this server remembers of
// the entry that it has proposed.
func (in *ingest) reportResult(g *multiraft.Group, batch *replica.Batch, result *effect.Effect) {
	// A stream's state machine returns this error for one reason only: its duplicate window has no room for another message ID.
	windowFull := g.Stream != nil && result.Err != nil && jsapi.CodeInsufficientResources.Is(result.Err)
	if windowFull {
		g.Reached(in.step, limits.DuplicateIDs)
	}

	result = temporaryIfHeld(g, result)
	origin := batch.Origin(result.Cmd)
	if origin.Done != nil {
		origin.Done(result)
		return
	}

	tag := publishTag(origin.Tag)
	if result.Err != nil && tag.captured() {
		in.reportUncaptured(g, result.Err)
	}

	reply := batch.Reply(result.Cmd)
	if g.Stream == nil || !forward.Answers(g.Stream.Config(), reply) {
		return
	}
	if result.Err != nil {
		// If the leader has refused an atomic batch before proposing its entry, the publisher gets the leader's reason.
		refused := cmp.Or(batch.Refused(), result.Err)
		in.sendPubAckError(g, reply, in.uploadError(g, tag.uploadPart(), refused))
		return
	}

	// If the publish came on a leaf connection of this server, its PubAck may return only over that same connection.
	from := origin.Publisher
	connectedHere := from.Via == nil && from.Conn != 0
	if connectedHere {
		reply = in.forwarder.AckSubject(from.Conn, reply)
	}
	in.sendPubAck(g, reply, jsapi.PubAck{
		Seq: result.Seq, Duplicate: result.Duplicate, Batch: result.BatchID, Count: result.Count, Val: result.Total,
	})
}

// sendPubAck confirms to a publisher that its message is stored. It fills in the stream and the domain.
func (in *ingest) sendPubAck(g *multiraft.Group, reply []byte, ack jsapi.PubAck) {
	ack.Stream = g.Entry.Name
	ack.Domain = in.config.Domain
	in.scratch = jsapi.AppendPubAck(in.scratch[:0], ack)
	g.Account.Send(reply, nil, in.scratch)
}

// sendPubAckError tells a publisher why its message is not stored, unless the publisher expects no answer.
func (in *ingest) sendPubAckError(g *multiraft.Group, reply []byte, refused *jsapi.Error) {
	if !forward.Answers(g.Entry.Config, reply) {
		return
	}
	in.scratch = jsapi.AppendPubAckError(in.scratch[:0], g.Entry.Name, refused)
	g.Account.Send(reply, nil, in.scratch)
}

// refuse answers a message that does not enter the log.
func (in *ingest) refuse(g *multiraft.Group, m *bridge.Message, refused *jsapi.Error) {
	if header.IsCaptured(m.Header) {
		in.reportUncaptured(g, refused)
	}
	in.sendPubAckError(g, m.Reply, in.uploadError(g, uploadPartOf(m), refused))
}

// refuseUnlessStored answers a publish that exceeds a storage limit. If the publish is the retry of a stored message, an error would be
// wrong, so it is acknowledged as a duplicate. The applied state shows only committed messages, so that answer is safe without an entry.
// Proposing the retry instead would store it beyond the limit if its ID had left the duplicate window by then.
func (in *ingest) refuseUnlessStored(g *multiraft.Group, m *bridge.Message, refused *jsapi.Error) {
	original := g.Stream.Original(m.Header, m.Payload, in.groups.Time(g))
	// A message of a fast or an atomic batch has no PubAck of its own.
	singleRetry := original != 0 && !batch.IsFast(batch.OriginalReply(m.Reply, m.Header)) && !header.Has(m.Header, header.BatchID)
	if !singleRetry {
		in.refuse(g, m, refused)
		return
	}

	if forward.Answers(g.Entry.Config, m.Reply) {
		in.sendPubAck(g, m.Reply, jsapi.PubAck{Seq: original, Duplicate: true})
	}
}

// sendFlowAck sends a flow control response to the publisher of a fast batch.
func (in *ingest) sendFlowAck(g *multiraft.Group, b *replica.Batch, f *effect.Effect) {
	reply := b.Reply(f.Cmd)
	if len(reply) == 0 || g.Stream == nil || g.Stream.Config().NoAck {
		return
	}
	switch f.Kind {
	case effect.FlowAck:
		in.scratch = jsapi.AppendFlowAck(in.scratch[:0], f.Position, f.Flow)
	case effect.FlowGap:
		in.scratch = jsapi.AppendFlowGap(in.scratch[:0], f.Expected, f.Position)
	case effect.FlowError:
		in.scratch = jsapi.AppendFlowError(in.scratch[:0], f.Position, f.Err)
	}
	g.Account.Send(reply, nil, in.scratch)
}
