// Package logqueue stands between a server and the handler of its log, which may block: on a full pipe, on a hung disk, or in the code of
// an embedding program.
//
// Logging only adds the line to a bounded queue, so it is safe under any lock. One goroutine, which exists while there is work, makes the
// calls of the handler.
package logqueue

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// BytesMax bounds the lines that wait. Beyond it the oldest are dropped, so that those which explain a stop survive. Debug and trace
	// lines are taken only up to half of it, so that they displace no others.
	BytesMax = 32 << 20
	// lineOverhead is the memory that a waiting line takes beside its text.
	lineOverhead = 320

	// stallTimeout is how long one call of the handler may take before nobody waits for it any more.
	stallTimeout = time.Second
	// waitTimeout bounds the wait for a handler that is slow but makes progress.
	waitTimeout = 2 * time.Second
	// reportInterval is the time between reports of dropped lines while the queue stays full.
	reportInterval = time.Second
)

// Queue is a slog.Handler that never blocks. Its methods may be called from any goroutine.
type Queue struct {
	*backlog
	target slog.Handler
}

// backlog is shared by a Queue and those derived from it.
type backlog struct {
	mu    sync.Mutex
	lines []line
	bytes int
	calls []*call
	// queued counts the lines that were ever added to lines. The first finished of them are written or dropped.
	queued, finished uint64
	// dropped counts all lines that were lost, and unreported those that the log has yet to mention.
	dropped, unreported uint64
	reportedAt          time.Time
	// hidden is the highest level that the handler is known not to show.
	hidden slog.Level

	// busySince is when the writer began its present line or call; zero while there is no writer.
	busySince time.Time
	// progress, if not nil, is closed when the writer finishes a line or call.
	progress chan struct{}
}

type line struct {
	target slog.Handler
	record slog.Record
}

func (l *line) bytes() int { return len(l.record.Message) + lineOverhead }

type call struct {
	purpose string
	run     func() error
	err     error
	// abandoned is set when the caller has stopped waiting.
	done, abandoned bool
}

// For returns a queue in front of a handler, or the handler itself if it is a queue.
func For(target slog.Handler) *Queue {
	if q, ok := target.(*Queue); ok {
		return q
	}
	return &Queue{backlog: &backlog{hidden: math.MinInt}, target: target}
}

// Target returns the handler behind the queue. Once lines are logged, use it only within Call.
func (q *Queue) Target() slog.Handler { return q.target }

// Enabled implements slog.Handler. It is always true: the target is asked when the line is written.
func (q *Queue) Enabled(context.Context, slog.Level) bool { return true }

// WithAttrs implements slog.Handler. It calls the target.
func (q *Queue) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &Queue{q.backlog, q.target.WithAttrs(attrs)}
}

// WithGroup implements slog.Handler. It calls the target.
func (q *Queue) WithGroup(name string) slog.Handler {
	return &Queue{q.backlog, q.target.WithGroup(name)}
}

// Handle implements slog.Handler.
func (q *Queue) Handle(_ context.Context, record slog.Record) error {
	q.mu.Lock()
	defer q.mu.Unlock()

	if record.Level < slog.LevelInfo && q.bytes >= BytesMax/2 {
		q.drop(record.Level)
		return nil
	}
	for q.bytes >= BytesMax {
		q.drop(q.pop().record.Level)
	}

	l := line{q.target, record.Clone()}
	q.lines = append(q.lines, l)
	q.bytes += l.bytes()
	q.queued++
	q.startWriter()
	return nil
}

// Dropped returns how many lines were lost, because the queue was full or the handler returned an error.
func (q *Queue) Dropped() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// Flush waits until the lines logged so far are written. It gives up on a handler that is blocked or very slow.
func (q *Queue) Flush() {
	q.mu.Lock()
	defer q.mu.Unlock()
	last := q.queued
	q.await(func() bool { return q.finished >= last })
}

// FlushOnPanic, when deferred, writes the waiting lines before a panic ends the process.
func (q *Queue) FlushOnPanic() {
	if cause := recover(); cause != nil {
		q.Flush()
		panic(cause)
	}
}

// Call runs a function that uses the target, ahead of the waiting lines, and returns its error. If the handler is blocked, Call returns
// nil. The function then runs when the handler resumes, unless a later one with the same purpose replaces it, and its error is logged
// as "Failed to PURPOSE".
func (q *Queue) Call(purpose string, run func() error) error {
	q.mu.Lock()
	defer q.mu.Unlock()

	c := &call{purpose: purpose, run: run}
	q.calls = slices.DeleteFunc(q.calls, func(old *call) bool { return old.abandoned && old.purpose == purpose })
	q.calls = append(q.calls, c)
	q.startWriter()

	q.await(func() bool { return c.done })
	c.abandoned = !c.done
	return c.err
}

// The remaining methods are called with mu held.

func (b *backlog) pop() line {
	l := b.lines[0]
	b.lines[0] = line{}
	b.lines = b.lines[1:]
	b.bytes -= l.bytes()
	return l
}

func (b *backlog) drop(level slog.Level) {
	if level > b.hidden {
		b.dropped++
		b.unreported++
	}
}

// await waits for a condition that the writer brings about, within stallTimeout and waitTimeout.
func (b *backlog) await(met func() bool) {
	for begin := time.Now(); !met(); {
		patience := min(waitTimeout-time.Since(begin), stallTimeout-time.Since(b.busySince))
		if patience <= 0 {
			return
		}
		if b.progress == nil {
			b.progress = make(chan struct{})
		}
		progress := b.progress

		b.mu.Unlock()
		select {
		case <-progress:
		case <-time.After(patience):
		}
		b.mu.Lock()
	}
}

func (q *Queue) startWriter() {
	if !q.busySince.IsZero() {
		return
	}
	q.busySince = time.Now()
	go func() {
		q.mu.Lock()
		q.drain()
		q.mu.Unlock()
	}()
}

func (q *Queue) drain() {
	for len(q.calls)+len(q.lines) > 0 {
		q.busySince = time.Now()
		if len(q.calls) > 0 {
			q.runCall()
		} else {
			q.writeOldest()
		}
		if q.progress != nil {
			close(q.progress)
			q.progress = nil
		}
	}
	q.lines, q.busySince = nil, time.Time{}
}

func (q *Queue) runCall() {
	c := q.calls[0]
	q.calls = slices.Delete(q.calls, 0, 1)

	q.mu.Unlock()
	err := c.run()
	q.mu.Lock()

	c.done, c.err = true, err
	if c.abandoned && err != nil {
		q.report(slog.LevelError, fmt.Sprintf("Failed to %s: %v", c.purpose, err))
	}
}

func (q *Queue) writeOldest() {
	l := q.pop()
	number := q.queued - uint64(len(q.lines))

	// While lines are being dropped all the time, a report before each line would halve what gets through.
	due := time.Since(q.reportedAt) >= reportInterval || len(q.lines) == 0
	if n := q.unreported; n > 0 && due {
		q.unreported, q.reportedAt = 0, time.Now()
		q.report(slog.LevelWarn, fmt.Sprintf("%d log lines were dropped because the log did not keep up; check what reads or stores it", n))
	}

	q.write(&l)
	q.finished = number
}

// report writes a line of the queue's own.
func (q *Queue) report(level slog.Level, text string) {
	q.write(&line{q.target, slog.NewRecord(time.Now(), level, text, 0)})
}

// write passes a line to the handler, with mu released.
func (b *backlog) write(l *line) {
	ctx, level := context.Background(), l.record.Level

	b.mu.Unlock()
	shown := l.target.Enabled(ctx, level)
	failed := shown && l.target.Handle(ctx, l.record) != nil
	b.mu.Lock()

	if shown {
		b.hidden = min(b.hidden, level-1)
	} else {
		b.hidden = max(b.hidden, level)
	}
	if failed {
		b.dropped++
	}
}
