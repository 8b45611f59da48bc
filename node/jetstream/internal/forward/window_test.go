package forward

import (
	"testing"

	"weir/spec/ident"
)

func TestWindowFollowsTheDelayOfItsProbes(t *testing.T) {
	const roundTrip = int64(300e6)
	var w window
	for _, c := range []struct {
		took        int64
		yield       bool
		least, most uint64
	}{
		{roundTrip, true, windowBytesMax, windowBytesMax},
		{roundTrip + contendedNanos + 1, true, windowBytesMin, windowBytesMin},
		{roundTrip + contendedNanos + 1, false, windowBytesMax, windowBytesMax},
		{roundTrip + int64(windowSize.Delay), false, 1 << 20, 9 << 17},
		{1e9, false, windowBytesMin, windowBytesMin},
	} {
		for range 20 {
			for !w.full() {
				w.add(1 << 10)
			}
			w.confirm(w.probed, c.took, c.yield)
		}
		if w.size() < c.least || w.size() > c.most {
			t.Errorf("with probes of %d ns the window has %d bytes, want %d to %d", c.took, w.size(), c.least, c.most)
		}
	}
}

// clockEnv is a relay's surroundings that only tell the time.
type clockEnv struct {
	relayEnv
	now int64
}

func (e *clockEnv) Now() int64 { return e.now }

func TestServerYieldsWhileAnothersPublishersWaitLonger(t *testing.T) {
	const group, term = 16, 1
	env := &clockEnv{}
	r := newRelay(env)
	for _, probe := range []struct {
		at, waited int64
		from       ident.Server
		yield      bool
	}{
		{at: 0, from: 1, waited: 400e6},
		{at: 10e6, from: 2, waited: 100e6, yield: true},
		{at: 20e6, from: 2, waited: 390e6},
		{at: 400e6, from: 2, waited: 0}, // server 1 has stopped sending
	} {
		env.now = probe.at
		r.Accepts(probe.from, group, term)
		if got := r.compareWait(probe.from, group, probe.waited); got != probe.yield {
			t.Errorf("%+v: yield is %v", probe, got)
		}
	}
}
