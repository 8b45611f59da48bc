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
	"weir/transport/wire"
)

var limits = wire.Limits{ControlLineBytes: 4096, PayloadBytes: 1 << 20}

// cluster is the brokers of some Weir servers, connected without delay. Server and connection ids are indexes plus one.
type cluster struct {
	t        *testing.T
	scenario *scenario
	members  []*brokertest.Server
	parser   *wire.Parser
	received []string // by client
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
		m := brokertest.New(config, names)
		for other := range s.servers {
			if id := ident.Server(other + 1); other != len(c.members) {
				m.Connect(id)
			}
		}
		c.members = append(c.members, m)
	}
	for i, client := range s.clients {
		c.members[client.server].Step(&event.Input{Kind: event.Opened, Conn: ident.Conn(i + 1)})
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
		m.Reshare(accounts)
	}
	c.flush()
}

func (c *cluster) send(client int, text string) {
	ops, _, err := c.parser.Feed([]byte(text), nil)
	must(c.t, err)
	c.members[c.scenario.clients[client].server].Step(&event.Input{Kind: event.Ops, Conn: ident.Conn(client + 1), Ops: ops})
	c.flush()
}

// flush moves frames between the servers until none is left.
func (c *cluster) flush() {
	for moved := true; moved; {
		moved = false
		for from, m := range c.members {
			out := m.Flush()
			for _, o := range out.Conns {
				c.received[o.Conn-1] += string(o.Bytes)
			}
			for _, o := range out.Peers {
				c.members[o.To-1].Receive(ident.Server(from+1), o.Frames)
				moved = true
			}
		}
	}
}

func (c *cluster) read(client int) (text string) {
	text, c.received[client] = c.received[client], ""
	return text
}
