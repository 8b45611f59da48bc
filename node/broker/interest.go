package broker

import (
	"fmt"
	"math"

	"weir/model/subject"
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/limits"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

const (
	// InterestMax bounds the different interests of one other server, over all accounts.
	InterestMax = 1 << 20
	// InterestReserve is how many of them each account may have even if others have exhausted InterestMax.
	InterestReserve = InterestMax / 8
)

// exchange propagates the interest of all accounts between the servers of a cluster, and forwards messages accordingly.
//
// A message is sent once to each interested server. An interest change is sent before any message published after it, and the interest
// stored per server is bounded.
type exchange struct {
	// delivery is scratch space for the encoding of a subs.Delivery.
	delivery []byte

	step     *step.Context
	clients  clients
	peers    *peers.Table
	self     ident.Server
	servers  int            // the most that have been connected at once, this one included
	accounts []*meshAccount // in the order in which they joined
	named    map[string]*meshAccount
	early    early
	homes    homes
	// connections holds the connection counts that other servers have announced.
	connections map[ident.Server]map[connectionKey]int
	routing     subs.Outgoing // the remote message being delivered
	routed      subs.Message  // of routing
}

// meshAccount connects the subscriptions of one account with those of other servers.
type meshAccount struct {
	exchange *exchange
	name     []byte
	routes   *subs.Table
	traffic  session.Traffic
	// connections holds the local counts that were announced last.
	connections [len(connectionPatterns)]int
}

var _ subs.Mesh = (*meshAccount)(nil)

// newExchange returns an exchange without accounts.
func newExchange(ctx *step.Context, table *peers.Table, publishers clients) *exchange {
	return &exchange{
		step: ctx, clients: publishers, peers: table, named: map[string]*meshAccount{}, early: early{},
		connections: map[ident.Server]map[connectionKey]int{}, homes: homes{names: map[ident.Group]string{}},
	}
}

// join makes an account part of the cluster, before it has subscriptions.
func (x *exchange) join(name string, routes *subs.Table) {
	a := &meshAccount{exchange: x, name: []byte(name), routes: routes}
	x.accounts = append(x.accounts, a)
	x.named[name] = a
	routes.Join(a)
	routes.Cluster.Self, routes.Cluster.RouteKeepsUp = x.self, x.peers.KeepsUp
	routes.Cluster.RouteSilent = x.peers.Silent
	routes.Leafs.SetMinority(x.inMinority())
	x.adopt(a)
}

// Announce implements subs.Mesh. It goes out at once, so that it precedes every message that another server may answer.
func (a *meshAccount) Announce(i *subs.Interest) {
	for _, p := range a.exchange.peers.All() {
		a.announce(p.ID, i)
	}
}

func (a *meshAccount) announce(to ident.Server, i *subs.Interest) {
	frames := a.exchange.peers.Frames(to)
	*frames = peerwire.Append(*frames, &peerwire.Frame{
		Kind: peerwire.Interest, Account: a.name, Subject: []byte(i.Pattern), Queue: []byte(i.Queue), Group: i.Stream,
		Interest: peerwire.InterestState{Count: i.Count, Behind: i.Behind, Marks: marks(i)}, Origin: []byte(i.Origin), Topic: []byte(i.StreamName),
	})
}

// The flag bits of an Interest frame. They need no version, because a server ignores those that it does not know.
const (
	slowInterest     = 1
	firstInterest    = 2
	isolatedInterest = 4
)

func marks(i *subs.Interest) (bits uint64) {
	if i.Slow {
		bits |= slowInterest
	}
	if i.First {
		bits |= firstInterest
	}
	if i.Isolated {
		bits |= isolatedInterest
	}
	return bits
}

// initialInterestBytesMax is the batch size of the initial interest transfer, which bounds the output queued for a new session.
const initialInterestBytesMax = 8 << 20

// interestFrameBytes estimates the per-interest overhead in a frame.
const interestFrameBytes = 32

// announceAll sends the local interest to a newly connected server, one acknowledged batch at a time. Changes are sent as they happen.
func (x *exchange) announceAll(p *peers.Peer, cluster Cluster) {
	bytes, progress := 0, &p.Interest
	for ; progress.AnnouncedAccounts < len(x.accounts); progress.AnnouncedAccounts++ {
		a := x.accounts[progress.AnnouncedAccounts]
		progress.Unannounced = a.routes.Cluster.Announced(progress.Unannounced, func(i *subs.Interest) bool {
			a.announce(p.ID, i)
			bytes += interestFrameBytes + len(a.name) + len(i.Pattern) + len(i.Queue) + len(i.Origin)
			return bytes < initialInterestBytesMax
		})
		if progress.Unannounced > 0 {
			cluster.FlushPeer(p.ID, func() {
				if x.peers.Get(p.ID) == p {
					x.announceAll(p, cluster)
				}
			})
			return
		}
		progress.Unannounced = math.MaxInt
	}
}

// forget forgets the interest of a server whose session has ended. It returns the accounts whose tables have to be swept.
func (x *exchange) forget(p *peers.Peer) (unswept []string) {
	x.leave(p.ID)
	delete(x.connections, p.ID)
	count := p.Interest.Count - x.early.forget(p.ID)
	for _, a := range x.accounts {
		dropped, more := a.routes.DropPeer(p.ID)
		count -= dropped
		if more {
			unswept = append(unswept, string(a.name))
		}
	}
	assert.True(count == 0, "interests of a server are those of all accounts", uint64(p.ID))
	return unswept
}

// learn records another server's interest. Interest beyond InterestMax and InterestReserve is ignored: closing the session would not reduce it, and
// streams depend on the session.
func (x *exchange) learn(p *peers.Peer, f *peerwire.Frame) (changed bool, err error) {
	if !subject.Valid(f.Subject) {
		return false, fmt.Errorf("%w: interest in an invalid subject of %d bytes", peerwire.ErrMalformed, len(f.Subject))
	}
	if string(f.Queue) == connectionsGroup {
		x.learnConnections(p.ID, connectionKey{string(f.Account), string(f.Subject)}, f.Interest.Count)
		return false, nil
	}
	a := x.named[string(f.Account)]
	if subject.TokenCount(f.Subject) > subject.TokensMax {
		return false, nil // servers before the bound on tokens may announce more
	}
	interest := subs.Interest{
		Pattern: string(f.Subject), Queue: string(f.Queue), Count: f.Interest.Count, Behind: f.Interest.Behind, Slow: f.Interest.Marks&slowInterest != 0,
		First: f.Interest.Marks&firstInterest != 0, Isolated: f.Interest.Marks&isolatedInterest != 0, Origin: string(f.Origin), Stream: f.Group,
		StreamName: string(f.Topic),
	}
	known := &p.Interest
	if f.Interest.Count > 0 && known.Count >= InterestMax && (a == nil || !a.routes.Cluster.Fits(p.ID, &interest, InterestReserve)) {
		x.step.Limits.Note(limits.PeerInterest, x.step.Mono)
		if !known.Overflowed {
			known.Overflowed = true
			x.step.Log(event.Error, fmt.Sprintf("Server %s has more than %d different subscriptions, some of account %q get no messages from here",
				p.ID.Short(), known.Count, f.Account))
		}
		return false, nil
	}
	if a == nil {
		known.Count += x.early.set(p.ID, string(f.Account), &interest)
		return false, nil
	}
	known.Count += a.routes.SetInterest(p.ID, &interest)
	return true, nil
}
