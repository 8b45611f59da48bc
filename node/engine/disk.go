package engine

import "weir/node/event"

// watchDisk starts timing the storage operations that a step has emitted.
func (e *Engine) watchDisk(ops []event.Op) {
	for i := range ops {
		if ops[i].Kind.Completes() {
			e.groups.DiskBegan(ops[i].Queue())
		}
	}
}

// DiskCallBegan reports a disk call that will yield no completion, such as a background sync, so that the engine notices if it hangs.
// A step must follow.
func (e *Engine) DiskCallBegan(now event.Time, queue event.DiskQueue) {
	e.setTime(now)
	e.groups.DiskBegan(queue)
}

// DiskCallEnded follows each DiskCallBegan.
func (e *Engine) DiskCallEnded(now event.Time, queue event.DiskQueue) {
	e.setTime(now)
	e.groups.DiskEnded(queue, event.Probe) // not an append, whose time would count as latency
}
