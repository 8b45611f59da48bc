package network

import (
	"cmp"
	"time"

	"weir/sim/internal/sched"
)

// Shape describes one direction of a link. The zero value carries everything at once.
type Shape struct {
	// BytesPerSecond is the bandwidth; 0 is unlimited.
	BytesPerSecond int64
	// Delay is the time that a byte travels, half of a round trip.
	Delay time.Duration
	// BufferBytes is how much a connection accepts from its writer before its reader has read any, as the socket buffers of both ends do.
	// 0 stands for 256 KiB more than a round trip holds.
	BufferBytes int
	// Silent lets nothing pass, not even the end of a connection. What was written arrives when the silence ends.
	Silent bool
}

// The sizes of segments, in which bytes travel. Within these limits a segment takes segmentTime.
const (
	smallestSegment = 512
	largestSegment  = 64 << 10
	segmentTime     = 5 * time.Millisecond
)

// bytesIn returns how many bytes the link carries in a time.
func (s Shape) bytesIn(d time.Duration) int { return int(s.BytesPerSecond * d.Microseconds() / 1e6) }

func (s Shape) buffer() int { return cmp.Or(s.BufferBytes, 256<<10+s.bytesIn(2*s.Delay)) }

func (s Shape) segment() int {
	if s.BytesPerSecond == 0 {
		return largestSegment
	}
	return min(max(s.bytesIn(segmentTime), smallestSegment), largestSegment)
}

// Lines makes lines and keeps their timers.
type Lines struct {
	clock  Clock
	kind   uint8
	timers map[uint64]func()
	next   uint64
}

// Clock is the part of Host that lines need.
type Clock interface {
	Now() int64
	Push(e sched.Event)
}

// NewLines returns lines that schedule events of the given kind, which the owner hands back to Handle.
func NewLines(clock Clock, kind uint8) *Lines {
	return &Lines{clock: clock, kind: kind, timers: map[uint64]func(){}}
}

// Handle takes an event whose time has come.
func (ls *Lines) Handle(e *sched.Event) {
	fire := ls.timers[e.N]
	delete(ls.timers, e.N)
	fire()
}

func (ls *Lines) at(at int64, fire func()) {
	ls.next++
	ls.timers[ls.next] = fire
	ls.clock.Push(sched.Event{At: at, Kind: ls.kind, N: ls.next})
}

// After calls fire when a time has passed.
func (ls *Lines) After(d time.Duration, fire func()) { ls.at(ls.clock.Now()+int64(d), fire) }

// New returns a line without connections.
func (ls *Lines) New(shape Shape) *Line { return &Line{lines: ls, shape: shape} }

// Line is one direction of a link. The connections that cross it take turns, segment by segment.
type Line struct {
	// Reshaped, unless nil, is called after each Reshape.
	Reshaped func()

	lines   *Lines
	shape   Shape
	turns   []*Pipe // those with something to transmit
	busy    bool    // a call of transmit is scheduled
	arrival int64   // of the newest segment
	carried int64
}

// Shape returns the present shape.
func (l *Line) Shape() Shape { return l.shape }

// Reshape changes the line from its next segment on.
func (l *Line) Reshape(shape Shape) {
	l.shape = shape
	l.start()
	if l.Reshaped != nil {
		l.Reshaped()
	}
}

// Carried returns how many bytes the line has transmitted.
func (l *Line) Carried() int64 { return l.carried }

func (l *Line) start() {
	if !l.busy && len(l.turns) > 0 {
		l.busy = true
		l.lines.at(l.lines.clock.Now(), l.transmit)
	}
}

// transmit sends a segment of the connection whose turn it is.
func (l *Line) transmit() {
	if l.shape.Silent || len(l.turns) == 0 {
		l.busy = false
		return
	}

	p := l.turns[0]
	l.turns = l.turns[1:]
	n, last := p.nextSegment(l.shape.segment())
	l.carried += int64(n)

	done := l.lines.clock.Now()
	if rate := l.shape.BytesPerSecond; rate > 0 {
		done += int64(n) * second / rate
	}
	l.arrival = max(l.arrival+1, done+int64(l.shape.Delay))
	l.lines.at(l.arrival, func() { p.arrive(n, last) })
	l.lines.at(done, l.transmit)
}
