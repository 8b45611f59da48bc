package testcluster

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
)

// NotesMax bounds a timeline; the oldest notes are dropped.
const NotesMax = 200_000

// journal is what a hub and its sites record for the report of a failed test.
type journal struct {
	timeline timeline
	messages timeline // what faults did to messages
	denials  timeline // what permissions have refused
	problems timeline // what the servers list at the end of a failed test
}

// timeline is a log of what clients and servers have done. It is safe for concurrent use.
type timeline struct {
	mu      sync.Mutex // guards what follows, and the notes, because the answer to a request is added later
	notes   []*note
	dropped int
	writes  writes
}

// note is a line of a timeline.
type note struct {
	at        time.Duration
	place     string // the hub or a site, padded to the longest name; "" if there are no sites
	client    string // "" unless the line is an operation of a client
	text      string
	answer    string  // noAnswer while a request waits, and "" if there is no request
	content   content // 0 unless the line is a publish
	relevance int     // 0, unusual or likelyCause

	// These fields serve excerpts. The line of an aimed fault has the operation of its message, and the label of the client that it has hit.
	operation  Operation
	victim     string
	redelivery bool
}

const noAnswer = "no answer"

// String returns the line without its time.
func (n note) String() string {
	text := n.text
	if n.client != "" {
		text = fmt.Sprintf("%-8s  %s", n.client, text)
	}
	if n.place != "" {
		text = n.place + "  " + text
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
func (c *Cluster) noteMet(l *conn, m message, format string, args ...any) {
	text := fmt.Sprintf("%s at %s: %s", l.name, name(l.server), fmt.Sprintf(format, args...))
	c.add(&c.timeline, &note{text: text, relevance: likelyCause, operation: m.operation, victim: c.secrets.hide(l.label)})
	c.recording.lastFault = c.now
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
	n.at, n.place, n.client, n.text = time.Since(c.started), c.place(), c.secrets.hide(n.client), c.secrets.hide(n.text)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.notes) == NotesMax {
		l.notes = slices.Delete(l.notes, 0, NotesMax/2)
		l.dropped += NotesMax / 2
		l.writes.forgetBefore(l.notes[0].at)
	}
	l.notes = append(l.notes, n)
}

// Timeline implements weirtest.Cluster.Timeline.
func (c *Cluster) Timeline() string { return c.timeline.format() }

func (l *timeline) format() string { return l.snapshot().format(func(int) bool { return true }) }

// snapshot is a timeline as it is at one moment.
type snapshot struct {
	notes   []note
	dropped int
}

func (l *timeline) snapshot() snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	return snapshot{l.writes.explain(l.notes), l.dropped}
}

// format returns the notes whose indexes are shown, and says where others are left out.
func (l snapshot) format(shown func(index int) bool) string {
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
