package stream

import (
	"slices"
	"testing"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/stream/internal/retention"
)

// TestBatchVisitsAroundTheirBound has a batch with two costly rollups, of which the first is prepared in slices and does not count.
func TestBatchVisitsAroundTheirBound(t *testing.T) {
	const most = (batchVisitsMax + 2*memberVisits) / removalVisits
	config := unlimited()
	config.AllowRollup = true
	m, publish := benchMachine(1, config)
	m.index.Slice = 1
	rollup := command.AppendMember(nil, []byte("s.0"), []byte("NATS/1.0\r\nNats-Rollup: sub\r\n\r\n"), nil)
	plain := command.AppendMember(nil, []byte("s.1"), nil, nil)
	fits := func(members ...[]byte) bool {
		c := command.Command{Atomic: command.Atomic{Members: slices.Concat(members...)}}
		return m.Estimator().EstimateBatch(c.Members()).Fits
	}
	for n := most - 1; n <= most+1; n++ {
		m.Apply(m.Applied()+1, publish(n-int(m.index.Len())), &effect.List{})
		if got := fits(rollup, rollup); got != (n <= most) {
			t.Errorf("a second rollup of %d messages fits: %t", n, got)
		}
	}
	if !fits(rollup) || !fits(rollup, plain, rollup) {
		t.Error("the first rollup counts, or another message adds nothing to the bound")
	}
}

func TestOverdueTicksAroundTheirBound(t *testing.T) {
	config := unlimited()
	config.MaxAge = time.Hour
	m, publish := benchMachine(1, config)

	for needed := overdueTicksMax - 1; needed <= overdueTicksMax+1; needed++ {
		m.Apply(m.Applied()+1, publish(needed*retention.ExpireMax-1-int(m.index.Len())), &effect.List{})
		due := m.expiry.Deadline(m.clock)
		if got := m.Estimator().OverdueTicks(due - 1); got != 0 {
			t.Errorf("%d ticks before anything has expired", got)
		}
		if got := m.Estimator().OverdueTicks(due); got != min(needed, overdueTicksMax) {
			t.Errorf("%d ticks where %d are needed", got, needed)
		}
	}
}
