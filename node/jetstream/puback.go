package jetstream

import (
	"cmp"

	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/node/internal/limits"
	"weir/node/jetstream/internal/batch"
	"weir/node/multiraft"
	"weir/node/replica"
)

// reportResult passes the result of a command to its callback, or sends it as a PubAck.
func (in *ingest) reportResult(g *multiraft.Group, batch *replica.Batch, result *effect.Effect) {
	if g.Stream != nil && result.Err != nil && jsapi.CodeInsufficientResources.Is(result.Err) { // a stream has no other reason for it
		g.Reached(in.step, limits.DuplicateIDs)
	}
	origin := batch.Origin(result.Cmd)
	if origin.Done != nil {
		origin.Done(result)
		return
	}
	reply := batch.Reply(result.Cmd)
	if len(reply) == 0 || g.Stream == nil || g.Stream.Config().NoAck {
		return
	}
	if result.Err != nil {
		in.sendPubAckError(g, reply, cmp.Or(batch.Refused(), result.Err))
		return
	}
	if from := origin.Publisher; from.Via == nil && from.Conn != 0 {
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

// sendPubAckError answers a publish that is refused before it reaches the log.
func (in *ingest) sendPubAckError(g *multiraft.Group, reply []byte, refused *jsapi.Error) {
	if len(reply) == 0 || g.Entry.Config.NoAck {
		return
	}
	in.scratch = jsapi.AppendPubAckError(in.scratch[:0], g.Entry.Name, in.uploadError(g, refused))
	g.Account.Send(reply, nil, in.scratch)
}

// refuseUnlessStored answers a publish that exceeds a storage limit. The retry of a stored message is acknowledged as a duplicate. That is
// not left to the log, where the message would be stored if its ID had left the duplicate window by then.
func (in *ingest) refuseUnlessStored(g *multiraft.Group, m *bridge.Message, refused *jsapi.Error) {
	original := g.Stream.Original(header.Get(m.Header, header.MsgID), in.groups.Time(g))
	if original == 0 || batch.IsFast(batch.OriginalReply(m.Reply, m.Header)) || header.Has(m.Header, header.BatchID) {
		in.sendPubAckError(g, m.Reply, refused)
	} else if len(m.Reply) > 0 && !g.Entry.Config.NoAck {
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
