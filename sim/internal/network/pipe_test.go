package network

import (
	"testing"
	"time"

	"weir/sim/internal/sched"
)

// lineClock runs the timers of lines.
type lineClock struct {
	sched.Queue
	lines *Lines
	now   int64
}

func (c *lineClock) Now() int64 { return c.now }

func (c *lineClock) run(d time.Duration) {
	until := c.now + int64(d)
	for c.Len() > 0 && c.Next() <= until {
		e, _ := c.Pop()
		c.now = e.At
		c.lines.Handle(&e)
	}
	c.now = until
}

func newLine(shape Shape) (*lineClock, *Line) {
	c := &lineClock{}
	c.lines = NewLines(c, Transmit)
	return c, c.lines.New(shape)
}

// tally counts what the ends of a pipe are told.
type tally struct{ written, received, closed int }

func (n *tally) ends() Ends {
	return Ends{
		Receive: func(data []byte) { n.received += len(data) },
		Written: func(bytes int) { n.written += bytes },
		Closed:  func() { n.closed++ },
	}
}

func (n *tally) expect(t *testing.T, want tally) {
	t.Helper()
	if *n != want {
		t.Fatalf("got %+v, want %+v", *n, want)
	}
}

func TestPipesShareTheBandwidthOfTheirLine(t *testing.T) {
	clock, line := newLine(Shape{BytesPerSecond: 200_000, Delay: time.Second})
	var a, b tally
	line.Pipe(a.ends()).Write(make([]byte, 300_000))
	line.Pipe(b.ends()).Write(make([]byte, 100_000))

	clock.run(1500 * time.Millisecond)
	a.expect(t, tally{written: 300_000, received: 50_000})
	b.expect(t, tally{written: 100_000, received: 50_000})

	clock.run(1500 * time.Millisecond)
	a.expect(t, tally{written: 300_000, received: 300_000})
}

func TestPausedReaderBlocksTheWriter(t *testing.T) {
	clock, line := newLine(Shape{BufferBytes: 1000})
	var n tally
	p := line.Pipe(n.ends())
	p.Pause()
	p.Write(make([]byte, 5000))
	p.Close()

	clock.run(time.Hour)
	n.expect(t, tally{written: 1000})
	if p.Blocked() != 4000 {
		t.Fatalf("%d bytes are blocked, want 4000", p.Blocked())
	}

	p.Resume()
	clock.run(time.Second)
	n.expect(t, tally{written: 5000, received: 5000, closed: 1})
}

func TestSilentLineHoldsBytesAndTheClose(t *testing.T) {
	clock, line := newLine(Shape{Silent: true})
	var n tally
	p := line.Pipe(n.ends())
	p.Write(make([]byte, 10))
	p.Close()

	clock.run(time.Hour)
	n.expect(t, tally{written: 10})

	line.Reshape(Shape{})
	clock.run(time.Second)
	n.expect(t, tally{written: 10, received: 10, closed: 1})
}
