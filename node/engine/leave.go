package engine

import "weir/node/event"

// Left reports whether a stopping server has transferred its leaderships and answered all requests.
func (e *Engine) Left(now event.Time) bool {
	return e.groups.LeadershipsTransferred() && e.jetstream.Quiet(now.Mono) && e.Answered()
}

// Answered reports whether no caller is waiting for a command or a read.
func (e *Engine) Answered() bool { return !e.broker.Busy() && !e.mqtt.Busy() && e.groups.Drained() }

// shutdown ends waiting pull requests and starts the final checkpoints.
func (e *Engine) shutdown() {
	e.collector.AnnounceEnd("SHUTDOWN")
	e.jetstream.Shutdown()
	e.mqtt.Shutdown()
	e.groups.Shutdown()
}

// Obsolete reports whether the server has started on a data directory that its cluster has removed and needs no more. The owner may then
// shut it down, call storage.SetAside, and start it again as a new server.
func (e *Engine) Obsolete() bool { return e.groups.Obsolete() }
