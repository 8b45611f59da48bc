package backup

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/dustin/go-humanize"

	"weir/node/admin/points"
	"weir/node/admin/terminal"
)

// The time between two reports of progress.
const (
	terminalEvery = 200 * time.Millisecond
	logEvery      = 10 * time.Second
)

// Output prints results and progress. It is safe for concurrent use.
type Output struct {
	Writer io.Writer
	// Terminal makes progress rewrite one line.
	Terminal bool

	mutex    sync.Mutex
	reported time.Time // zero before the first call of progress since clear
	showing  bool      // the last line is progress
}

// say prints a line. Names come from clients, so it holds no control characters.
func (o *Output) say(format string, args ...any) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.erase()
	fmt.Fprintln(o.Writer, terminal.Line(fmt.Sprintf(format, args...)))
}

func (o *Output) clear() {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.erase()
}

func (o *Output) erase() {
	if o.showing {
		fmt.Fprint(o.Writer, "\r\x1b[K")
	}
	o.reported, o.showing = time.Time{}, false
}

func (o *Output) progress(stream string, done, total uint64) {
	o.progressIn("messages", stream, done, total)
}

func (o *Output) progressIn(unit, task string, done, total uint64) {
	o.mutex.Lock()
	defer o.mutex.Unlock()

	every, end := logEvery, "\n"
	if o.Terminal {
		every, end = terminalEvery, ""
	}
	if o.reported.IsZero() {
		o.reported = time.Now()
	}
	if time.Since(o.reported) < every {
		return
	}

	o.erase()
	fmt.Fprintf(o.Writer, "%s: %d of %d %s%s", terminal.Line(task), done, total, unit, end)
	o.reported, o.showing = time.Now(), o.Terminal
}

func size[T int64 | uint64](bytes T) string { return humanize.IBytes(uint64(bytes)) }

// timeOf rounds up, so that --at with the printed time selects the point.
func timeOf(p *points.Point) string {
	return p.Time.Add(time.Millisecond - 1).Format("2006-01-02T15:04:05.000Z07:00")
}

func totals(streams []points.Stream) (messages, bytes uint64) {
	for i := range streams {
		messages += streams[i].Messages
		bytes += streams[i].Bytes
	}
	return messages, bytes
}

func describe(p *points.Point) string {
	messages, bytes := totals(p.Streams)
	return fmt.Sprintf("point %d of %s: %d streams, %d messages, %s", p.Number, timeOf(p), len(p.Streams), messages, size(bytes))
}

// introduce says which point a command works on, and what that lacks.
func (o *Output) introduce(p *points.Point) {
	o.say("%s", describe(p))
	if p.Origin.First > 1 {
		o.say("the points up to %d are of another origin: their streams are not the ancestors of these", p.Origin.First-1)
	}
	for _, problem := range p.Problems {
		o.say("when the point was made: %s", problem)
	}
	o.sayApart(p)
}

func (o *Output) sayApart(p *points.Point) {
	if p.Apart != "" {
		o.say("point %d is not of one moment: %s", p.Number, p.Apart)
	}
}
