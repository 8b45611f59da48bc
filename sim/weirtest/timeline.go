package weirtest

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
)

// notesMax bounds a timeline; the oldest notes are dropped.
const notesMax = 200_000

// timeline is a log of what clients and servers have done.
type timeline struct {
	notes   []*note
	dropped int
}

// note is a line of a timeline. Cluster.mu guards it, because the answer to a request is added later.
type note struct {
	at        time.Duration
	client    string // "" unless the line is an operation of a client
	text      string
	answer    string // noAnswer while a request waits, and "" if there is no request
	relevance int    // 0, unusual or likelyCause
}

const noAnswer = "no answer"

// String returns the line without its time.
func (n *note) String() string {
	text := n.text
	if n.client != "" {
		text = fmt.Sprintf("%-8s  %s", n.client, text)
	}
	if n.answer != "" {
		text += ": " + n.answer
	}
	if !isPrintable(text) { // subjects and names may hold anything
		return strconv.Quote(text)
	}
	return text
}

// note adds a line to the timeline.
func (c *Cluster) note(format string, args ...any) { c.noteIn(&c.timeline, format, args...) }

// noteFault adds the beginning or the end of a fault to the timeline.
func (c *Cluster) noteFault(format string, args ...any) {
	c.add(&c.timeline, &note{text: fmt.Sprintf(format, args...), relevance: likelyCause})
}

// noteMet records that an aimed fault has met its message on a connection.
func (c *Cluster) noteMet(l *conn, format string, args ...any) {
	text := fmt.Sprintf("%s at %s: %s", l.name, name(l.server), fmt.Sprintf(format, args...))
	c.noteFault("%s", text)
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
	c.add(l, &note{text: fmt.Sprintf(format, args...)})
}

// add appends a note with the present time, and without secrets.
func (c *Cluster) add(l *timeline, n *note) {
	n.at, n.client, n.text = time.Since(c.started), c.secrets.hide(n.client), c.secrets.hide(n.text)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(l.notes) == notesMax {
		l.notes = slices.Delete(l.notes, 0, notesMax/2)
		l.dropped += notesMax / 2
	}
	l.notes = append(l.notes, n)
}

// Timeline returns what has happened so far, a line for each event: seconds since Start, then what it was. It has the faults, what the
// servers have logged, and the operations of each client with their answers. An operation stands at the time when it reached its server.
// Passwords and tokens are left out. A test that fails prints the timeline by itself.
func (c *Cluster) Timeline() string { return c.format(&c.timeline) }

func (c *Cluster) format(l *timeline) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return l.format(func(int) bool { return true })
}

// format returns the notes whose indexes are shown, and says where others are left out.
func (l *timeline) format(shown func(index int) bool) string {
	var text strings.Builder
	if l.dropped > 0 {
		fmt.Fprintf(&text, "%d earlier lines were dropped\n", l.dropped)
	}
	leftOut := 0
	for i, n := range l.notes {
		if !shown(i) {
			leftOut++
			continue
		}
		if leftOut > 0 {
			fmt.Fprintf(&text, "%12s  (%s left out)\n", "...", english.Plural(leftOut, "line", ""))
			leftOut = 0
		}
		fmt.Fprintf(&text, "%12.6f  %v\n", n.at.Seconds(), n)
	}
	return text.String()
}
