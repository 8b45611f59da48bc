package multiraft

import (
	"testing"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/transport/peerwire"
)

// startWithStream returns the server at position 0, which hears those at the given positions, and a stream on the positions 0 to 2.
func startWithStream(t *testing.T, heard ...int) (*server, *Group) {
	t.Helper()
	s, err := start(t, 0, Config{Cluster: "C", Expected: 5}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range heard {
		s.hear(peerwire.Hello{ID: serverID(at), Name: serverID(at).Short(), Cluster: "C", JetStream: true, Expected: 5, Unready: true})
	}

	g := &Group{ID: meta.FirstGroup, Entry: &meta.Stream{}, Account: &Account{Account: named{name: globalAccount}}}
	g.Account.SetLimits(&jsapi.Limits{Account: jsapi.Unlimited()})
	for at := range 3 {
		g.Entry.Replicas = append(g.Entry.Replicas, meta.Replica{Server: serverID(at)})
	}
	s.running = append(s.running, g)
	return s, g
}

func TestASizeIsBroadcastIfAConnectedServerHasNoReplica(t *testing.T) {
	for _, c := range []struct {
		heard []int
		want  bool
	}{
		{heard: []int{1, 2}, want: false},
		{heard: []int{1}, want: false},
		{heard: []int{1, 2, 3}, want: true},
		{heard: []int{1, 3}, want: true},
	} {
		s, g := startWithStream(t, c.heard...)
		s.usage.queueReport(g)
		if g.usage.queued != c.want {
			t.Errorf("with the servers %v, queued is %t", c.heard, g.usage.queued)
		}
	}
}

func TestSizesAreRepeatedForAServerThatHasBecomeReady(t *testing.T) {
	s, g := startWithStream(t, 1, 2, 3)
	p := s.peers.Get(serverID(3))
	for _, ready := range []bool{false, true} {
		hello := *p.Hello
		hello.Version = peerwire.Version
		hello.Unready = !ready
		if err := s.HandleFrame(p, &peerwire.Frame{Kind: peerwire.Join, Payload: jsapi.AppendJSON(nil, &hello)}); err != nil {
			t.Fatal(err)
		}
		if g.usage.queued != ready {
			t.Errorf("ready is %t, and queued %t", ready, g.usage.queued)
		}
	}
}
