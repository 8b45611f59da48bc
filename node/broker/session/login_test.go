package session

import (
	"testing"

	"weir/node/auth"
	"weir/transport/wire"
)

func TestConnectionLimitHoldsWithoutConnect(t *testing.T) {
	b, config := newBroker(), testConfig()
	limits := &auth.Limits{Connections: 1, PayloadBytes: -1, Subscriptions: -1}
	var err error
	if config.Auth, err = auth.New(auth.Config{NoAuthUser: "u", Users: []auth.User{{Name: "u", Account: "A", Limits: limits}}}); err != nil {
		t.Fatal(err)
	}
	first := b.open(1, config)
	b.send(first, []byte("SUB a 1\r\n"))
	second := b.open(2, config)
	b.send(first, []byte("PING\r\n"))
	b.send(second, []byte("SUB a 1\r\n"))
	if first.closed || second.reason != wire.MaxAccountConnectionsExceeded || b.Table("A").Len() != 1 {
		t.Errorf("closed for %q and %q, with %d subscriptions left", first.reason, second.reason, b.Table("A").Len())
	}
}

// TestAuthResultsFitConnectsInABacklog authenticates two CONNECTs before either is handled. One that does not fit would be decided again, inside
// the engine.
func TestAuthResultsFitConnectsInABacklog(t *testing.T) {
	b, config := newBroker(), testConfig()
	s := b.open(1, config).session
	backlog := [][]byte{[]byte(`{"name":"n"}`), []byte(`{"user":"admin","pass":"guess"}`)}
	var results []*auth.AuthResult
	for _, args := range backlog {
		result := s.Login().Consider(args)
		result.Decide()
		results = append(results, result)
	}
	for i, args := range backlog {
		s.Login().SetAuthResult(results[i])
		s.Handle(&wire.Op{Kind: wire.KindConnect, Args: args})
		if proof := s.Login().proof(); !results[i].By(config.Auth, s.Connect(), &proof) {
			t.Errorf("the result of %s was of no use", args)
		}
	}
}
