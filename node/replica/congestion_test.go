package replica

import "testing"

func TestSharedBacklogHoldsWhatTheRoutesNeed(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct{ bytesPerTick, commitTicks, ticks, want int }{
		"a new leader":       {0, 0, 0, sharedBytesMin},
		"thin routes":        {mib, 0, sharedTicks, 2 * mib},
		"long, thin routes":  {mib, 3, sharedTicks, 5 * mib},
		"fast routes":        {20 * mib, 0, 1, congestedBytes},
		"only local clients": {mib, 0, sharedTicks + 1, congestedBytes},
	} {
		var p pace
		for range c.ticks {
			p.tick()
			p.committed(c.bytesPerTick, p.now-c.commitTicks)
		}
		if got := p.threshold(); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
}
