package network

import "time"

// Ends are the writer and the reader of a pipe. Their functions run in events of their own, never within a method of the pipe.
type Ends struct {
	// Receive gives bytes to the reader, which may keep them. They are cut anywhere.
	Receive func(data []byte)
	// Written, unless nil, tells the writer that n more bytes have found room in the buffers.
	Written func(n int)
	// Closed, unless nil, tells the reader that the writer has closed the pipe and all its bytes have been received.
	Closed func()
}

// Pipe is one direction of a TCP connection over a Line.
type Pipe struct {
	line *Line
	ends Ends

	// unread is what was written and not yet received. The counts are lengths of its prefixes: arrived <= transmitted <= buffered.
	unread                         []byte
	arrived, transmitted, buffered int

	closing, closeSent, closeArrived bool
	aborted                          bool

	paused       bool
	stalledUntil int64
	hasTurn      bool // it is in Line.turns
	scheduled    bool // a call of advance is
}

// Pipe opens a connection over the line.
func (l *Line) Pipe(ends Ends) *Pipe { return &Pipe{line: l, ends: ends} }

// Write copies data and sends it. What the buffers cannot hold waits at the writer; see Blocked.
func (p *Pipe) Write(data []byte) {
	if !p.closing && !p.aborted {
		p.unread = append(p.unread, data...)
		p.schedule()
	}
}

// Blocked returns how many written bytes have found no room in the buffers. A real writer would block while there are any.
func (p *Pipe) Blocked() int { return max(len(p.unread)-max(p.buffered, p.line.shape.buffer()), 0) }

// Unread returns how many written bytes the reader has not received.
func (p *Pipe) Unread() int { return len(p.unread) }

// Close ends the pipe after the bytes that were written.
func (p *Pipe) Close() {
	p.closing = true
	p.schedule()
}

// DropBlocked discards the bytes that wait at the writer, as the end of its process does. Close should follow.
func (p *Pipe) DropBlocked() { p.unread = p.unread[:len(p.unread)-p.Blocked()] }

// Abort discards everything. Neither end hears of the pipe again.
func (p *Pipe) Abort() { *p = Pipe{line: p.line, aborted: true} }

// Pause stops the reader until Resume.
func (p *Pipe) Pause() { p.paused = true }

// Resume ends Pause.
func (p *Pipe) Resume() {
	p.paused = false
	p.schedule()
}

// Stall stops the reader for a time.
func (p *Pipe) Stall(d time.Duration) {
	p.stalledUntil = p.now() + int64(d)
	p.line.lines.at(p.stalledUntil, p.advance)
}

func (p *Pipe) now() int64 { return p.line.lines.clock.Now() }

func (p *Pipe) schedule() {
	if !p.scheduled {
		p.scheduled = true
		p.line.lines.at(p.now(), p.advance)
	}
}

func (p *Pipe) reading() bool { return !p.paused && p.now() >= p.stalledUntil }

// advance lets the reader read and the writer fill the room that this makes.
func (p *Pipe) advance() {
	p.scheduled = false

	for p.arrived > 0 && p.reading() {
		n := min(p.arrived, largestSegment)
		data := p.unread[:n:n]
		p.unread = p.unread[n:]
		p.arrived, p.transmitted, p.buffered = p.arrived-n, p.transmitted-n, p.buffered-n
		p.ends.Receive(data)
	}
	if p.closeArrived && p.reading() {
		closed := p.ends.Closed
		p.Abort()
		if closed != nil {
			closed()
		}
	}

	n := len(p.unread) - p.Blocked() - p.buffered
	p.buffered += n
	p.takeTurn()
	if n > 0 && p.ends.Written != nil {
		p.ends.Written(n)
	}
}

func (p *Pipe) closeIsNext() bool {
	return p.closing && !p.closeSent && p.transmitted == len(p.unread)
}

// takeTurn queues the pipe at its line if it has something to transmit.
func (p *Pipe) takeTurn() {
	if !p.hasTurn && (p.transmitted < p.buffered || p.closeIsNext()) {
		p.hasTurn = true
		p.line.turns = append(p.line.turns, p)
		p.line.start()
	}
}

// nextSegment uses a turn. It returns the size of the segment and whether the pipe ends with it.
func (p *Pipe) nextSegment(limit int) (n int, last bool) {
	n = min(p.buffered-p.transmitted, limit)
	p.transmitted += n
	last = p.closeIsNext()
	p.closeSent = p.closeSent || last

	p.hasTurn = false
	p.takeTurn()
	return n, last
}

func (p *Pipe) arrive(n int, last bool) {
	if !p.aborted {
		p.arrived += n
		p.closeArrived = last
		p.advance()
	}
}
