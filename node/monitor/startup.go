package monitor

import (
	"slices"
	"time"
)

// StartupGrace is how long after its start a server waits for what comes soon or never: an election among servers that are all there, or the
// JWT of an account.
const StartupGrace = time.Minute

// startupFaults returns the reasons of /healthz?startup=true, from a snapshot with Want.Recovering.
//
// While a startup probe fails, a rollout waits, no client reaches the server, and in the end it is restarted. That suits a replica that is
// catching up, and a disk that has failed. It would lock out the clients that have to purge a full volume, or delete a damaged stream.
func (s *Snapshot) startupFaults(server *Server) []fault {
	j := s.JetStream
	if j == nil {
		return nil
	}
	if disk := s.diskFault(); len(disk) > 0 && !j.DiskFull {
		return disk
	}

	if catalog := s.catalogFault(); len(catalog) > 0 {
		switch kind := catalog[0].kind; {
		case kind == ProblemSplit || kind == ProblemRemoved:
			return nil
		case kind == ProblemNoLeader:
			return catalog
		case !j.DiskFull && kind != ProblemDiskFull && kind != ProblemCheckpointFailed:
			return catalog
		}
	}
	if j.DiskFull {
		return nil // no replica catches up without room
	}

	expectsJWTs := server.Trust != nil && time.Duration(s.NowNanos-server.StartNanos) < StartupGrace
	recovery := slices.DeleteFunc(j.recoveryFaults(), func(f fault) bool { return f.kind == ProblemUnknownAccount && !expectsJWTs })
	return append(recovery, j.replicaFaults()...)
}
