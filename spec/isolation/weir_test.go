package isolation

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"weir/node/auth"
	"weir/node/broker"
	"weir/node/broker/brokertest"
	"weir/node/broker/exports"
	"weir/node/broker/session"
	"weir/node/event"
	"weir/spec/ident"
	"weir/transport/peerwire"
	"weir/transport/wire"
)

var limits = wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20}

// cluster is the brokers of some Weir servers, connected without delay. Server and connection ids are indexes plus one.
type cluster struct {
	t        *testing.T
	scenario *scenario
	members  []*member
	parser   *wire.Parser
	received []string // by client
}

// member is one server, and the broker.World of its broker.
type member struct {
	broker.Monitor // nil: these scenarios call only the methods below
	broker         *broker.Broker
	peers          *brokertest.Peers
}

func (*member) Now() event.Time            { return event.Time{Mono: 1, Wall: 1e18} }
func (*member) Log(event.Level, string)    {}
func (*member) Serve(*broker.Account)      {}
func (*member) Admit(string)               {}
func (*member) Opened()                    {}
func (*member) Connected(*session.Session) {}

func (m *member) receive(p *brokertest.Peer, f *peerwire.Frame) error {
	switch f.Kind {
	case peerwire.Interest:
		return m.broker.Learn(p, f)
	case peerwire.Msg:
		m.broker.Deliver(p, f)
	}
	return nil
}

// startWeir starts the servers of a scenario with the given accounts, and opens the connections of its clients.
func startWeir(t *testing.T, s *scenario, accounts []exports.Account, random *rand.Rand) *cluster {
	c := &cluster{t: t, scenario: s, parser: wire.NewParser(limits), received: make([]string, len(s.clients))}
	config := broker.Config{Connections: len(s.clients), Random: random, Shared: accounts, Sessions: session.Config{
		Info: wire.Info{Headers: true}, Auth: users(t, s), Limits: limits, PendingBytesMax: 64 << 20,
		AuthTimeoutNanos: 2e9, PingIntervalNanos: 120e9, PingOutstandingMax: 2,
	}}
	if s.servers > 1 {
		config.Sessions.Info.Cluster = "cluster"
	}
	for range s.servers {
		m := &member{}
		m.peers = brokertest.NewPeers(brokertest.PeersConfig{Log: m.Log, Buffer: func() []byte { return nil }, Take: m.receive})
		m.broker = broker.New(broker.World{Step: m, Scheduler: m, Monitor: m}, m.peers, config)
		for _, name := range names {
			m.broker.Add(name, false)
		}
		m.broker.Open()
		for other := range s.servers {
			if id := ident.Server(other + 1); other != len(c.members) {
				m.broker.PeerUp(m.peers.Begin(id, &peerwire.Hello{ID: id}, 1))
			}
		}
		c.members = append(c.members, m)
	}
	for i, client := range s.clients {
		c.members[client.server].broker.Step(&event.Input{Kind: event.Opened, Conn: ident.Conn(i + 1)})
	}
	return c
}

func users(t *testing.T, s *scenario) *auth.Authenticator {
	var config auth.Config
	for i, c := range s.clients {
		user := auth.User{Name: "u" + strconv.Itoa(i), Password: "p", Account: c.account}
		if c.restricted() {
			var err error
			user.Permissions, err = auth.NewPermissions(auth.PermissionsConfig{Publish: c.publish, Subscribe: c.subscribe})
			must(t, err)
		}
		config.Users = append(config.Users, user)
	}
	authenticator, err := auth.New(config)
	must(t, err)
	return authenticator
}

func (c *cluster) reload(accounts []exports.Account) {
	for _, m := range c.members {
		m.broker.Reshare(accounts)
	}
	c.flush()
}

func (c *cluster) send(client int, text string) {
	ops, _, err := c.parser.Feed([]byte(text), nil)
	must(c.t, err)
	c.members[c.scenario.clients[client].server].broker.Step(&event.Input{Kind: event.Ops, Conn: ident.Conn(client + 1), Ops: ops})
	c.flush()
}

// flush moves frames between the servers until none is left.
func (c *cluster) flush() {
	for moved := true; moved; {
		moved = false
		for from, m := range c.members {
			var out event.Outputs
			m.peers.Flush(&out)
			m.broker.Finish(&out)
			for _, o := range out.Conns {
				c.received[o.Conn-1] += string(o.Bytes)
			}
			for _, o := range out.Peers {
				to := c.members[o.To-1].peers
				to.Receive(to.Get(ident.Server(from+1)), o.Frames, 1)
				moved = true
			}
		}
	}
}

func (c *cluster) read(client int) (text string) {
	text, c.received[client] = c.received[client], ""
	return text
}
