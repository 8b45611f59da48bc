package fairshare

import "cmp"

// RunningMax is the default of Gate.Width.
const RunningMax = 16

// Gate limits how many requests of each account are in progress, and starts the others in order of arrival. It is for requests that hold
// much more than they were sent, such as pages of lists, batches of messages and scans of subjects. The zero value is ready to use.
type Gate struct {
	// Width bounds the requests of one account that have passed and not ended; 0 means RunningMax.
	Width int
	// Capacity bounds those that wait; 0 means WaitingMax. Overflowed, if not nil, is called for each request that is dropped.
	Capacity   int
	Overflowed func(account string)

	accounts map[string]*passage // only those with a request in progress
}

// passage is one account's use of a Gate.
type passage struct {
	line
	running int
}

// Enter calls start, at once or from a later Leave, when the account may run another request. bytes is the memory held until then.
// Enter returns false, and drops start, if too much is waiting.
func (g *Gate) Enter(account string, bytes int, start func()) bool {
	p := g.accounts[account]
	if p == nil {
		if g.accounts == nil {
			g.accounts = map[string]*passage{}
		}
		p = &passage{}
		g.accounts[account] = p
	}
	if p.running == cmp.Or(g.Width, RunningMax) {
		queued := p.push(g.Capacity, bytes, start)
		if !queued && g.Overflowed != nil {
			g.Overflowed(account)
		}
		return queued
	}
	p.running++
	start()
	return true
}

// Leave ends a request and starts the next one of the account. Each request that was started calls it exactly once.
func (g *Gate) Leave(account string) {
	p := g.accounts[account]
	if !p.empty() {
		p.pop()()
		return
	}
	p.running--
	if p.running == 0 {
		delete(g.accounts, account)
	}
}

// Busy returns the number of accounts that have a request in progress.
func (g *Gate) Busy() int { return len(g.accounts) }
