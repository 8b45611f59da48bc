package failover

import (
	"slices"
	"time"

	"weir/sim/internal/invariant"
	"weir/spec/ident"
)

// How long an election takes is not this scenario's concern, so deadlines count from its end. Two cases excuse a request altogether:
//
//   - The client's own server has not stayed up: it was killed, stopped, paused or cut off, or has had no routes to a majority.
//   - The server has had no leader for almost as long as it holds a request back for one, which is four seconds.
//
// The first case does not excuse the loss of an ack if the server was only paused or cut off, and has a leader again in time.
//
// A server could hold a pull request for as long as that asks to wait, but it does not know how long its other clients wait.

const (
	// answerBound is how long an answer may take once the client's server has a route to a leader.
	answerBound = time.Second
	// minorityTime is how long a server may lack routes to a majority and still count as up. It outlasts most reconnects.
	minorityTime = 700 * time.Millisecond
	// outageTime is how long a server may lack a leader until its clients are excused.
	outageTime = 3400 * time.Millisecond
)

// service follows, for each server, whether a Raft group can serve its clients. It looks at the simulated world, as no client could.
type service struct {
	round *round
	group ident.Group
	// members are the servers that hold a replica.
	members []int
	// leader is the server that led at the last look, or -1.
	leader  int
	servers []access
	// successorLost says that the leader is in a transfer of its leadership, and has lacked a route to the successor during it.
	successorLost bool
	// pausedUntil is the last time at which the leader was paused without losing its leadership, or 0.
	pausedUntil time.Duration
}

// access is what one server has of a service.
type access struct {
	// unservedAt is the last time at which the server had no route to a leader, or the leader changed. outageBegan is the first such time
	// since the service was last steady.
	unservedAt, outageBegan time.Duration
	// majorityAt is the last time at which it had routes to a majority.
	majorityAt time.Duration
	// excusedUntil is the time up to which the requests of its clients may fail.
	excusedUntil time.Duration
	// acksExcusedUntil is the time up to which their acks may be lost.
	acksExcusedUntil time.Duration
}

func (r *round) watchServices() {
	r.ofStream = r.newService()
	r.ofCatalog = r.newService()
	r.ofCatalog.group = invariant.CatalogGroup

	r.Expect("the replicas of the stream", func() bool {
		r.ofStream.members = nil
		for server := range r.Hub.Machines() {
			if replica := r.Hub.Invariants.Replica(server, r.stream); replica != nil {
				r.ofStream.group = replica.Group()
				r.ofStream.members = append(r.ofStream.members, server)
			}
		}
		return len(r.ofStream.members) == r.replicas
	})
	for server := range r.Hub.Machines() {
		r.ofCatalog.members = append(r.ofCatalog.members, server)
	}
}

func (r *round) newService() *service {
	s := &service{round: r, leader: -1}
	for range r.Hub.Machines() {
		s.servers = append(s.servers, access{majorityAt: r.Now()})
	}
	return s
}

// isUp reports whether a server runs and is not the target of a strike.
func (r *round) isUp(server int) bool {
	return r.Hub.Responds(server) && r.Now() >= r.isolatedUntil[server]
}

// reaches reports whether two servers, which may be the same, are up and have a route.
func (r *round) reaches(from, to int) bool {
	return r.isUp(from) && r.isUp(to) && (from == to || r.Hub.HasRoute(from, to))
}

func (s *service) reachesMajority(server int) bool {
	reached := 0
	for _, member := range s.members {
		if s.round.reaches(server, member) {
			reached++
		}
	}
	return reached > len(s.members)/2
}

// look brings the service up to date.
func (s *service) look() {
	r, now := s.round, s.round.Now()
	leader := r.Hub.Invariants.Leader(s.group)
	leads := leader >= 0 && leader == s.leader && s.reachesMajority(leader) && !s.successorLost
	switch {
	case leader != s.leader:
		s.pausedUntil = 0
	case leader >= 0 && !r.Hub.Responds(leader):
		s.pausedUntil = now
	}
	s.leader = leader

	for server := range s.servers {
		a := &s.servers[server]
		if s.reachesMajority(server) {
			a.majorityAt = now
		}

		served := leads && r.reaches(server, leader)
		if !served {
			if s.steady(server) {
				a.outageBegan = now
			}
			a.unservedAt = now
		}

		stayedUp := r.isUp(server) && now-a.majorityAt < minorityTime
		longOutage := !served && now-a.outageBegan >= outageTime
		// An excuse lasts until the server has found its leader again.
		recovering := !served && now <= a.excusedUntil
		if !stayedUp || longOutage || recovering {
			a.excusedUntil = now + answerBound
		}
		if longOutage || !served && now <= a.acksExcusedUntil {
			a.acksExcusedUntil = now + answerBound
		}
	}
}

// noteLostSuccessor finds a transfer to a replica that the leader cannot reach. The leader takes no messages until it gives the transfer
// up, after an election timeout (Raft thesis, section 3.10), so that time counts as an election.
func (r *round) noteLostSuccessor() {
	s := r.ofStream
	var successor uint64
	if s.leader >= 0 {
		if leader := r.Hub.Invariants.Replica(s.leader, r.stream); leader != nil {
			successor = leader.Successor()
		}
	}

	isReachedSuccessor := func(server int) bool {
		replica := r.Hub.Invariants.Replica(server, r.stream)
		return replica != nil && replica.ID() == successor && r.reaches(s.leader, server)
	}
	s.successorLost = successor != 0 && (s.successorLost || !slices.ContainsFunc(s.members, isReachedSuccessor))
}

// steady reports whether a server has been served by one leader for so long that all earlier requests must have been answered.
func (s *service) steady(server int) bool {
	return s.round.Now()-s.servers[server].unservedAt > answerBound
}

// overdue reports whether a client of a server must have got an answer that could have been sent at a time.
func (s *service) overdue(server int, due time.Duration) bool {
	return s.steady(server) && s.round.Now()-due > answerBound
}

// excuses reports whether a request that a client of a server has sent at a time may fail or stay unanswered.
func (s *service) excuses(server int, sentAt time.Duration) bool {
	return sentAt <= s.servers[server].excusedUntil
}
