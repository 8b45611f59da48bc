package invariant

// This file remembers since when servers, and the links between them, have been well. It promises that a set of servers is taken for
// well only if nothing was wrong with any of them, nor between two of them, since the time that it names. Times are those of the simulation.

// since is a thing with which nothing has been wrong since a time. Another mark makes it another thing; 0: something is wrong.
type since struct {
	mark uint64
	at   int64
}

func (s *since) note(mark uint64, at int64) {
	if mark != s.mark {
		s.at = 0
	}
	s.mark, s.at = mark, max(s.at, at)
}

// HealthHistory holds the health history of the servers.
type HealthHistory struct {
	// Now is the time of what is noted next.
	Now int64

	servers []since
	links   []since // by server*servers+server, the lower one first
}

// NewHealthHistory returns an empty record for the given number of servers.
func NewHealthHistory(servers int) HealthHistory {
	return HealthHistory{servers: make([]since, servers), links: make([]since, servers*servers)}
}

// Server notes that a server is well, in the incarnation life; 0 is for one that is not.
func (r *HealthHistory) Server(i int, life uint64) {
	if life != r.servers[i].mark {
		r.servers[i].note(life, r.Now)
	}
}

// Link notes that two servers, the lower one first, have had a session without trouble since a time; session 0: they have none.
func (r *HealthHistory) Link(k, i int, session uint64, whole int64) {
	l := &r.links[k*len(r.servers)+i]
	if session != l.mark {
		whole = r.Now
	}
	l.note(session, whole)
}

// Well reports whether a server is well.
func (r *HealthHistory) Well(i int) bool { return r.servers[i].mark != 0 }

// Together returns since when all servers of a set, and all links between them, have been well. Bit i is server i.
func (r *HealthHistory) Together(set uint64) (at int64, well bool) {
	for i := range r.servers {
		if set>>i&1 == 0 {
			continue
		}
		at = max(at, r.servers[i].at)
		for k := range i {
			l := &r.links[k*len(r.servers)+i]
			if set>>k&1 == 0 {
				continue
			}
			if l.mark == 0 {
				return 0, false
			}
			at = max(at, l.at)
		}
	}
	return at, true
}
