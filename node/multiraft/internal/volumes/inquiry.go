package volumes

import (
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/model/command"
	"weir/model/fields"
	"weir/model/stream"
	"weir/node/internal/peers"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// The catalog can replace a replica while its server is away, for example because the server has started once without its volume. That
// replica has heard no leader since, so it cannot tell whether the others have all its entries. Usually they do, and a quarantined copy
// would only take the room that the new replica needs. So the server asks the stream's leader, and deletes the old replica if the leader's
// log has gone on from the replica's last entry.
//
// Nothing less will do. The commit index reaches the disk only with the next write, so an entry beyond it may have been acknowledged. And
// a log that is merely longer may have gone on from an earlier entry, after a rescue or on older volumes.

// inquiryElections is for how many election timeouts a server with a current catalog waits for an answer. It then keeps the replica.
const inquiryElections = 10

// Tip is the end of a replica's log.
type Tip struct {
	Last Entry
	// Created and Epoch are those of the stream.
	Created int64
	Epoch   uint64
}

func (t Tip) append(dst []byte) []byte {
	return binary.AppendUvarint(binary.AppendVarint(t.Last.append(dst), t.Created), t.Epoch)
}

// Tip returns the end of the log of the local replica, which must be that of a stream.
func (g Group) Tip() Tip {
	machine, applied := g.Replica.Machine().(*stream.Machine), g.Replica.Applied()
	last := Entry{Term: applied.Term, Index: applied.Index, Time: machine.LastTime()}
	for _, e := range g.Replica.Unapplied() {
		last.Term, last.Index = e.Term, e.Index
		if batch, err := command.Read(e.Data); pb.EntryType(e.Type) == pb.EntryNormal && err == nil {
			last.Time = max(last.Time, batch.Time())
		}
	}
	return Tip{Last: last, Created: g.created(), Epoch: machine.Epoch().ID}
}

// inquiry is a replica that has been replaced, and whose data waits for the answer of the leader.
type inquiry struct {
	group ident.Group
	tip   Tip
	ticks int // with a current catalog
}

// Inquire finds out whether the leader of a stream has gone on from the tip of a replica that has been replaced. Env.Answered follows,
// unless Forget comes first.
func (k *Keeper) Inquire(group ident.Group, tip Tip) {
	k.inquiries = append(k.inquiries, inquiry{group: group, tip: tip})
}

// Forget ends the inquiry of a group, if it has one.
func (k *Keeper) Forget(group ident.Group) {
	k.inquiries = slices.DeleteFunc(k.inquiries, func(q inquiry) bool { return q.group == group })
}

// tickInquiries repeats the questions, and ends the inquiries that nobody has answered.
func (k *Keeper) tickInquiries() {
	if !k.env.CatalogCurrent() {
		return
	}

	var unanswered []ident.Group
	for i := range k.inquiries {
		q := &k.inquiries[i]
		leader := k.peers.Get(k.env.Leader(q.group))
		due := q.ticks%max(k.config.ElectionTicks/2, 1) == 0
		switch q.ticks++; {
		case q.ticks > inquiryElections*k.config.ElectionTicks:
			unanswered = append(unanswered, q.group)
		case due && leader != nil:
			k.peers.Send(leader.ID, &peerwire.Frame{Kind: peerwire.TipQuestion, Group: q.group, Payload: q.tip.append(nil)})
		}
	}
	for _, group := range unanswered {
		k.Forget(group)
		k.env.Answered(group, false)
	}
}

// ReceiveTip handles a frame of the kind TipQuestion or TipAnswer. The error wraps peerwire.ErrMalformed.
func (k *Keeper) ReceiveTip(p *peers.Peer, f *peerwire.Frame) error {
	r, group := fields.NewReader(f.Payload), f.Group
	tip := Tip{Last: readEntry(&r), Created: r.Varint(), Epoch: r.Uvarint()}
	if r.Failed() {
		return fmt.Errorf("%w: the tip of a log", peerwire.ErrMalformed)
	}

	if f.Kind == peerwire.TipQuestion {
		k.answer(p.ID, group, tip)
		return nil
	}
	asked := func(q inquiry) bool { return q.group == group && q.tip == tip }
	if k.env.CatalogCurrent() && slices.ContainsFunc(k.inquiries, asked) {
		k.Forget(group)
		k.env.Answered(group, f.OK)
	}
	return nil
}

// answer says whether the local replica has gone on from a tip. It stays silent unless a majority confirms it as the leader.
func (k *Keeper) answer(to ident.Server, group ident.Group, tip Tip) {
	k.env.ConfirmLeadership(group, func(confirmed bool) {
		g, known := k.env.Group(group)
		if !confirmed || !known || g.Entry == nil || g.Replica == nil {
			return
		}
		k.peers.Send(to, &peerwire.Frame{Kind: peerwire.TipAnswer, Group: group, OK: g.hasGoneOnFrom(tip), Payload: tip.append(nil)})
	})
}

// hasGoneOnFrom reports whether the local replica of a stream has applied the last entry of a tip, and no rescue has come since.
func (g Group) hasGoneOnFrom(tip Tip) bool {
	// A rescue begins a new epoch only with its first entry, and until it ends, a minority confirms the leader.
	epoch := g.Replica.Machine().(*stream.Machine).Epoch().ID
	sameHistory := tip.Created == g.created() && tip.Epoch == epoch && !g.Replica.Rescue.Active()
	return sameHistory && g.Terms.Contains(tip.Last)
}
