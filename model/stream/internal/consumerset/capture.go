package consumerset

import "weir/model/consumer"

// capturesPerVisit is how many pending messages are captured for one unit of a slice's budget.
const capturesPerVisit = 16

// Captures are the states of all consumers at one log index, for a backup. They are recorded in slices.
type Captures struct {
	// All are sorted by name. They can be read once Step has reported that they are complete.
	All []*consumer.Capture

	set   *Set
	done  int // length of the complete prefix of All
	steps uint64
}

// Capture starts to record the consumers. They must not change until Capturing is false.
func (s *Set) Capture() *Captures {
	if s.capturing == nil { // otherwise nothing has changed since that began
		s.capturing = &Captures{set: s}
		for _, m := range s.byName {
			s.capturing.All = append(s.capturing.All, m.state.BeginCapture())
		}
	}
	return s.capturing
}

// Of returns the capture of a consumer, before the next entry is applied. That of a local consumer is taken by the call.
func (c *Captures) Of(state *consumer.State) *consumer.Capture {
	if IsLocal(state.ID()) {
		return state.Capture()
	}
	at, _ := searchName(c.set.byName, state.Name())
	return c.All[at]
}

// Capturing reports whether the result of Capture is incomplete.
func (s *Set) Capturing() bool { return s.capturing != nil }

// Step does one slice, and reports whether the Captures are complete.
func (c *Captures) Step() (done bool) {
	s := c.set
	if s.capturing != c {
		return true
	}
	c.steps++
	if s.entry.Buggify.At("slow-backups", 99, s.index.Last()<<32+c.steps) {
		return false // as if there were many more pending messages
	}

	budget := s.index.Slice * capturesPerVisit
	defer func(before int) { s.entry.Visits += uint64(before-budget) / capturesPerVisit }(budget)
	for ; c.done < len(c.All); c.done++ {
		if budget <= 0 || !c.All[c.done].Step(&budget) {
			return false
		}
	}
	s.capturing = nil
	return true
}
