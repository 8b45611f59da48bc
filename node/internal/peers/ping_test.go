package peers

import (
	"testing"

	"weir/model/rules"
	"weir/transport/peerwire"
)

func TestIdleServerPingsLessOften(t *testing.T) {
	const tick, patience = int64(100e6), int64(1e9)
	table := New(Config{Buffer: func() []byte { return nil }})
	p := table.Begin(2, &peerwire.Hello{ID: 2}, 0)
	mono := int64(0)
	pings := func(ticks int, busy bool) (n int) {
		for range ticks {
			mono += tick
			before := len(*table.Frames(p.ID))
			if table.Ping(p, mono, patience, busy); len(*table.Frames(p.ID)) > before {
				n++
			}
		}
		return n
	}
	for i, c := range []struct {
		ticks int
		busy  bool
		want  int
	}{{300, false, 300}, {30, false, 10}, {1, true, 1}, {300, false, 300}, {30, false, 10}} {
		if got := pings(c.ticks, c.busy); got != c.want {
			t.Errorf("phase %d: %d pings in %d ticks, want %d", i, got, c.ticks, c.want)
		}
	}
}

func TestIdleWindowFadesOnlyOnAServerWithJetStream(t *testing.T) {
	const warm = 1 << 20
	for _, jetStream := range []bool{false, true} {
		r := newRoute(rules.Latest)
		r.peer.sender.window.size = warm
		for range 12 {
			r.mono += second / 4
			if jetStream {
				r.sender.Ping(r.peer, r.mono, second, true)
			} else {
				r.sender.Watch(r.mono, second)
			}
			r.expect(t)
		}

		if size := r.peer.sender.window.size; (size < warm) != jetStream || r.peer.RTTNanos == 0 {
			t.Errorf("JetStream %t: the window has %d of %d bytes, and the round trip is %d ns", jetStream, size, warm, r.peer.RTTNanos)
		}
	}
}

func TestWatchOpensAWindowWhosePingsWereLost(t *testing.T) {
	r := newRoute(rules.Latest)
	r.send(peerwire.Msg, 1, message)
	r.flush()
	r.pings = nil

	r.sender.Watch(r.mono, second)
	r.expect(t, 1)
}
