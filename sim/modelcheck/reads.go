package modelcheck

import (
	"slices"

	"weir/node/replica"
)

// request is a client's read.
type request struct {
	// mustSee is the highest index that any server had applied when the read began.
	mustSee uint32
	// confirmation is that of the server that has forwarded the read, or zero.
	confirmation replica.Confirmation
}

// forward starts a read, and sends it to both other servers, because a server's idea of the leader need not come from its replica.
func (s *server) forward(mustSee uint32) {
	confirmation, ok := s.replica.Confirm()
	if !ok {
		return // without a confirmation, this would be a Read at the receiver
	}
	for to := uint64(1); to <= servers; to++ {
		if to != s.id {
			s.sent = append(s.sent, packet{from: s.id, to: to, request: &request{mustSee: mustSee, confirmation: confirmation}})
		}
	}
}

// read starts a read at this server's replica, and checks its answer.
func (s *server) read(r request) {
	s.reads = append(s.reads, r.mustSee)
	s.replica.ReadConfirmed(r.confirmation, replica.Scope{}, func(ok bool) {
		at := slices.Index(s.reads, r.mustSee)
		s.reads = slices.Delete(s.reads, at, at+1)
		if ok && s.machine.Applied() < uint64(r.mustSee) {
			s.fail("answers a read at entry %d, though entry %d was applied before the read began", s.machine.Applied(), r.mustSee)
		}
	})
}
