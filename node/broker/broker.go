// Package broker implements core NATS. It manages connections and accounts, tracks local and remote subscriptions, and delivers published
// messages. It works without JetStream.
//
// JetStream is on the other side of a seam. Both sides own their state, and what crosses is a closed set of messages: the methods of
// JetStream one way, those of Account the other way (seam.go). Their arguments are valid during the call, and none refers to state of the
// other side, so that the two can be run under locks of their own.
//
// Each subscription receives the messages of one publisher in order, even when a fanout takes several steps. The broker does no I/O; see
// package event.
package broker

import (
	"weir/node/event"
	"weir/node/exports"
	"weir/node/interest"
	"weir/node/mailbox"
	"weir/node/peers"
	"weir/node/route"
	"weir/node/session"
	"weir/spec/assert"
	"weir/spec/ident"
)

// Config is the configuration of a broker.
type Config struct {
	// Sessions configures connections and holds the server's INFO. A reload replaces it.
	Sessions session.Config
	// Connections bounds the connections; 0 refuses all.
	Connections int
	// Host and Port are the listening address, which INFO names unless another one is advertised.
	Host string
	Port int
	// ClientURLs and WebURLs are where clients reach this server, if it is to advertise that.
	ClientURLs, WebURLs []string
	// LeafURLs are the same for leaf nodes.
	LeafURLs []string
	// Linked says that there may be links to leaf nodes or hubs.
	Linked bool
	// Claims is set if the host answers requests about account JWTs.
	Claims bool
	// TakesTurns reports whether work must be charged to accounts. nil means no.
	TakesTurns func() bool
	// Shared holds the validated exports, imports and mappings of the accounts.
	Shared []exports.Account
	// Random chooses members of queue groups, and destinations of mappings.
	Random route.Random
}

// World is the part of the server that a broker uses.
type World interface {
	Monitor
	JetStream
	// Now returns the time of the present step.
	Now() event.Time
	// WorkFor charges the following work to an account; nil for none.
	WorkFor(a *Account)
	// Settled calls done once a server has dealt with everything that was sent to it, or is gone or too slow.
	Settled(server ident.Server, done func())
	// Log writes a line for the operator.
	Log(level event.Level, text string)
}

// Monitor records connections and answers system requests.
type Monitor interface {
	// ServerInfo returns the JSON description of this server that its events carry.
	ServerInfo() []byte
	// Serve subscribes to the system requests of a new account.
	Serve(a *Account)
	// Opened counts a new connection, Connected is told when its CONNECT is accepted.
	Opened()
	Connected(s *session.Session)
	// Closed remembers a connection that has ended, and reports whether the client was too slow.
	Closed(s *session.Session) (slow bool)
}

// Broker serves the clients of one server. It is not safe for concurrent use.
type Broker struct {
	config Config
	world  World
	peers  *peers.Table
	timers timers

	accounts []*Account // by their numbers
	named    map[string]*Account
	renames  bool // an account has mappings
	services *exports.Services

	clients map[ident.Conn]*client
	ready   []*session.Session // those with output of this step, each once
	spare   [][]byte           // buffers for their output, and for that of sessions with other servers
	claims  []event.Claims     // this step's requests for the host
	behind  []ident.Conn       // clients with a backlog, each once, in the order of their turns
	swept   []*Account         // accounts whose tables hold subscriptions that have ended

	together bool            // another server has connected at least once, so INFO lists URLs
	mail     mailbox.Mailbox // of clients that are sent to other servers
	mailAt   int64           // monotonic time at which a client last appeared elsewhere

	intake
}

// New returns a broker without accounts. Call Add for each, then Open.
func New(world World, table *peers.Table, config Config) *Broker {
	b := &Broker{
		config: config, world: world, peers: table, named: map[string]*Account{}, clients: map[ident.Conn]*client{},
	}
	b.intake = newIntake(interest.New((*host)(b), table))
	b.services = exports.NewServices((*host)(b))
	b.tellURLs()
	return b
}

// Sessions returns the connection configuration, which is read-only.
func (b *Broker) Sessions() *session.Config { return &b.config.Sessions }

// Step takes an input that is about clients.
func (b *Broker) Step(in *event.Input) {
	switch in.Kind {
	case event.Opened:
		b.connect(in)
	case event.Greet:
		b.greet(in)
	case event.Secured:
		b.secured(in)
	case event.Ops:
		b.operate(in)
	case event.Refused:
		b.refuse(in)
	case event.Closed:
		b.closed(in)
	case event.Flushed:
		b.flushed(in)
	case event.LameDuck:
		b.lameDuck()
	case event.Part:
		b.part()
	default:
		assert.Unreachable("kind of input about clients", uint64(in.Kind))
	}
}

// Finish emits this step's output for connections and for the host.
func (b *Broker) Finish(out *event.Outputs) {
	b.spare = append(b.spare, out.Spare[:min(len(out.Spare), max(SpareMax-len(b.spare), 0))]...)
	clear(out.Spare)
	out.Spare = out.Spare[:0]
	for i, s := range b.ready {
		out.Conns = append(out.Conns, s.Take())
		b.ready[i] = nil
	}
	b.ready = b.ready[:0]
	out.Claims = append(out.Claims, b.claims...)
	clear(b.claims)
	b.claims = b.claims[:0]
}

// SpareMax bounds the buffers that are kept for output to clients and to other servers.
const SpareMax = 256

// Buffer returns an empty output buffer, possibly nil.
func (b *Broker) Buffer() []byte {
	n := len(b.spare)
	if n == 0 {
		return nil
	}
	buffer := b.spare[n-1]
	b.spare[n-1] = nil
	b.spare = b.spare[:n-1]
	return buffer[:0]
}
