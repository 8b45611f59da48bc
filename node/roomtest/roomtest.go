// Package roomtest is the fixture for testing the rooms above package groups. It runs the real groups of a standalone server with one
// stream, a disk that completes appends on demand, and fake clients.
package roomtest

import (
	"errors"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/groups"
	"weir/node/peers"
	"weir/node/replica"
	"weir/node/seam"
	"weir/node/step"
	"weir/node/tenants"
	"weir/spec/assert"
	"weir/spec/ident"
)

// Server is a server without the rooms under test. It has the account "A".
type Server struct {
	Step      *step.Context
	Tenants   *tenants.Table
	Peers     *peers.Table
	Groups    *groups.Groups
	Clients   *Clients
	Callbacks *seam.Callbacks
	// Stream is the stream "S", which captures the subject "s".
	Stream *groups.Group
	// OnEffect, if set, receives the effects of applied entries. By default, only the callbacks of commands are run.
	OnEffect func(g *groups.Group, batch *replica.Batch, f *effect.Effect)
}

// ID is the identity of the server.
const ID ident.Server = 1

// New starts a server whose stream has the given configuration, apart from its name and subjects.
func New(config jsapi.StreamConfig) *Server {
	s := &Server{Step: &step.Context{}, Clients: &Clients{}}
	now := event.Time{Mono: 1, Wall: 1e18}
	s.Step.Begin(now, now.Wall)
	s.Tenants, s.Callbacks = tenants.New(s.Step, nil), seam.NewCallbacks(s.Clients)
	s.Peers = peers.New(peers.Config{Log: s.Step.Log, Buffer: func() []byte { return nil }})
	account := &groups.Account{Account: s.Clients}
	account.SetLimits(&jsapi.Limits{Account: jsapi.Unlimited()})
	s.Tenants.Add(account)
	s.Groups = groups.New(groups.World{Server: world{server: s}, Accounts: s.Tenants, Observer: world{server: s}},
		groups.Config{Enabled: true, Server: ID, Boot: 1, CacheBytes: 1 << 20, CheckpointBytes: 1 << 20, ReadsMax: 16},
		groups.Parts{Peers: s.Peers, Random: &s.Step.Random, Timers: &s.Step.Timers, Turns: &s.Tenants.Turns}, now)
	assert.True(s.Groups.Open(nil) == nil, "an empty server starts")
	s.Sync()

	config.Name, config.Subjects = "S", []string{"s"}
	assert.True(config.Normalize(account.Limits(), false) == nil, "the stream configuration is valid")
	s.Apply(s.Groups.CatalogGroup(), meta.Create("A", &config, account.Limits()))
	s.Stream = s.Groups.Named("A", "S")
	return s
}

// Sync proposes the pending commands and completes their appends until there are none. It returns all other disk operations.
func (s *Server) Sync() (others []event.Op) {
	for {
		var out event.Outputs
		s.Groups.Resume()
		proposed := s.Groups.ProposeAll()
		s.Groups.Flush(&out)
		if !proposed && len(out.Storage) == 0 {
			return others
		}
		for _, op := range out.Storage {
			if op.Kind == event.Persist {
				s.Groups.Journal().Persisted(&event.Completion{Kind: op.Kind, Ticket: op.Ticket})
			} else {
				others = append(others, op)
			}
		}
	}
}

// Apply commits a command, which must succeed.
func (s *Server) Apply(g *groups.Group, c command.Command) {
	s.Groups.Propose(g, &c, func(result *effect.Effect) { assert.True(result != nil && result.Err == nil, "the command succeeds") })
	s.Sync()
}

// Store stores a message in the stream.
func (s *Server) Store(payload string) {
	s.Apply(s.Stream, command.Command{Kind: command.Publish, Subject: []byte("s"), Payload: []byte(payload)})
}

// AddConsumer creates the pull consumer "C" with explicit acks.
func (s *Server) AddConsumer() *consumer.State {
	config := jsapi.ConsumerConfig{Name: "C", Durable: "C", AckPolicy: jsapi.AckExplicit}
	assert.True(config.Normalize(s.Stream.Entry.Config, s.Stream.Account.Limits(), false) == nil, "the consumer configuration is valid")
	s.Apply(s.Stream, command.PutConsumerArgs{Name: "C", Config: config.AppendJSON(nil)}.Command())
	return s.Stream.Stream.ConsumerByName("C")
}

// FailLog proposes the pending commands and fails their append, and with it the log.
func (s *Server) FailLog() {
	var out event.Outputs
	s.Groups.Propose(s.Stream, &command.Command{Kind: command.Tick}, nil)
	s.Groups.ProposeAll()
	s.Groups.Flush(&out)
	s.Groups.Journal().Persisted(&event.Completion{Kind: event.Persist, Ticket: out.Storage[0].Ticket, Err: errors.New("I/O error")})
}

// LimitStorage sets the account's limit on file storage, in bytes.
func (s *Server) LimitStorage(bytes int64) {
	limits := *s.Stream.Account.Limits()
	limits.Account.MaxStore = bytes
	s.Stream.Account.SetLimits(&limits)
}

// Advance moves the clocks forward. It fires no timers.
func (s *Server) Advance(nanos int64) {
	now := event.Time{Mono: s.Step.Mono + nanos, Wall: s.Step.Wall + nanos}
	s.Step.Begin(now, s.Groups.Begin(now))
}

// world is the world of the groups. The embedded interfaces are nil: their other methods concern clusters, schedules and deletions.
type world struct {
	groups.Server
	groups.Observer
	server *Server
}

// Effect implements groups.Observer.
func (w world) Effect(g *groups.Group, batch *replica.Batch, f *effect.Effect) {
	switch {
	case w.server.OnEffect != nil:
		w.server.OnEffect(g, batch, f)
	case f.Kind == effect.Result && batch != nil && batch.Origin(f.Cmd).Done != nil:
		batch.Origin(f.Cmd).Done(f)
	}
}

// Log implements groups.Server.
func (w world) Log(level event.Level, text string) { w.server.Step.Log(level, text) }

// Committed implements groups.Observer.
func (world) Committed(int64) {}

// Applied implements groups.Observer.
func (world) Applied(*groups.Group, bool, bool) {}

// Elected implements groups.Observer.
func (world) Elected(*groups.Group) {}

// Serves implements groups.Observer.
func (world) Serves(*groups.Group) {}

// Appeared implements groups.Observer.
func (world) Appeared(*meta.Stream) {}

// Release implements groups.Observer.
func (world) Release(*groups.Group) {}

// Schedule implements groups.Observer.
func (world) Schedule(*groups.Group) int64 { return 0 }
