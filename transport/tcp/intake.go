package tcp

import (
	"slices"
	"sync"
	"time"
)

// A server can pause a publisher only after it has read a whole message, so a thousand clients could make it hold a thousand large messages.
// An Intake prevents that. A connection claims the size of a large message before it reads the bulk of it, and is not read until the claim
// fits. The claim lasts until the message has been handled and the connection is no longer paused for it.
//
// A client that stalls in the middle of a message keeps its claim, and a few such clients would block all others. So one claim at a time may
// go beyond the limit. The next one may do so as soon as that claim ends, or once it has lasted too long. These turns go alternately to the
// oldest and to the newest waiting claim, so that a new client does not have to wait behind a long row of stalled ones.

const (
	// A message is large if no single read can bring it.
	largeBytes = ReadBufferMax
	// earnestBytes of a large message are read without a claim, so that a client which only announces a message claims nothing.
	earnestBytes = 16 << 10

	// stalledTurn is how long a turn beyond the limit lasts. congestedTurn replaces it while the claims wait for the server rather than for
	// their clients, since more messages would then only add to a queue.
	stalledTurn   = 250 * time.Millisecond
	congestedTurn = 2 * time.Second

	// leafHeadStart is how much earlier the claim of a leaf connection counts as made. All clients of the other server wait behind its message,
	// and that server closes a link which is not read for long.
	leafHeadStart = 10 * time.Second
)

// Intake bounds the memory of the large messages that the connections of a server receive. It is safe for concurrent use.
type Intake struct {
	limit int

	mu sync.Mutex
	// claimed is the sum of the granted claims, and arrived the part of it whose messages are complete.
	claimed, arrived int
	waiting          []*claim // ascending by madeAt
	// beyond is the claim that has the turn beyond the limit, or nil. It got the turn at beyondAt.
	beyond   *claim
	beyondAt time.Time
	// newestNext says to which end of waiting the next turn goes.
	newestNext bool
	timer      *time.Timer // ends the turn; nil until a claim has had to wait
}

// NewIntake returns an Intake for that many bytes.
func NewIntake(limit int) *Intake { return &Intake{limit: limit} }

// Bytes returns the size of the messages that are being received, or for which their senders are paused.
func (in *Intake) Bytes() int {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.claimed
}

// claim is what one connection has of an Intake. Its reader owns it, but changes it under Intake.mu.
type claim struct {
	intake *Intake // nil: the connection claims nothing
	report func(bytes int)

	bytes    int  // 0 between two claims
	complete bool // the message has arrived
	madeAt   time.Time
	granted  chan struct{} // holds one value, so that granting never blocks

	// untrimmed is set while the parser may have memory of a message that has been handled. Only the reader uses it.
	untrimmed bool
}

// UseIntake makes the connection claim the memory for large messages. report is called with the size of a message that has to wait, and
// with 0 after the wait. UseIntake must be called before Serve.
func (c *Conn) UseIntake(in *Intake, report func(bytes int)) {
	c.claim = claim{intake: in, report: report}
}

// partialParser is the parser of any protocol.
type partialParser interface {
	Partial() (size, arrived int)
	HeldBytes() int
}

// awaitMemory precedes each read. It ends the claim for the last message, and blocks until there is memory for the present one. trim must
// free the memory that the parser has kept from earlier messages.
func (c *Conn) awaitMemory(parser partialParser, trim func()) {
	own := &c.claim
	if own.complete {
		own.end()
	}
	if own.intake == nil || own.bytes > 0 {
		return
	}

	size, arrived := parser.Partial()
	if size <= largeBytes || arrived < earnestBytes {
		// A parser has two buffers. Trimming copies what is incomplete, which for a large CONNECT must not happen with each read.
		if own.untrimmed && parser.HeldBytes() > 2*largeBytes {
			own.untrimmed = false
			trim()
		}
		return
	}

	madeAt := time.Now()
	if c.Leaf() {
		madeAt = madeAt.Add(-leafHeadStart)
	}
	own.begin(size, madeAt)
	select {
	case <-own.granted:
	default:
		trim()
		own.report(size)
		// A connection that is closed meanwhile waits for its turn all the same. Its next read then fails, which ends the claim.
		<-own.granted
		own.report(0)
	}
}

// begin puts the claim in line, where it may be granted at once.
func (c *claim) begin(bytes int, madeAt time.Time) {
	in := c.intake
	in.mu.Lock()
	defer in.mu.Unlock()
	if c.granted == nil {
		c.granted = make(chan struct{}, 1)
	}
	c.bytes, c.madeAt = bytes, madeAt

	place := len(in.waiting)
	for place > 0 && in.waiting[place-1].madeAt.After(madeAt) {
		place--
	}
	in.waiting = slices.Insert(in.waiting, place, c)
	in.grant()
}

// noteComplete records that a message has arrived, which is that of the claim if there is one.
func (c *claim) noteComplete() {
	c.untrimmed = true
	if c.bytes == 0 || c.complete {
		return
	}
	c.intake.mu.Lock()
	defer c.intake.mu.Unlock()
	c.complete = true
	c.intake.arrived += c.bytes
}

// end gives up a granted claim, if there is one.
func (c *claim) end() {
	if c.bytes == 0 {
		return
	}
	in := c.intake
	in.mu.Lock()
	defer in.mu.Unlock()
	in.claimed -= c.bytes
	if c.complete {
		in.arrived -= c.bytes
	}
	if in.beyond == c {
		in.beyond = nil
	}
	c.bytes, c.complete = 0, false
	in.grant()
}

// grant grants the claims that fit, in order, and one more if the turn beyond the limit is free. mu is held.
func (in *Intake) grant() {
	for len(in.waiting) > 0 && in.claimed+in.waiting[0].bytes <= in.limit {
		in.grantAt(0)
	}
	if len(in.waiting) > 0 && in.restOfTurn() <= 0 {
		place := 0
		if in.newestNext {
			place = len(in.waiting) - 1
		}
		in.newestNext = !in.newestNext
		in.beyond, in.beyondAt = in.waiting[place], time.Now()
		in.grantAt(place)
	}

	switch {
	case len(in.waiting) == 0:
	case in.timer == nil:
		in.timer = time.AfterFunc(in.restOfTurn(), in.endTurn)
	default:
		in.timer.Reset(in.restOfTurn())
	}
}

func (in *Intake) grantAt(place int) {
	c := in.waiting[place]
	in.waiting = slices.Delete(in.waiting, place, place+1)
	in.claimed += c.bytes
	c.granted <- struct{}{}
}

// restOfTurn returns how much longer the turn beyond the limit is taken. mu is held.
func (in *Intake) restOfTurn() time.Duration {
	switch {
	case in.beyond == nil:
		return 0
	case in.arrived >= in.limit/2:
		return congestedTurn - time.Since(in.beyondAt)
	}
	return stalledTurn - time.Since(in.beyondAt)
}

func (in *Intake) endTurn() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.grant()
}
