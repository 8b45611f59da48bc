package host

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"weir/node/engine"
	"weir/node/event"
	"weir/transport/wire"
)

// The bounds of an orderly end, stage by stage. Together they are less than what supervisors grant a process before they
// kill it, and a stage that runs out of time costs no acknowledged message: every moment is one at which the process may
// be killed.
const (
	// LeaveMax is how long other servers may take to take over what this one leads; until then it serves everybody.
	LeaveMax = 1500 * time.Millisecond
	// PartMax is how long clients may take to find another server.
	PartMax = 700 * time.Millisecond
	// AnswerMax is how long clients may wait for the outcome of what they have sent before.
	AnswerMax = time.Second
	// ClientsEndMax is how long clients may take to read what is queued for them.
	ClientsEndMax = 300 * time.Millisecond
	// DrainMax is how long the workers of the disk may take for what is left to them.
	DrainMax = time.Second
)

// endPoll is how often a stage of the end looks whether it is over.
const endPoll = time.Millisecond

// Shutdown ends the server in order. Each stage ends those who feed the next one:
//
//  1. the listeners: no new clients;
//  2. leadership: other servers take over, while everybody is still served;
//  3. clients: those of a cluster leave for other servers, and answers follow them there; then nobody is heard any more, and
//     who is still there is closed once it has its answers;
//  4. other servers;
//  5. the node: it takes nothing any more but completions of the disk;
//  6. the two workers of the disk, together, as each has work for the other (see drain);
//  7. the files.
//
// It returns the first error of closing the storage.
func (h *Host) Shutdown() error {
	h.mu.Lock()
	if h.ending {
		h.mu.Unlock()
		return nil
	}
	h.ending = true
	close(h.quit)
	h.mu.Unlock()
	_ = h.closeListeners()
	h.accepting.Wait()
	h.leave()
	h.mu.Lock()
	h.ended = true
	h.stepLocked(0, event.Input{Kind: event.Shutdown})
	h.until(AnswerMax, func(e *engine.Engine, _ event.Time) bool { return e.Answered() })
	h.endClients()
	h.remotes.Update(nil)
	h.mesh.Stop()
	h.mu.Lock()
	h.sealed = true
	h.timer.Stop()
	h.mu.Unlock()
	return h.closeStorage()
}

// leave has other servers take over what this one leads, and then its clients.
func (h *Host) leave() {
	if len(h.Routes()) == 0 {
		return
	}
	h.step(event.Input{Kind: event.Leave})
	h.until(LeaveMax, (*engine.Engine).Left)
	h.step(event.Input{Kind: event.Part})
	for _, c := range h.clients() {
		c.Part(wire.ServerShutdown)
	}
	h.until(PartMax, func(e *engine.Engine, now event.Time) bool { return len(h.conns) == 0 && e.Broker().Parted(now) })
}

// clients are the connections of clients.
func (h *Host) clients() []*connection {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.conns))
}

// until waits until the engine says so, or the time is over.
func (h *Host) until(most time.Duration, so func(*engine.Engine, event.Time) bool) {
	h.waitFor(most, func() (done bool) {
		h.View(func(e *engine.Engine, now event.Time) { done = so(e, now) })
		return done
	})
}

// waitFor waits until done reports true, or the time is over.
func (h *Host) waitFor(most time.Duration, done func() bool) {
	for end := time.Now().Add(most); !done() && time.Now().Before(end); {
		time.Sleep(endPoll)
	}
}

// endClients closes all clients once they have read what is queued for them, or their time is over.
func (h *Host) endClients() {
	h.Disconnect(1 << 30)
	h.waitFor(ClientsEndMax, func() bool { return h.Disconnect(0) == 0 })
}

// closeStorage ends the workers and closes the files.
func (h *Host) closeStorage() error {
	if h.node.Storage() != nil {
		h.vigil.stop()
	}
	if left := h.drain(DrainMax); left > 0 {
		h.options.Log.Warn(fmt.Sprintf("%d disk operations are still pending; the next start recovers from the log", left))
	}
	if s := h.node.Storage(); s != nil {
		return s.Close()
	}
	return nil
}

// drain ends both workers. Each has work for the other: an append that is durable lets message blocks be written, and the
// end of a checkpoint leaves a mark in the log; besides, the log waits while too many blocks are held. So none may end
// while the other has anything to do. They end when nothing is left to both, which is final because the node takes no
// other input; or when the time is over, with what is under way. It returns how many operations were not carried out.
func (h *Host) drain(most time.Duration) (left int) {
	h.waitFor(most, h.unfinished.none)
	h.log.stop()
	h.store.stop()
	h.log.done.Wait()
	h.store.done.Wait()
	return h.unfinished.left()
}

// unfinished counts the operations of the disk that are not carried out, or whose completion the node has not dealt with.
// What a completion leads to is counted before the operation is counted as done: none is left only when none can follow.
type unfinished struct{ n atomic.Int64 }

func (u *unfinished) begin(ops int) { u.n.Add(int64(ops)) }
func (u *unfinished) end(ops int)   { u.n.Add(-int64(ops)) }
func (u *unfinished) none() bool    { return u.n.Load() == 0 }
func (u *unfinished) left() int     { return int(u.n.Load()) }
