package recording

import (
	"fmt"
	"slices"

	"weir/sim/internal/plan"
	"weir/sim/trace"
	"weir/sim/watch"
)

// Fault is a fault from the moment at which it took effect. One that never did is only among the events.
type Fault struct {
	At    int64  `json:"at"`
	End   int64  `json:"end"`
	Event int    `json:"event"` // the event that shows its beginning
	Text  string `json:"text"`
	// Count is what the fault adds to the tally of the run: one for each server that it has struck, or one for a fault between servers.
	// It is 0 for a server that was down.
	Count int `json:"count"`
	// Tallied is the fault's name in TallyNames, if it has one.
	Tallied string `json:"tallied,omitempty"`
}

// strike is the beginning of a fault.
type strike struct {
	site        *site
	fault       plan.Fault
	node, event int
	at          int64
	count       int // 0 if the tally does not count it
}

// repeats reports whether two strikes are the same fault, at one time and site.
func (s strike) repeats(other strike) bool {
	return s.site == other.site && s.at == other.at && s.fault == other.fault
}

// injection is a call of Injects.
type injection struct {
	fault plan.Fault
	ends  bool
}

// Injects implements watch.Watcher.
func (s *site) Injects(f *plan.Fault, ends bool) {
	if !s.full {
		s.injections[s.event()] = injection{*f, ends}
	}
}

// Strikes implements watch.Watcher.
func (s *site) Strikes(f *plan.Fault, node int) { s.strike(f, node, 1) }

// Lurks implements watch.Watcher.
func (s *site) Lurks(f *plan.Fault, node int) { s.strike(f, node, 0) }

func (s *site) strike(f *plan.Fault, node, count int) {
	if node != watch.Several {
		node = s.lane(node)
	}
	if !s.full {
		s.strikes = append(s.strikes, strike{s, *f, node, s.event(), s.world.Now(), count})
	}
}

// markInjections gives the injected faults the codes that those of a plan have. The trace has them as lines of the log.
func (b *builder) markInjections() {
	for i := range b.records {
		if in, found := b.injections[i]; found {
			code := trace.Fault
			if in.ends {
				code = trace.FaultEnd
			}
			b.records[i] = trace.Record{At: b.records[i].At, Code: code, A: uint64(len(b.plan.Faults)), Text: b.places[i].site.fault(&in.fault)}
		}
	}
}

// faults returns the faults that have struck. Those that did the same to several servers at once become one.
func (b *builder) faults() (all []Fault) {
	for i, s := range b.strikes {
		f := Fault{At: s.at, End: s.at + s.fault.DurMillis*1_000_000, Event: max(s.event, 0), Count: s.count, Tallied: tallyName(&s.fault)}
		switch s.fault.Kind {
		case plan.FaultCrash:
			f.Event, f.End = b.outage(s)
		case plan.FaultStop:
			_, f.End = b.outage(s) // the server hands its streams over first
		case trace.LeafSilence:
			if s.fault.DurMillis == lasting {
				f.End = b.out.End
			}
		}
		named := s.node != watch.Several && s.fault.Kind != plan.FaultReset
		if i > 0 && b.strikes[i-1].repeats(s) && all[len(all)-1].End == f.End {
			all[len(all)-1].Count += s.count
			if named {
				all[len(all)-1].Text += ", " + b.out.Lanes[s.node].Name
			}
			continue
		}

		if named {
			f.Text = fmt.Sprintf("%s: %s", faultName(&s.fault), b.out.Lanes[s.node].Name)
		} else {
			f.Text = s.site.fault(&s.fault)
		}
		all = append(all, f)
	}
	return all
}

// outage returns the event of a crash, and the time until which its server was down.
func (b *builder) outage(s strike) (crash int, end int64) {
	crash = s.event
	for i := s.event + 1; i < len(b.records); i++ {
		switch r := &b.records[i]; {
		case b.out.Events.Lane[i] != s.node:
		case r.Code == trace.Crash:
			crash = i
		case r.Code == trace.Boot:
			return crash, r.At
		}
	}
	return crash, b.out.End
}

// faultsOfQuestion returns the faults of a user's plan, which announces them in the user's words when they strike.
func (b *builder) faultsOfQuestion() (all []Fault) {
	for i, r := range b.records {
		switch r.Code {
		case trace.Fault:
			all = append(all, Fault{At: r.At, End: r.At, Event: i, Text: r.Text, Count: 1})
		case trace.FaultEnd:
			if begun := slices.IndexFunc(all, func(f Fault) bool { return f.End == f.At && f.Text == r.Text }); begun >= 0 {
				all[begun].End = r.At
			}
		}
	}
	return all
}
