package msgget

const (
	// RunningMax bounds the batches in progress for one account. Each holds a search and the messages that it has read.
	RunningMax = 16
	// waitingMax and waitingBytesMax bound the requests that wait behind them. A single request may exceed the bytes.
	waitingMax      = 4096
	waitingBytesMax = 4 << 20
)

// Queue limits the batches in progress for each account, and starts the others in order of arrival. The zero value is ready to use.
type Queue struct {
	lines map[string]*line // only accounts with a batch in progress
}

// line holds the batches of one account.
type line struct {
	running int
	waiting []waiter
	bytes   int // of the waiting requests
}

type waiter struct {
	get   *Get
	start func(Stream)
}

// enter calls start once the account has room for another batch and it is the account's turn, or refuses the request.
func (q *Queue) enter(g *Get, start func(Stream)) {
	l := q.lines[g.Entry.Account]
	if l == nil {
		if q.lines == nil {
			q.lines = map[string]*line{}
		}
		l = &line{}
		q.lines[g.Entry.Account] = l
	}
	switch {
	case l.running < RunningMax:
		l.running++
		g.running = true
		g.inTurn(start)
	case len(l.waiting) >= waitingMax || len(l.waiting) > 0 && l.bytes+g.RequestBytes > waitingBytesMax:
		g.overloaded()
	default:
		l.waiting = append(l.waiting, waiter{g, start})
		l.bytes += g.RequestBytes
	}
}

// leave passes the place of a finished batch to the next one. It does nothing if g has no place.
func (q *Queue) leave(g *Get) {
	if !g.running {
		return
	}
	g.running = false
	l := q.lines[g.Entry.Account]
	if len(l.waiting) == 0 {
		if l.running--; l.running == 0 {
			delete(q.lines, g.Entry.Account)
		}
		return
	}
	next := l.waiting[0]
	l.waiting[0] = waiter{}
	l.waiting, l.bytes = l.waiting[1:], l.bytes-next.get.RequestBytes
	next.get.running = true
	next.get.later(next.start)
}
