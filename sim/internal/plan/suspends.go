package plan

import "slices"

// A server whose machine was suspended takes the leap of its wall clock for an error. Until it has compared clocks with another server, its
// time therefore lags by the length of the suspend. A timer that starts meanwhile can end too early by that much. No other timer can.

// comparedMillis is the time without faults within which a server has reconnected and compared clocks, even if some pings are lost.
const comparedMillis = 5_000

// lag is a period in which the time of a server may be behind by so many nanoseconds.
type lag struct{ from, until, nanos int64 }

// lagsOf returns a lag for each suspend in a plan.
func lagsOf(p *Plan) (lags []lag) {
	for _, suspend := range p.Faults {
		if !SuspendsMachine(&suspend) {
			continue
		}
		until := suspend.AtMillis
		for _, f := range p.Faults {
			if f.AtMillis <= until { // this fault may put the comparison off
				until = max(until, f.AtMillis+f.DurMillis+comparedMillis)
			}
		}
		lags = append(lags, lag{suspend.AtMillis * million, until * million, suspend.DurMillis * million})
	}
	return lags
}

// Lags reports whether a suspend may have put the time of a server behind at a true time.
func Lags(p *Plan, now int64) bool { return Clocks{lags: lagsOf(p)}.Lag(now, now) > 0 }

// Lag returns by how much suspends can have put the time of a server behind, at any moment between two true times.
func (c Clocks) Lag(from, to int64) (nanos int64) {
	for _, l := range c.lags {
		if l.from <= to && from <= l.until {
			nanos += l.nanos
		}
	}
	return nanos
}

// StartedBetween returns the bounds for a timer that has started between two true times.
func (c Clocks) StartedBetween(from, to int64) Clocks {
	c.lags = slices.DeleteFunc(slices.Clone(c.lags), func(l lag) bool { return to < l.from || l.until < from })
	return c
}
