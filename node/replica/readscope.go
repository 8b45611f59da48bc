package replica

import (
	"math"
	"slices"

	"weir/model/command"
	"weir/model/effect"
)

// A linearizable read need not wait for any write that is not acknowledged yet. Clients expect more, though: to see what they have sent
// themselves, and what anyone has sent without asking for an answer. So a batch notes whose reads have to wait for it.

// Scope says which unapplied commands a read has to see.
type Scope struct {
	// Client identifies the connection that asks, as Published.Client does. With 0 the read waits for all commands.
	Client uint64
	// Consumer is the consumer whose deliveries and acks show in the answer: its ID, 0 for none, or AllConsumers.
	Consumer uint64
}

// AllConsumers is the Scope.Consumer of a read that depends on every consumer.
const AllConsumers = math.MaxUint64

const (
	// audienceIDs is the number of clients, or of consumers, at which a batch counts as concerning all of them.
	audienceIDs = 128
	// scopeBatches is the number of batches that a read looks through. It waits for all older ones.
	scopeBatches = 64
)

// audience describes the reads that wait for a batch.
type audience struct {
	everyone           bool
	clients, consumers idSet
}

// idSet is a set that holds everything once it has audienceIDs members.
type idSet []uint64

func (s idSet) has(id uint64) bool {
	n := len(s)
	return n > 0 && (n == audienceIDs || s[n-1] == id || slices.Contains(s, id))
}

func (s *idSet) add(id uint64) {
	if !s.has(id) {
		*s = append(*s, id)
	}
}

// addMessage notes a message of a client, which may be 0, whose PubAck goes to reply.
func (a *audience) addMessage(client uint64, reply []byte) {
	if client == 0 || len(reply) == 0 {
		a.everyone = true
		return
	}
	a.clients.add(client)
}

// addCommand notes any other command.
func (a *audience) addCommand(c *command.Command) {
	switch c.Kind {
	case command.Tick, command.TickToFailure:
	case command.Deliver, command.Sent, command.Release, command.Expedite, command.SetOutlets, command.Ack, command.Nak, command.Progress,
		command.Term:
		a.consumers.add(c.Consumer)
	default:
		a.everyone = true
	}
}

func (a *audience) includes(s Scope) bool {
	switch {
	case a.everyone || s.Client == 0 || a.clients.has(s.Client):
		return true
	case s.Consumer == AllConsumers:
		return len(a.consumers) > 0
	}
	return s.Consumer != 0 && a.consumers.has(s.Consumer)
}

// ProposeAheadOfReads is like Propose, but all later reads wait for the command, whatever its kind.
func (p *Proposals) ProposeAheadOfReads(c *command.Command) {
	p.Propose(c, nil)
	p.open.audience.everyone = true
}

// ProposeInBackground is like Propose for a command that changes nothing that clients see, so that their reads do not wait for it.
func (p *Proposals) ProposeInBackground(c *command.Command, done func(result *effect.Effect)) {
	p.add(c, nil, done)
}

// lastIn returns the token of the newest batch that a read has to wait for, or 0.
func (p *Proposals) lastIn(s Scope) uint64 {
	if p.open != nil && p.open.audience.includes(s) {
		return p.open.token
	}
	for i, b := range slices.Backward(p.closed) {
		if b.audience.includes(s) || len(p.closed)-i > scopeBatches {
			return b.token
		}
	}
	return 0
}
