package invariant

// health records since when one incarnation of a server or link has been free of faults.
type health struct {
	// incarnation is 0 while there is a fault.
	incarnation uint64
	at          int64
}

func (s *health) note(incarnation uint64, at int64) {
	if incarnation != s.incarnation {
		s.at = 0
	}
	s.incarnation = incarnation
	s.at = max(s.at, at)
}

// HealthHistory records since when servers, and the links between them, have been free of faults. Times are those of the simulation.
type HealthHistory struct {
	// Now is the time of what is noted next.
	Now int64

	servers []health
	links   []health // by server*servers+server, the lower one first
}

// NewHealthHistory returns an empty history for the given number of servers.
func NewHealthHistory(servers int) HealthHistory {
	return HealthHistory{servers: make([]health, servers), links: make([]health, servers*servers)}
}

// Server notes that a server is well, in the incarnation life; 0 is for one that is not.
func (r *HealthHistory) Server(i int, life uint64) {
	if life != r.servers[i].incarnation {
		r.servers[i].note(life, r.Now)
	}
}

// Link notes that two servers, the lower one first, have had a session without trouble since a time; session 0: they have none.
func (r *HealthHistory) Link(k, i int, session uint64, whole int64) {
	l := &r.links[k*len(r.servers)+i]
	if session != l.incarnation {
		whole = r.Now
	}
	l.note(session, whole)
}

// Well reports whether a server is well.
func (r *HealthHistory) Well(i int) bool { return r.servers[i].incarnation != 0 }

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
			if l.incarnation == 0 {
				return 0, false
			}
			at = max(at, l.at)
		}
	}
	return at, true
}
