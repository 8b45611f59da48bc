package broker

import (
	"fmt"
	"math"

	"weir/model/subject"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// This file propagates subscription interest between the servers of a cluster and forwards messages accordingly.
//
// A message is sent once to each interested server. An interest change is sent before any message published after it, and the interest
// stored per server is bounded. Subscriptions live in package subs, sessions in package peers.

const (
	// InterestMax bounds the different interests of one other server, over all accounts.
	InterestMax = 1 << 20
	// InterestReserve is how many of them each account may have even if others have exhausted Max.
	InterestReserve = InterestMax / 8
)

// exchangeEnv is the part of the server that an Exchange uses.
type exchangeEnv interface {
	// Now returns the time of the current step.
	Now() event.Time
	// Stall slows a client down that publishes; 0 is the server itself.
	Stall(publisher ident.Conn)
	// Settled calls done once a server has dealt with everything that was sent to it, or is gone or too slow.
	Settled(server ident.Server, done func())
	// Changed reports that another server's interest has changed.
	Changed()
	// Sweep schedules subs.Table.Sweep for an account until it is done.
	Sweep(account string)
	// NoResponders sends a no-responders status to reply.
	NoResponders(account string, reply []byte)
	// Homes calls add for each of JetStream's local subscriptions.
	Homes(add func(account, pattern string, by Home))
	// Log writes a line for the operator.
	Log(level event.Level, text string)
}

// Exchange shares the interest of all accounts. It is not safe for concurrent use.
type Exchange struct {
	world    exchangeEnv
	peers    *peers.Table
	accounts []*account // in the order in which they joined
	named    map[string]*account
	early    early
	homes    homes
	// connections holds the connection counts that other servers have announced.
	connections map[ident.Server]map[connectionKey]int
	routing     subs.Outgoing // the remote message being delivered
	routed      subs.Message  // of routing
}

// account connects the subscriptions of one account with those of other servers.
type account struct {
	exchange *Exchange
	name     []byte
	routes   *subs.Table
	// connections holds the local counts that were announced last.
	connections [len(connectionPatterns)]int
}

var _ subs.Mesh = (*account)(nil)

// newExchange returns an exchange without accounts.
func newExchange(world exchangeEnv, table *peers.Table) *Exchange {
	return &Exchange{
		world: world, peers: table, named: map[string]*account{}, early: early{},
		connections: map[ident.Server]map[connectionKey]int{},
	}
}

// Join makes an account part of the cluster, before it has subscriptions.
func (x *Exchange) Join(name string, routes *subs.Table) {
	a := &account{exchange: x, name: []byte(name), routes: routes}
	x.accounts = append(x.accounts, a)
	x.named[name] = a
	routes.Join(a)
	x.adopt(a)
}

// Announce implements subs.Mesh. It goes out at once, so that it precedes every message that another server may answer.
func (a *account) Announce(i *subs.Interest) {
	for _, p := range a.exchange.peers.All() {
		a.announce(p.ID, i)
	}
}

func (a *account) announce(to ident.Server, i *subs.Interest) {
	frames := a.exchange.peers.Frames(to)
	*frames = peerwire.Append(*frames, &peerwire.Frame{
		Kind: peerwire.Interest, Account: a.name, Subject: []byte(i.Pattern), Queue: []byte(i.Queue), Group: i.Stream,
		Interest: peerwire.InterestState{Count: i.Count, Behind: i.Behind, Marks: marks(i)}, Origin: []byte(i.Origin),
	})
}

// The flag bits of an Interest frame: slow and first.
const (
	slowInterest  = 1
	firstInterest = 2
)

func marks(i *subs.Interest) (bits uint64) {
	if i.Slow {
		bits |= slowInterest
	}
	if i.First {
		bits |= firstInterest
	}
	return bits
}

// ToldBytesMax is the batch size of the initial interest transfer, which bounds the output queued for a new session.
const ToldBytesMax = 8 << 20

// toldCost estimates the per-interest overhead in a frame.
const toldCost = 32

// Tell sends the local interest to a newly connected server, one acknowledged batch at a time. Changes are sent as they happen.
func (x *Exchange) Tell(p *peers.Peer) {
	bytes, told := 0, &p.Interest
	for ; told.ToldAccounts < len(x.accounts); told.ToldAccounts++ {
		a := x.accounts[told.ToldAccounts]
		told.Untold = a.routes.Announced(told.Untold, func(i *subs.Interest) bool {
			a.announce(p.ID, i)
			bytes += toldCost + len(a.name) + len(i.Pattern) + len(i.Queue) + len(i.Origin)
			return bytes < ToldBytesMax
		})
		if told.Untold > 0 {
			x.world.Settled(p.ID, func() {
				if x.peers.Get(p.ID) == p {
					x.Tell(p)
				}
			})
			return
		}
		told.Untold = math.MaxInt
	}
}

// Forget forgets the interest of a server whose session has ended.
func (x *Exchange) Forget(p *peers.Peer) {
	x.leave(p.ID)
	delete(x.connections, p.ID)
	count := p.Interest.Count - x.early.forget(p.ID)
	for _, a := range x.accounts {
		dropped, more := a.routes.DropPeer(p.ID)
		if count -= dropped; more {
			x.world.Sweep(string(a.name))
		}
	}
	assert.True(count == 0, "interests of a server are those of all accounts", uint64(p.ID))
}

// Learn records another server's interest. Interest beyond Max and Reserve is ignored: closing the session would not reduce it, and
// streams depend on the session.
func (x *Exchange) Learn(p *peers.Peer, f *peerwire.Frame) error {
	if !subject.Valid(f.Subject) {
		return fmt.Errorf("%w: interest in an invalid subject of %d bytes", peerwire.ErrMalformed, len(f.Subject))
	}
	if string(f.Queue) == connectionsGroup {
		x.learnConnections(p.ID, connectionKey{string(f.Account), string(f.Subject)}, f.Interest.Count)
		return nil
	}
	a := x.named[string(f.Account)]
	if subject.TokenCount(f.Subject) > subject.TokensMax {
		return nil // servers before the bound on tokens may announce more
	}
	interest := subs.Interest{
		Pattern: string(f.Subject), Queue: string(f.Queue), Count: f.Interest.Count, Behind: f.Interest.Behind, Slow: f.Interest.Marks&slowInterest != 0,
		First: f.Interest.Marks&firstInterest != 0, Origin: string(f.Origin), Stream: f.Group,
	}
	known := &p.Interest
	if f.Interest.Count > 0 && known.Count >= InterestMax && (a == nil || !a.routes.InterestFits(p.ID, &interest, InterestReserve)) {
		if !known.Overflowed {
			known.Overflowed = true
			x.world.Log(event.Error, fmt.Sprintf("Server %s has more than %d different subscriptions, some of account %q get no messages from here",
				p.ID.Short(), known.Count, f.Account))
		}
		return nil
	}
	if a == nil {
		known.Count += x.early.set(p.ID, string(f.Account), &interest)
		return nil
	}
	known.Count += a.routes.SetInterest(p.ID, &interest)
	x.world.Changed()
	return nil
}
