package testcluster

import (
	"fmt"
	"slices"
)

// Explanation is what a cluster knows about a failed run. Each field has whole lines, or is "".
type Explanation struct {
	// Timeline is the whole timeline, and Excerpt has the lines that are most likely to show what a fault has caused.
	Timeline, Excerpt string
	// Denials has the operations that permissions have refused, and Problems has those that the servers list.
	Denials, Problems string
}

// Explain returns what the cluster knows about a failed run. Call it once.
func (c *Cluster) Explain() Explanation {
	c.do(c.explainFailure)
	return Explanation{c.Timeline(), c.timeline.snapshot().excerpt(), c.denials.format(), c.problems.format()}
}

// Note adds an unusual event to the timeline. It is safe for concurrent use.
func (c *Cluster) Note(format string, args ...any) {
	c.add(&c.timeline, &note{text: fmt.Sprintf(format, args...), relevance: unusual})
}

// HideSecrets returns a text without the passwords and tokens of the configuration and of the clients' logins. It is safe for concurrent use.
func (c *Cluster) HideSecrets(text string) string { return c.secrets.hide(text) }

// excerptLines is the length of an excerpt.
const excerptLines = 24

// routine reports whether a line says nothing about the logic of an application, as do those about elections and the creation of streams.
func (n note) routine() bool {
	return n.relevance == 0 && (n.client == "" || n.operation.Verb == "call")
}

// excerpt returns the lines that a reader needs to follow the first faults and their consequences. Without a fault, it returns the end.
func (l snapshot) excerpt() string {
	l.notes = slices.DeleteFunc(l.notes, note.routine)
	e := selection{notes: l.notes, shown: make([]bool, len(l.notes)), room: excerptLines}
	var faults []int
	for i, n := range l.notes {
		if n.victim != "" {
			faults = append(faults, i)
			e.show(i)
		}
	}
	if len(faults) == 0 {
		e.pick(len(l.notes), earlier, excerptLines, func(note) bool { return true })
		return l.format(func(i int) bool { return e.shown[i] })
	}

	// The steps come in the order of their importance, because the room runs out.
	for _, i := range faults {
		ofVictim := func(n note) bool { return n.client == l.notes[i].victim }
		e.pick(i, earlier, 2, ofVictim)
		e.pick(i, later, 2, ofVictim)
	}
	// withSequel shows some lines after the first fault, each with what its client does next.
	withSequel := func(count, sequel int, wanted func(note) bool) {
		for _, i := range e.pick(faults[0], later, count, wanted) {
			e.pick(i, later, sequel, func(n note) bool { return n.client == l.notes[i].client })
		}
	}
	withSequel(2, 3, func(n note) bool { return n.redelivery })
	for _, i := range faults {
		subject := l.notes[i].operation.Subject
		e.pick(i, later, 4, func(n note) bool { return n.operation.Writes() && n.operation.Subject == subject })
	}
	withSequel(3, 2, func(n note) bool { return n.relevance > 0 && n.victim == "" })
	e.pick(faults[0], earlier, 4, func(note) bool { return true })

	// A test often polls for its result, so a read that has the same answer as before is left out.
	read := map[string]bool{}
	e.pick(faults[0], later, excerptLines, func(n note) bool {
		repeated := read[n.String()]
		read[n.String()] = n.operation.Verb == "get"
		return !repeated
	})
	return l.format(func(i int) bool { return e.shown[i] })
}

// selection is a choice of at most a number of notes.
type selection struct {
	notes []note
	shown []bool
	room  int
}

// The directions of pick.
const earlier, later = -1, 1

func (s *selection) show(i int) {
	if !s.shown[i] && s.room > 0 {
		s.shown[i] = true
		s.room--
	}
}

// pick shows the wanted notes that are nearest to an index in one direction, up to a count, and returns their indexes.
func (s *selection) pick(from, direction, count int, wanted func(note) bool) (picked []int) {
	for i := from + direction; i >= 0 && i < len(s.notes) && len(picked) < count; i += direction {
		if wanted(s.notes[i]) {
			s.show(i)
			picked = append(picked, i)
		}
	}
	return picked
}
