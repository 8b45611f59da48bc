package forward

import (
	"errors"
	"slices"
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/multiraft"
	"weir/node/multiraft/multirafttest"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// fixture is a Forwarder with one peer. It records the messages and requests that are executed locally.
type fixture struct {
	*multirafttest.Server
	Handler  // nil: no test here has queries for the API, or requests without a leader
	fw       *Forwarder
	peer     *peers.Peer
	executed []string
}

func start() *fixture {
	s := multirafttest.New(jsapi.StreamConfig{})
	x := &fixture{Server: s, peer: s.Peers.Begin(2, &peerwire.Hello{}, 1)}
	x.fw = New(Config{Server: multirafttest.ID, Clustered: true, JetStream: true}, Deps{
		Step: s.Step, Accounts: s.Tenants, Groups: s.Groups, Peers: s.Peers, Awaits: &step.Awaits{}, Broker: s.Clients, Handler: x,
	})
	return x
}

func (x *fixture) Store(_ *multiraft.Group, m *bridge.Message, _ Source) bool {
	x.executed = append(x.executed, string(m.Payload))
	return true
}

func (x *fixture) Dispatch(_ *multiraft.Account, m *bridge.Message, _ Path) bool {
	return x.Store(nil, m, Source{})
}

func (x *fixture) receive(kind peerwire.Kind, group ident.Group, account, payload string) {
	x.fw.HandleForwarded(x.peer, &peerwire.Frame{Kind: kind, Group: group, Account: []byte(account), Reply: []byte("r"), Payload: []byte(payload)})
}

// sent returns the one frame that was sent since the last call.
func (x *fixture) sent(t *testing.T, kind peerwire.Kind) *peerwire.Frame {
	t.Helper()
	var out event.Outputs
	var f peerwire.Frame
	if x.Peers.Flush(&out); len(out.Peers) != 1 || peerwire.Parse(out.Peers[0].Frames, &f) != nil || f.Kind != kind {
		t.Fatalf("sent %v, want one %v frame", out.Peers, kind)
	}
	return &f
}

func TestReturnedMessageIsNotOvertakenBeforeTheBarrier(t *testing.T) {
	x := start()
	x.receive(peerwire.Publish, x.Stream.ID, "unknown", "returned")
	x.sent(t, peerwire.NotLeader)
	x.receive(peerwire.Publish, x.Stream.ID, "A", "would overtake")
	x.sent(t, peerwire.NotLeader)

	x.fw.SendBarrier(x.peer.ID, x.Stream.ID) // produces the frame that the peer would send
	x.fw.HandleQuery(x.peer.ID, x.sent(t, peerwire.Ask))
	x.sent(t, peerwire.Answer)
	x.receive(peerwire.Publish, x.Stream.ID, "A", "accepted")
	if !slices.Equal(x.executed, []string{"accepted"}) {
		t.Errorf("executed %q", x.executed)
	}
}

func TestPublishOfAnEarlierTermIsReturned(t *testing.T) {
	x := start()
	sentIn := x.Stream.Replica.Term()
	x.Stream.Replica.DropWaiting(x.Groups) // begins a new term
	x.Sync()
	x.Peers.Flush(&event.Outputs{})

	publish := &peerwire.Frame{Kind: peerwire.Publish, Group: x.Stream.ID, Account: []byte("A"), Index: sentIn}
	x.fw.HandleForwarded(x.peer, publish)
	x.sent(t, peerwire.NotLeader)

	x.fw.Relay.HandleBarrier(x.peer.ID, x.Stream.ID)
	publish.Index = x.Groups.NewestTerm(x.Stream.ID)
	x.fw.HandleForwarded(x.peer, publish)
	if len(x.executed) != 1 {
		t.Errorf("executed %q, want only the publish of the present term", x.executed)
	}
}

func TestPeerCannotPublishToTheCatalog(t *testing.T) {
	x := start()
	x.receive(peerwire.Publish, multiraft.CatalogID, "A", "x")
	x.Clients.Expect(t, "r 503")
}

func TestCatalogResponseWaitsUntilTheClientCanReadItsWrite(t *testing.T) {
	x := start()
	x.receive(peerwire.Request, multiraft.CatalogID, "A", "create")
	x.fw.Reply(x.Stream.Account, []byte("r"), nil, []byte("created"))
	reply := x.sent(t, peerwire.Reply)

	reply.Index++ // as seen by a server that is one entry behind
	x.fw.HandleReply(reply)
	x.fw.Awaits.Check(x.Step.Mono)
	x.Clients.Expect(t)
	x.Groups.Propose(x.Groups.CatalogGroup(), &command.Command{Kind: command.Tick}, nil)
	x.Sync()
	x.fw.Awaits.Check(x.Step.Mono)
	x.Clients.Expect(t, "r created")
}

func TestOnlyForwardedFramesCanBeReturned(t *testing.T) {
	x := start()
	x.fw.Pass(x.peer.ID, 99, &Message{Account: "A", Reply: []byte("r")})
	back := x.Clients.Passed[0]
	back.Kind, back.ReturnedKind = peerwire.NotLeader, uint64(back.Kind)
	if err := x.fw.HandleReturned(x.peer, &back); err != nil {
		t.Error(err)
	}
	x.Clients.Expect(t, "r 503") // there is no group 99

	back.ReturnedKind = uint64(peerwire.Raft)
	if err := x.fw.HandleReturned(x.peer, &back); !errors.Is(err, peerwire.ErrMalformed) {
		t.Errorf("got %v for a returned Raft frame", err)
	}
}

func TestMessagesAreKeptOnlyWhileTheLeaderHasASession(t *testing.T) {
	x := start()
	_, during := x.fw.Keeps(x.peer.ID, x.Stream.ID)
	x.Peers.End(x.peer)
	if _, after := x.fw.Keeps(x.peer.ID, x.Stream.ID); !during || after {
		t.Errorf("messages are kept during the session: %t, and after it: %t", during, after)
	}
}

func TestResponseIsPublishedOnlyIfItsClientHasGivenAReplySubject(t *testing.T) {
	x := start()
	for _, reply := range []string{"", "r"} {
		at := address{kind: kindPublish, server: x.fw.Server, boot: x.fw.Boot, group: x.Stream.ID, number: 1, reply: []byte(reply)}
		x.fw.HandleResponse(x.peer.ID, &peerwire.Frame{Account: []byte("A"), Subject: at.append(nil), Payload: []byte("stored")})
	}
	x.Clients.Expect(t, "r stored")
}
