package engine

import (
	"weir/node/event"
	"weir/node/monitor"
)

// Left reports whether a stopping server has transferred its leaderships, and has answered all requests or passed them to their leaders.
// Its clients can then move to other servers.
func (e *Engine) Left(event.Time) bool {
	return e.groups.LeadershipsTransferred() && e.jetstream.Left() && e.holdsNoRequest()
}

// Answered reports whether no caller is waiting for a command or a read, either here or at a leader on another server. With busy clients
// that happens only after they have been disconnected.
func (e *Engine) Answered() bool {
	return e.holdsNoRequest() && !e.jetstream.AwaitsAnswers() && e.jetstream.Left()
}

// holdsNoRequest reports whether this server has no command, read or API request left to execute or to forward.
func (e *Engine) holdsNoRequest() bool {
	return !e.jetstream.Relaying() && !e.jetstream.ServesRequests() && !e.broker.Busy() && !e.mqtt.Busy() && e.groups.Drained()
}

// shutdown ends waiting pull requests and starts the final checkpoints.
func (e *Engine) shutdown() {
	e.collector.AnnounceEnd("SHUTDOWN")
	e.groups.BeginShutdown() // the barriers of jetstream.Shutdown must arrive behind this news
	e.jetstream.Shutdown()
	e.mqtt.Shutdown()
	e.groups.Shutdown()
	e.peers.Drain()
}

// Obsolete reports whether the server has started on a data directory that its cluster has removed and needs no more, or holds no stream
// and has met a cluster with another catalog. The owner may then shut it down, call storage.SetAside, and start it again as a new server.
func (e *Engine) Obsolete() bool { return e.groups.Obsolete() || e.gate.Yields() }

// Unused reports whether a server that is Ready, and has met no other yet, has only the empty catalog of a start without a cluster. An
// owner that treats it as Obsolete at once spares its clients a restart.
func (e *Engine) Unused() bool { return e.groups.Unused() }

// Refusal says why the server sends its clients to the others, or returns "".
func (e *Engine) Refusal() (reason string, kind monitor.ProblemKind) {
	if e.gate.Split() != "" {
		return e.gate.Refusal(), monitor.ProblemSplit
	}
	return e.gate.Refusal(), monitor.ProblemRemoved
}

// KnowsOtherServers reports whether the local copy of the catalog names a server besides this one.
func (e *Engine) KnowsOtherServers() bool { return e.groups.KnowsOtherServers() }
