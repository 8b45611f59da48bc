package fairshare

const (
	// RunningMax bounds the requests of one account that have passed a Gate and not ended.
	RunningMax = 16
	// gateBytesMax bounds the size of the requests of one account that wait at a Gate. A single request may be larger.
	gateBytesMax = 4 << 20
)

// Gate limits how many requests of each account are in progress, and starts the others in order of arrival. It is for requests that collect
// much more than they were sent, such as pages of lists and batches of messages. The zero value is ready to use.
type Gate struct {
	lines map[string]*gateLine // only accounts with a request in progress
}

type gateLine struct {
	running int
	waiting []work
	bytes   int // of the waiting requests
}

// Enter calls start, at once or from a later Leave, when the account has room for another request. bytes is the memory held until then.
// Enter returns false, and drops start, if too much is waiting.
func (g *Gate) Enter(account string, bytes int, start func()) bool {
	l := g.lines[account]
	if l == nil {
		if g.lines == nil {
			g.lines = map[string]*gateLine{}
		}
		l = &gateLine{}
		g.lines[account] = l
	}
	switch {
	case l.running < RunningMax:
		l.running++
		start()
	case len(l.waiting) >= WaitingMax || len(l.waiting) > 0 && l.bytes+bytes > gateBytesMax:
		return false
	default:
		l.waiting = append(l.waiting, work{start, bytes})
		l.bytes += bytes
	}
	return true
}

// Leave ends a request and starts the next one of the account. Each request that was started calls it exactly once.
func (g *Gate) Leave(account string) {
	l := g.lines[account]
	if len(l.waiting) == 0 {
		if l.running--; l.running == 0 {
			delete(g.lines, account)
		}
		return
	}
	next := l.waiting[0]
	l.waiting[0] = work{}
	l.waiting, l.bytes = l.waiting[1:], l.bytes-next.bytes
	next.do()
}
