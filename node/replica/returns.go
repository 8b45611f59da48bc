package replica

import (
	"iter"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/model/command"
	"weir/node/internal/peers"
	"weir/spec/assert"
	"weir/spec/ident"
)

// A leader may accept messages when it has been replaced already. To give them back once they are dropped, a batch refers to its
// commands for as long as it is in doubt: until it is resolved, or a successor has taken over with a complete log.

// Publisher says where a message goes back to if it is dropped. With the zero value it does not.
type Publisher struct {
	// Via is the session on which the message was forwarded, or nil for a client of this server.
	Via *peers.Peer
	// Conn is the client's connection, and Token what its server knows the message by.
	Conn  ident.Conn
	Token uint64
}

// encoded returns the commands of a batch that is in doubt, or else nil.
func (b *Batch) encoded() []byte {
	if b.data != nil {
		return b.data
	}
	return b.entry
}

// Dropped yields the position of each command of a dropped batch, with the command if it is to go back to its Publisher and nil otherwise.
// The command is valid until the next one is yielded.
func (b *Batch) Dropped() iter.Seq2[int32, *command.Command] {
	return func(yield func(int32, *command.Command) bool) {
		var c command.Command
		reader, gone := command.Read(b.encoded())
		for i := range b.origins {
			var back *command.Command
			if gone == nil && reader.Next(&c) && b.origins[i].Publisher.Conn != 0 {
				assert.True(c.Kind == command.Publish, "only a Publish has a publisher", uint64(c.Kind))
				back = &c
			}
			if !yield(int32(i), back) {
				return
			}
		}
	}
}

// InDoubt yields the connection of each message from a session (nil: from this server) that may yet go back, with the token of its batch,
// oldest first.
func (p *Proposals) InDoubt(via *peers.Peer) iter.Seq2[ident.Conn, uint64] {
	return func(yield func(ident.Conn, uint64) bool) {
		for _, b := range slices.Concat(p.late, p.closed, []*Batch{p.open}) {
			if b == nil || b.encoded() == nil {
				continue
			}
			for i := range b.origins {
				if from := &b.origins[i].Publisher; from.Conn != 0 && from.Via == via && !yield(from.Conn, b.token) {
					return
				}
			}
		}
	}
}

// Decided reports whether no batch up to that token is in doubt.
func (p *Proposals) Decided(token uint64) bool {
	inDoubt := func(b *Batch) bool { return b.token <= token && b.entry != nil }
	return p.resolvedToken() >= token && !slices.ContainsFunc(p.late, inDoubt)
}

// noteEntries lets the batches that were proposed last share the data of their entries, which Raft hands out for appending.
func (p *Proposals) noteEntries(entries []*pb.Entry) {
	unmatched := p.proposed
	for _, e := range slices.Backward(entries) {
		if unmatched > 0 && p.closed[unmatched-1].matches(e) {
			unmatched--
			p.closed[unmatched].entry = e.GetData()
		}
	}
}

// handOver ends the doubt about the proposed batches, which the successor has synced. Their publishers then need not wait until this
// replica has applied them, whose disk may be the reason for the transfer.
func (p *Proposals) handOver() {
	for _, b := range p.closed[:p.proposed] {
		b.entry = nil
	}
}
