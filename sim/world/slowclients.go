package world

import (
	"weir/node/event"
	"weir/sim/internal/sched"
)

// DelayReads makes clients slow. delay returns for how many nanoseconds a client leaves the bytes unread that reach it at a time. It does
// not apply to the clients of ShapeClient.
func (w *World) DelayReads(delay func(client int, at int64) int64) { w.readDelay = delay }

// SlowSince reports whether the client has left bytes unread at or after a time.
func (l *Link) SlowSince(at int64) bool { return l.unreadUntil > at }

// scheduleRead sets l.toClient to when the client reads the next bytes. Those that it leaves unread stay pending for the server, as they do
// behind a full socket.
func (m *machine) scheduleRead(l *Link, bytes int) {
	w := m.w
	arrival, delay := w.now+w.latency(l, 1), int64(0)
	if w.readDelay != nil {
		delay = w.readDelay(l.Client, arrival)
	}
	l.toClient = max(l.toClient+1, arrival+delay)

	if delay == 0 {
		m.deferred = append(m.deferred, event.Input{Kind: event.Flushed, Conn: l.ID, N: bytes})
		return
	}
	l.unreadUntil = l.toClient
	m.pushLife(sched.Event{At: l.toClient, Kind: evFlushed, Conn: uint64(l.ID), N: uint64(bytes)})
}
