package engine

import "weir/node/event"

// quietNanos is how long a stopping server waits after the last misdirected message, since others may not know the new leaders yet.
const quietNanos = int64(30e6)

// Left reports whether a stopping server has transferred its leaderships and answered all requests.
func (e *Engine) Left(now event.Time) bool {
	return e.groups.Left() && now.Mono-e.returnedAt >= quietNanos && e.Answered()
}

// Answered reports whether no caller is waiting for a command or a read.
func (e *Engine) Answered() bool { return !e.broker.Busy() && e.groups.Answered() }

// shutdown ends waiting pull requests and starts the final checkpoints.
func (e *Engine) shutdown() {
	e.view.TellEnd("SHUTDOWN")
	if e.desk != nil {
		e.desk.Shutdown(e.now.Mono)
	}
	e.groups.Shutdown()
}
