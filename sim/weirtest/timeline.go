package weirtest

import (
	"fmt"
	"strings"
	"time"
)

// notesMax bounds the timeline; the oldest notes are dropped.
const notesMax = 500

// timeline is the log of server events.
type timeline struct {
	notes   []note
	dropped int
}

type note struct {
	at   time.Duration
	text string
}

// note adds a line to the timeline.
func (c *Cluster) note(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := &c.timeline
	if len(l.notes) == notesMax {
		l.notes = append(l.notes[:0], l.notes[notesMax/2:]...)
		l.dropped += notesMax / 2
	}
	l.notes = append(l.notes, note{time.Since(c.started), fmt.Sprintf(format, args...)})
}

// Timeline returns what happened to the servers so far, a line for each event: seconds since Start, then what it was. A test that fails
// prints it by itself.
func (c *Cluster) Timeline() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var text strings.Builder
	if c.timeline.dropped > 0 {
		fmt.Fprintf(&text, "%d earlier lines were dropped\n", c.timeline.dropped)
	}
	for _, n := range c.timeline.notes {
		fmt.Fprintf(&text, "%12.6f  %s\n", n.at.Seconds(), n.text)
	}
	return text.String()
}
