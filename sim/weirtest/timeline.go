package weirtest

import (
	"fmt"
	"maps"
	"slices"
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
func (c *Cluster) note(format string, args ...any) { c.noteIn(&c.timeline, format, args...) }

// noteMet records that an aimed fault has met its message on a connection.
func (c *Cluster) noteMet(l *conn, format string, args ...any) {
	text := fmt.Sprintf("%s at %s: %s", l.name, name(l.server), fmt.Sprintf(format, args...))
	c.note("%s", text)
	c.noteIn(&c.messages, "%s", text)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.faultsMet++
}

// noteUnanswered records the requests that a fault meets by chance: the last one of each client of its servers, if it has no answer yet.
func (c *Cluster) noteUnanswered(f *Fault) {
	for i, s := range c.servers {
		if !f.hits(i) {
			continue
		}
		for _, id := range slices.Sorted(maps.Keys(s.conns)) {
			l := s.conns[id]
			if request, waits := l.conversation.unanswered[l.conversation.newest]; waits {
				c.noteIn(&c.messages, "%s at %s: %v, while %s is unanswered", l.name, name(i), *f, request.name)
			}
		}
	}
}

func (c *Cluster) noteIn(l *timeline, format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(l.notes) == notesMax {
		l.notes = append(l.notes[:0], l.notes[notesMax/2:]...)
		l.dropped += notesMax / 2
	}
	l.notes = append(l.notes, note{time.Since(c.started), fmt.Sprintf(format, args...)})
}

// Timeline returns what happened to the servers so far, a line for each event: seconds since Start, then what it was. A test that fails
// prints it by itself.
func (c *Cluster) Timeline() string { return c.format(&c.timeline) }

func (c *Cluster) format(l *timeline) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var text strings.Builder
	if l.dropped > 0 {
		fmt.Fprintf(&text, "%d earlier lines were dropped\n", l.dropped)
	}
	for _, n := range l.notes {
		fmt.Fprintf(&text, "%12.6f  %s\n", n.at.Seconds(), n.text)
	}
	return text.String()
}
