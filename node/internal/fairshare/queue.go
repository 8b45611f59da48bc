package fairshare

// This file schedules expensive requests fairly among accounts.
//
// The engine runs under one lock, so a large response delays all clients. Each step therefore has a small budget for such work, and the
// rest runs in later steps, round robin by account. While others are active, an account that exceeds its share must pause (package fairshare).
// Occasional requests run immediately.
//
// Costs are estimates that the caller derives from sizes, so equal inputs give equal runs. A real server also supplies the
// rests that follow from measured times (Turns.Measured), which catch what the estimates miss.

const (
	// pause is the ratio of pause to work while other accounts are active. It is high because this work is not urgent.
	pause = 3
	// stepNanos is how much such work one step does. The piece that exceeds it is still done.
	stepNanos = int64(1e6)
	// pieceNanos is the minimum charge for a piece of work.
	pieceNanos = int64(20e3)
	// DeliveryNanos is the charge for one delivery: about a third of its real cost, to offset the pause ratio.
	DeliveryNanos = int64(2500)
	// WaitingMax bounds the pieces of work that wait for one account.
	WaitingMax = 4096
	// BytesMax bounds the memory that they hold, in bytes. One piece may hold more when no other waits.
	BytesMax = 16 << 20
)

// queue is the work queue of one account.
type queue struct {
	account string
	waiting []work
	bytes   int // held by what waits
	// heldUntil is the end of the measured rest that the next piece waits for, 0 before it was looked up. It is not extended, so the
	// line advances even if other work keeps the account in debt.
	heldUntil int64
}

// work is a deferred function and the memory that it retains.
type work struct {
	do    func()
	bytes int
}

// Queue holds the work queues of all accounts. The zero value is ready to use.
type Queue struct {
	// Measured, if not nil, returns how many nanoseconds an account has to rest according to the real clock.
	Measured func(account string) int64

	shares Usage
	of     map[string]*queue
	queues []*queue // those with work that waits, in the order of their turns
	spent  int64    // by this step
}

func (t *Queue) queue(account string) *queue {
	l := t.of[account]
	if l == nil {
		if t.of == nil {
			t.of = map[string]*queue{}
		}
		l = &queue{account: account}
		t.of[account] = l
	}
	return l
}

// Serve marks an account as active, so that others must leave time for it.
func (t *Queue) Serve(account string, now int64) { t.shares.Charge(account, now, 0) }

// Over reports whether this step has no time left for such work.
func (t *Queue) Over() bool { return t.spent >= stepNanos }

// Rest returns how many nanoseconds the account has to wait before anything is done for it that is not urgent.
func (t *Queue) Rest(account string, now int64) int64 { return t.shares.Rest(account, now) }

// Alone reports whether no other account was served lately.
func (t *Queue) Alone(account string, now int64) bool { return !t.shares.Shared(account, now) }

// Charge records nanos of work for the account.
func (t *Queue) Charge(account string, now, nanos int64) {
	t.spent += nanos
	t.shares.Pause = pause
	t.shares.Charge(account, now, nanos)
}

// EndStep resets the step's budget.
func (t *Queue) EndStep() { t.spent = 0 }

// Ready reports whether the account may work in this step: budget is left, it is not paused, and its queue is empty.
func (t *Queue) Ready(account string, now int64) bool {
	return t.spent < stepNanos && len(t.queue(account).waiting) == 0 && t.shares.Rest(account, now) == 0 &&
		(t.Measured == nil || t.Measured(account) == 0)
}

// wait returns how many nanoseconds the next piece of a line has to wait.
func (t *Queue) wait(l *queue, now int64) int64 {
	if l.heldUntil == 0 && t.Measured != nil {
		if rest := t.Measured(l.account); rest > 0 {
			l.heldUntil = now + rest
		}
	}
	return max(t.shares.Rest(l.account, now), l.heldUntil-now)
}

// Add queues do, which retains the given bytes, for the account's next turn. It returns false, and drops do, if the queue is full.
func (t *Queue) Add(account string, bytes int, do func()) bool {
	l := t.queue(account)
	if len(l.waiting) >= WaitingMax || len(l.waiting) > 0 && l.bytes+bytes > BytesMax {
		return false
	}
	if len(l.waiting) == 0 {
		t.queues = append(t.queues, l)
	}
	l.waiting = append(l.waiting, work{do, bytes})
	l.bytes += bytes
	return true
}

// Next is the earliest time at which Run finds something to do; false when nothing waits.
func (t *Queue) Next(now int64) (at int64, waits bool) {
	for i, l := range t.queues {
		if free := now + t.wait(l, now); i == 0 || free < at {
			at = free
		}
	}
	return at, len(t.queues) > 0
}

// Run runs queued work round robin until the step's budget is spent, skipping paused accounts.
func (t *Queue) Run(now int64) {
	for t.spent < stepNanos {
		before := t.spent
		if !t.runOne(now) {
			return
		}
		t.spent = max(t.spent, before+pieceNanos)
	}
}

func (t *Queue) runOne(now int64) bool {
	for i, l := range t.queues {
		if t.wait(l, now) > 0 {
			continue
		}
		next := l.waiting[0]
		l.waiting[0] = work{}
		l.waiting = l.waiting[1:]
		l.bytes -= next.bytes
		l.heldUntil = 0
		t.queues = append(t.queues[:i], t.queues[i+1:]...)
		if len(l.waiting) > 0 {
			t.queues = append(t.queues, l)
		} else {
			l.waiting = nil
		}
		next.do()
		return true
	}
	return false
}
