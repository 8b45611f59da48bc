package placement

import "testing"

func TestStandaloneServerAwaitsNoOtherServer(t *testing.T) {
	s := newWorld([]string{"a"}).named("a")
	if s.controller.Bootstrap.Awaited() == "" {
		t.Error("the first server of a cluster awaits nothing")
	}

	s.controller = New(s.step, s, Config{Server: s.id, Name: s.name, JetStream: true}, s.peers)
	if awaited := s.controller.Bootstrap.Awaited(); awaited != "" {
		t.Errorf("a standalone server awaits %s", awaited)
	}
}

// The state of a replica that was given up stays in memory, and still says that the catalog has formed.
func TestBootstrapIsIncompleteWithoutAReplicaOfTheCatalog(t *testing.T) {
	w := formedWorld(t)
	b := w.named("b").controller.Bootstrap
	if b.Await(12, true); b.Complete() {
		t.Error("the bootstrap is complete although the replica was given up")
	}

	if b.Begin(&InitialState{Founder: 1, Replica: 12}); !b.Complete() {
		t.Error("the bootstrap is incomplete although a new replica runs")
	}
}
