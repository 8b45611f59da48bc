package jetstream

import (
	"testing"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/node/multiraft/multirafttest"
	"weir/transport/peerwire"
)

func startCopies(s *multirafttest.Server, boot uint64) *copies {
	return serve(s, Config{Boot: boot}).copies
}

func TestOnlyAMemoryStreamIsNewAfterARestart(t *testing.T) {
	for _, config := range []jsapi.StreamConfig{{Storage: jsapi.FileStorage}, {Storage: jsapi.MemoryStorage}} {
		s := multirafttest.New(config)
		before, after := startCopies(s, 1).Incarnation(s.Stream.ID), startCopies(s, 2).Incarnation(s.Stream.ID)
		if (before != after) != (config.Storage == jsapi.MemoryStorage) {
			t.Errorf("%v: incarnations %d and %d", config.Storage, before, after)
		}
	}
}

func TestCopiesInFlightCountAgainstTheStorageLimit(t *testing.T) {
	s := multirafttest.New(jsapi.StreamConfig{})
	s.LimitStorage(100)
	w, id := startCopies(s, 1), s.Stream.ID
	if !w.CanStore(id) {
		t.Fatal("an empty stream refuses messages")
	}
	w.Propose(id, &command.Command{Kind: command.Copy, Origin: command.Origin{Seq: 1}, Subject: []byte("s"), Payload: make([]byte, 100)}, nil)
	if w.CanStore(id) || !w.CanPropose(id) {
		t.Errorf("accepts messages: %v, other commands: %v", w.CanStore(id), w.CanPropose(id))
	}
}

func TestFullWindowHoldsBackCopiesButNotRequests(t *testing.T) {
	s := multirafttest.New(jsapi.StreamConfig{})
	w, peer := startCopies(s, 1), s.Peers.Begin(2, &peerwire.Hello{}, 1)
	copies := &peerwire.Frame{Kind: peerwire.Copies, Payload: make([]byte, 1<<20)}
	for !peer.Blocked() {
		peer.Count(copies)
	}
	if w.Send(peer.ID, copies) {
		t.Error("copies were sent")
	}
	if !w.Send(peer.ID, &peerwire.Frame{Kind: peerwire.Follow}) {
		t.Error("a request was held back")
	}
}
