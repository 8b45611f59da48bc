package deployments

import (
	"slices"
	"strings"
	"time"

	"weir/sim/internal/evidence"
)

// A fault by itself excuses no missing message. This file finds out from the run which connections have really broken, and for how long.
//
// Suppose that a link stalls from second 10 to 30. If it is still open then, everything arrives, and the stall was only a hold-up. If the
// hub closes it at second 25 and it is up again at second 31, there was a break from 10 to 31, because what the stall held back is lost too.

// period is a span of time with both its ends.
type period struct{ from, to time.Time }

// forever ends a period that has not ended.
var forever = time.Unix(1<<33, 0)

func moment(t time.Time) period { return period{t, t} }

func (p period) overlaps(q period) bool    { return !p.to.Before(q.from) && !q.to.Before(p.from) }
func (p period) contains(t time.Time) bool { return p.overlaps(moment(t)) }

// isInstant reports whether a period is too short for any connection to break and to come back.
func (p period) isInstant() bool { return p.to.Sub(p.from) < time.Millisecond/2 }

// widened returns the period with more time before and after it.
func (p period) widened(before, after time.Duration) period {
	return period{p.from.Add(-before), p.to.Add(after)}
}

const (
	// transit is more than a message or a subscription needs to reach any server or client, unless an outage is in its way.
	transit = time.Second
	// election is more than servers need after an outage to have leaders and to tell each other what they want.
	election = 5 * time.Second
	// recovery is more than libraries, mirrors and sources need after an outage to try again.
	recovery = 10 * time.Second
)

// connection is that of a client, the link of a leaf node, or the routes and processes of a site.
type connection struct {
	site string
	part evidence.Part // "" for a client
	down []period
}

// connection returns a connection between servers.
func (l *ledger) connection(site string, part evidence.Part) *connection {
	i := slices.IndexFunc(l.connections, func(c *connection) bool { return c.site == site && c.part == part })
	if i < 0 {
		i, l.connections = len(l.connections), append(l.connections, &connection{site: site, part: part})
	}
	return l.connections[i]
}

func (c *connection) isUp() bool { return len(c.down) == 0 || c.down[len(c.down)-1].to != forever }

func (c *connection) set(up bool) {
	switch {
	case up == c.isUp():
	case up:
		c.down[len(c.down)-1].to = time.Now()
	default:
		c.down = append(c.down, period{time.Now(), forever})
	}
}

// onTheWay reports whether a message from one site to another needs a part of a site.
func onTheWay(site string, part evidence.Part, a, b string) bool {
	if part == evidence.Link {
		return a != b && (site == a || site == b)
	}
	return site == a || site == b || (a != b && site == "hub")
}

// holdUp is a fault that keeps messages waiting, and need not break anything.
type holdUp struct {
	period
	site string
	part evidence.Part
}

// holdUps returns those that can be in the way from one site to another.
func (l *ledger) holdUps(a, b string) (all []holdUp) {
	for _, f := range l.faults {
		h := holdUp{f.period, f.site, evidence.Servers}
		switch f.name {
		case "disconnect", "cut-link", "power-off":
			continue // the run shows what they have broken
		case "stall-link":
			h.part = evidence.Link
		case "shutdown", "silent-power-off":
			// An aimed fault is over when the servers are back, even if it could have waited longer for its message.
			for _, down := range l.connection(f.site, evidence.Servers).down {
				if f.has("aim") && f.contains(down.from) && down.to.Sub(down.from) >= f.duration("for") {
					h.to = earliest(f.to, down.to)
				}
			}
		}
		if onTheWay(h.site, h.part, a, b) {
			all = append(all, h)
		}
	}
	return all
}

// outages are the breaks and the hold-ups on the way between two sites.
type outages struct{ breaks, holdUps []period }

// outages returns those between two sites, with the breaks of some clients' own connections.
func (v *verdict) outages(a, b string, clients ...*connection) outages {
	key := [2]string{a, b}
	o, known := v.outagesBetween[key]
	if !known {
		for _, h := range v.holdUps(a, b) {
			o.holdUps = append(o.holdUps, h.period)
		}
		for _, c := range v.connections {
			if onTheWay(c.site, c.part, a, b) {
				o = o.with(c)
			}
		}
		v.outagesBetween[key] = o
	}
	for _, c := range clients {
		o = o.with(c)
	}
	return o
}

// with adds the breaks of a connection. Each includes the hold-ups that it has met, because those decide what was under way.
func (o outages) with(c *connection) outages {
	for _, down := range c.down {
		for range 2 { // one hold-up can lead into another
			for _, h := range o.holdUps {
				if h.widened(0, election).overlaps(down) {
					down = period{earliest(down.from, h.from), latest(down.to, h.to)}
				}
			}
		}
		o.breaks = append(slices.Clip(o.breaks), down)
	}
	return o
}

// broken reports whether a connection was down while something was under way that was sent in a period.
func (o outages) broken(p period) bool {
	return slices.ContainsFunc(o.breaks, p.widened(transit, transit).overlaps)
}

// met reports whether a connection was down or held up at some moment of a period.
func (o outages) met(p period) bool {
	return slices.ContainsFunc(o.breaks, p.overlaps) || slices.ContainsFunc(o.holdUps, p.overlaps)
}

// calm reports whether nothing was broken or held up in a period, and everybody had recovered from earlier outages.
func (o outages) calm(p period) bool {
	meets := p.widened(recovery, transit).overlaps
	return !slices.ContainsFunc(o.breaks, meets) && !slices.ContainsFunc(o.holdUps, meets)
}

// quiet reports whether nothing was broken or held up in a period, and somebody had recovered from earlier outages: in the usual time, or
// as a message shows that was stored at the time proven, and has got through. A slow disk still finishes its writes when it has healed.
func (o outages) quiet(p period, proven time.Time) bool {
	return !o.met(period{latest(p.from.Add(-recovery), proven.Add(-2*slowness)), p.to.Add(stepGap)})
}

// outlasting returns the end of the outages that meet a period, or that of the period itself.
func (o outages) outlasting(p period) time.Time {
	for again := true; again; {
		again = false
		for _, outage := range slices.Concat(o.breaks, o.holdUps) {
			if outage.overlaps(p) && outage.to.After(p.to) {
				p.to, again = outage.to, true
			}
		}
	}
	return p.to
}

// learned returns when all servers on the way know of a stream or a subscription that was confirmed at a time.
func (o outages) learned(confirmed time.Time) time.Time {
	if confirmed.IsZero() {
		return forever
	}
	t := confirmed.Add(stepGap / 2)
	for again := true; again; {
		again = false
		for _, p := range slices.Concat(o.breaks, o.holdUps) {
			if over := p.to.Add(election); !p.from.After(t) && t.Before(over) {
				t, again = over, true
			}
		}
	}
	return t
}

// calm reports whether no outage was in the way of a message to a site.
func (v *verdict) calm(m *message, site string) bool {
	return v.outages(m.site, site, m.connection).calm(m.underWay())
}

// restarted reports whether the single server of a site has stopped in a period.
func (l *ledger) restarted(site string, p period) bool {
	return l.servers(site) == 1 && slices.ContainsFunc(l.connection(site, evidence.Servers).down, p.overlaps)
}

// onlyDisksFail reports whether all faults of a site in a period are those of disks.
func (l *ledger) onlyDisksFail(site string, p period) bool {
	return !slices.ContainsFunc(l.faults, func(f fault) bool { return f.site == site && f.overlaps(p) && !strings.Contains(f.name, "disk") })
}

// endOfFaults returns when the last fault of one of the kinds ends, or of any kind if none is given.
func (l *ledger) endOfFaults(kinds ...string) (end time.Time) {
	for _, f := range l.faults {
		if kinds == nil || slices.Contains(kinds, f.name) {
			end = latest(end, f.to)
		}
	}
	return end
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earliest(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// linkWasDown reports whether the link between the hub and a leaf node was down for a whole period.
func (l *ledger) linkWasDown(a, b string, p period) bool {
	return slices.ContainsFunc(l.connections, func(c *connection) bool {
		covers := func(down period) bool { return down.contains(p.from) && down.contains(p.to) }
		return c.part == evidence.Link && onTheWay(c.site, c.part, a, b) && l.servers(c.site) == 1 && slices.ContainsFunc(c.down, covers)
	})
}

// linkAwaitsLeader reports whether a link between two sites has only just come up at a time, after an outage of a cluster at one of its
// ends. Its queue begins to work only once that cluster has a leader.
func (l *ledger) linkAwaitsLeader(a, b string, t time.Time) bool {
	return slices.ContainsFunc(l.connections, func(link *connection) bool {
		return link.part == evidence.Link && onTheWay(link.site, link.part, a, b) && slices.ContainsFunc(link.down, func(down period) bool {
			failed := func(end string) bool {
				return l.servers(end) > 1 && slices.ContainsFunc(l.connection(end, evidence.Servers).down, down.overlaps)
			}
			return moment(down.to).widened(0, election).contains(t) && (failed(link.site) || failed("hub"))
		})
	})
}
