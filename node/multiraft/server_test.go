package multiraft

import (
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/broker"
	"weir/node/event"
	"weir/node/internal/fairshare"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

const globalAccount = "$G"

// server runs the groups of a server without clients, and is a stub of the World around them.
type server struct {
	*Groups
	at      int // its place among the servers
	account *Account
	out     event.Outputs
}

// start starts the groups of the server at the given position from the contents of its disk.
func start(t *testing.T, at int, config Config, recovered []event.Group) (*server, error) {
	t.Helper()
	s := &server{at: at}
	config.Enabled, config.Server, config.Name = true, serverID(at), "n"+string(rune('0'+at))
	config.TickNanos, config.ElectionTicks, config.CheckpointBytes, config.ReadsMax = 1e8, 10, 1<<20, 1
	source := step.NewRandom(uint64(at), nil)
	others := peers.New(peers.Config{Log: s.Log, Buffer: func() []byte { return nil }})
	now := event.Time{Mono: 1, Wall: 1_700_000_000_000_000_000}
	s.Groups = New(World{s, s, s}, config, Parts{Peers: others, Random: &source, Timers: &step.Timers{}, Turns: &fairshare.Queue{}}, now)
	s.account = &Account{Account: broker.New(&step.Context{}, others, broker.Config{Random: &source}).Add(globalAccount, true)}
	s.account.SetLimits(&jsapi.Limits{Account: jsapi.Unlimited()})
	return s, s.Open(recovered)
}

// serverID returns the id of the server at a position.
func serverID(at int) ident.Server { return ident.Server(100 + at) }

// hear begins a session with another server.
func (s *server) hear(hello peerwire.Hello) {
	if old := s.peers.Get(hello.ID); old != nil {
		s.peers.End(old)
		s.ServerDown(hello.ID)
	}
	s.peers.Begin(hello.ID, &hello, s.now.Mono)
	s.ServerUp(hello.ID)
}

// flush ends a step.
func (s *server) flush() {
	s.Resume()
	for s.ProposeAll() {
	}
	s.Flush(&s.out)
	s.peers.Flush(&s.out)
}

// carryOut executes the groups' disk operations until none are left, and returns which files they drop.
func (s *server) carryOut() (drops int) {
	for {
		s.flush()
		ops := s.out.Storage
		s.out.Storage = nil
		for i := range ops {
			if ops[i].Kind == event.Drop {
				drops++
			}
			if ops[i].Kind == event.Persist {
				s.journal.Persisted(&event.Completion{Ticket: ops[i].Ticket, Kind: event.Persist})
			} else if ops[i].Kind == event.Drop {
				s.Done(&event.Completion{Ticket: ops[i].Ticket, Kind: ops[i].Kind, Group: ops[i].Group})
			}
		}
		if len(ops) == 0 {
			return drops
		}
	}
}

func (s *server) Log(level event.Level, text string) {
	s.out.Logs = append(s.out.Logs, event.LogLine{Level: level, Text: text})
}

func (s *server) Hello() peerwire.Hello {
	h := peerwire.Hello{ID: s.config.Server, Name: s.config.Name, Cluster: s.config.Cluster, JetStream: true, Expected: s.config.Expected}
	s.Describe(&h)
	return h
}

func (s *server) Account(name string) *Account {
	if name == globalAccount {
		return s.account
	}
	return nil
}

func (s *server) AskMajority(_ *Group, done func(bool)) { done(false) }

func (s *server) Effect(_ *Group, batch *replica.Batch, f *effect.Effect) {
	if f.Kind == effect.Result && batch != nil {
		if done := batch.Origin(f.Cmd).Done; done != nil {
			done(f)
		}
	}
}

func (s *server) Shared() bool                   { return false }
func (s *server) WorkFor(*Account)               {}
func (s *server) Release(*Group)                 {}
func (s *server) Schedule(*Group) int64          { return 0 }
func (s *server) Fire(*Group) command.Kind       { return command.Tick }
func (s *server) Committed(int64)                {}
func (s *server) Applied(*Group, bool, bool)     {}
func (s *server) Undone(*Group, *replica.Batch)  {}
func (s *server) Elected(*Group)                 {}
func (s *server) Serves(*Group)                  {}
func (s *server) Lost(*Group, bool)              {}
func (s *server) Changes(*Group, *meta.Stream)   {}
func (s *server) Appeared(*meta.Stream)          {}
func (s *server) GivenUp(*Group)                 {}
func (s *server) Ending(*Group)                  {}
func (s *server) Ended(*Group, []*replica.Batch) {}
func (s *server) ServerRemoved(*meta.Server)     {}
