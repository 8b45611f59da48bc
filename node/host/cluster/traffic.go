package cluster

import (
	"errors"
	"os"
	"slices"
	"sync"
	"syscall"

	"weir/node/monitor"
	"weir/transport/tcp"
)

// traffic sums what has crossed all routes, closed ones included, so that the sum never falls.
type traffic struct {
	mu      sync.Mutex
	open    []*session
	closed  monitor.Exchanged
	dropped monitor.Dropped
}

// track counts a session. Call the result when its connection has ended.
func (t *traffic) track(s *session) (ended func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open = append(t.open, s)

	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.open = slices.DeleteFunc(t.open, func(other *session) bool { return other == s })
		t.closed.Add(s.exchanged())
		t.countEnd(s.conn.Err())
	}
}

// countEnd counts a route by the error that has ended it. t.mu is held.
func (t *traffic) countEnd(err error) {
	switch {
	case errors.Is(err, tcp.ErrPeerSilent), errors.Is(err, syscall.ETIMEDOUT): // the kernel's keep-alive may notice first
		t.dropped.Stale++
	case errors.Is(err, tcp.ErrPeerSlow), errors.Is(err, os.ErrDeadlineExceeded): // only a write ends with the bare deadline
		t.dropped.Slow++
	}
}

// Dropped counts the routes that were closed as slow or stale since the start. It does not take the engine lock.
func (m *Mesh) Dropped() monitor.Dropped {
	if m == nil {
		return monitor.Dropped{}
	}
	m.traffic.mu.Lock()
	defer m.traffic.mu.Unlock()
	return m.traffic.dropped
}

func (s *session) exchanged() monitor.Exchanged {
	t := s.conn.Traffic()
	return monitor.Exchanged{InMsgs: uint64(t.FramesIn), InBytes: uint64(t.BytesIn), OutMsgs: uint64(t.FramesOut), OutBytes: uint64(t.BytesOut)}
}

// Traffic counts the frames on all routes since the start. It does not take the engine lock.
func (m *Mesh) Traffic() monitor.Exchanged {
	if m == nil {
		return monitor.Exchanged{}
	}
	m.traffic.mu.Lock()
	defer m.traffic.mu.Unlock()

	sum := m.traffic.closed
	for _, s := range m.traffic.open {
		sum.Add(s.exchanged())
	}
	return sum
}
