package engine

import (
	"strings"
	"testing"

	"weir/node/event"
	"weir/transport/peerwire"
)

// start returns a clustered engine without JetStream that has a session with server 2.
func start(t *testing.T) *Engine {
	t.Helper()
	e, err := New(Config{ServerID: "N", ServerName: "n", Server: 1, Cluster: Cluster{Name: "c"}}, nil, now, &event.Outputs{})
	if err != nil {
		t.Fatal(err)
	}
	e.Step(now, &event.Input{Kind: event.PeerUp, Peer: 2, Hello: &peerwire.Hello{ID: 2}}, nil)
	return e
}

var now = event.Time{Mono: 1, Wall: 1e18}

func TestEveryFrameKindIsDispatchedEvenWithoutJetStream(t *testing.T) {
	for kind := peerwire.Raft; kind < peerwire.Piece; kind++ {
		e := start(t)
		err := e.handleFrame(e.peers.Get(2), &peerwire.Frame{Kind: kind, Account: []byte(globalAccount)})
		if err != nil && strings.Contains(err.Error(), "does not belong here") {
			t.Errorf("%v: %v", kind, err)
		}
		e.Finish(now, &event.Outputs{})
	}
}

func TestAddedAccountsHaveOneNumberOnBothSidesOfTheBridge(t *testing.T) {
	e := start(t)
	e.SetAccounts([]Account{{Name: "B"}, {Name: "A"}}, nil)
	for _, a := range e.broker.Accounts() {
		if got := e.accounts.All()[a.Number()].Name(); got != a.Name() {
			t.Errorf("account %d is %s for clients and %s for JetStream", a.Number(), a.Name(), got)
		}
	}
	if !e.Shared() {
		t.Error("two accounts do not take turns")
	}
}

func TestElectionTimeoutsFollowFromTheSeed(t *testing.T) {
	draw := func(c Config) (byTerm [20]int) {
		for term := range byTerm {
			ticks := c.groups().Pin(1, uint64(term), 0)
			if ticks < ElectionTicksDefault || ticks >= 2*ElectionTicksDefault {
				t.Fatalf("term %d waits for %d ticks", term, ticks)
			}
			byTerm[term] = ticks
		}
		return byTerm
	}

	first := draw(Config{Seed: 1, Server: 1})
	if first != draw(Config{Seed: 1, Server: 1}) {
		t.Error("the timeouts do not repeat")
	}
	if first == draw(Config{Seed: 1, Server: 2}) || first == draw(Config{Seed: 2, Server: 1}) {
		t.Error("another server or seed has the same timeouts")
	}
	if served := (Config{SecureRandom: func() uint64 { return 0 }}); served.groups().Pin != nil {
		t.Error("an engine without a seed does not leave its timeouts to Raft")
	}
}
