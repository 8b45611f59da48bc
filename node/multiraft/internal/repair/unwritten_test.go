package repair

import (
	"errors"
	"testing"

	"weir/disk/msgstore"
	"weir/disk/wal"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/spec/ident"
)

// singleServer has at most one replica. Any attempt to repair or checkpoint it panics.
type singleServer struct {
	Env
	replica Replica
}

func (s *singleServer) Replica(ident.Group) Replica { return s.replica }
func (s *singleServer) Shared(ident.Group) bool     { return false }

func TestUnwrittenBlockIsNoDamageOfASingleServer(t *testing.T) {
	const group = 16
	unwritten := errors.Join(msgstore.ErrUnwritten, wal.ErrCorrupt)
	server := &singleServer{replica: struct{ Replica }{}}
	r := New(&step.Context{}, server, Config{})
	health := r.Watch(group)
	r.Failed(group, unwritten)

	server.replica = nil // the stream is deleted during a scrub
	r.scrub.of = group
	r.Scrubbed(&event.Completion{Err: unwritten})
	if health.State() != Healthy {
		t.Errorf("the stream is %v", health.State())
	}
}
