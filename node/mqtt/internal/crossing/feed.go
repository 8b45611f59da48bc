package crossing

import (
	"math"
	"slices"

	"weir/model/marks"
	"weir/spec/assert"
)

// Feed offers messages to one state machine with marks: a stream, or the sessions. Each offer names the one before it, so a message is taken
// only if all earlier ones were. The answer to the last message of a batch therefore stands for the whole batch, and no other needs one.
//
// A failure does not say which message has failed. So the feed begins again with its first message alone, and offers twice as many after
// each success. The zero value is ready to use.
type Feed struct {
	// The first offered of the items are in batches, which await their answers.
	items   []*Item
	offered int
	batches []batch
	// limit is how many items may be offered at once, or 0 for all. retryAt is the monotonic time before which none is.
	limit   int
	retryAt int64
	// waitsSince is the monotonic time of the last success, or of the first offer after it if that is later. It is 0 without items.
	waitsSince int64
}

type batch struct {
	token uint64
	count int
}

// Add adds an item of an Inbox.
func (f *Feed) Add(it *Item) {
	it.countFeed(1)
	f.items = append(f.items, it)
}

// Empty reports whether all items are settled.
func (f *Feed) Empty() bool { return len(f.items) == 0 }

// Unoffered reports whether items wait for their turn.
func (f *Feed) Unoffered() bool { return f.offered < len(f.items) }

// Offered reports whether any batch awaits its answer.
func (f *Feed) Offered() bool { return f.offered > 0 }

// WaitsSince returns the monotonic time since which items wait without a success, or 0.
func (f *Feed) WaitsSince() int64 { return f.waitsSince }

// Due reports whether Offer would offer anything.
func (f *Feed) Due(now int64) bool {
	return f.Unoffered() && now >= f.retryAt && (f.limit == 0 || f.offered < f.limit)
}

// Offer calls offer for each item of the next batch, with token for the one that needs an answer, and with 0 for the others. The caller
// must not answer during the call. An item without a number is offered once, and then counts as settled.
func (f *Feed) Offer(now int64, token uint64, offer func(it *Item, token uint64)) {
	assert.True(f.Due(now) && token != 0, "a batch is offered when it is due")
	end := len(f.items)
	if f.limit != 0 {
		end = min(end, f.limit)
	}
	answered := end - 1
	for answered >= f.offered && f.items[answered].At.Number == 0 {
		answered--
	}

	kept := f.offered
	for i, it := range f.items[f.offered:end] {
		it.After = marks.Position{}
		if kept > 0 {
			it.After = f.items[kept-1].At
		}
		if f.offered+i == answered {
			offer(it, token)
		} else {
			offer(it, 0)
		}

		if it.At.Number == 0 {
			it.countFeed(-1)
		} else {
			f.items[kept] = it
			kept++
		}
	}

	f.items = slices.Delete(f.items, kept, end)
	if kept > f.offered {
		f.batches = append(f.batches, batch{token: token, count: kept - f.offered})
		f.offered = kept
		if f.waitsSince == 0 {
			f.waitsSince = now
		}
	}
}

func (f *Feed) find(token uint64) int {
	return slices.IndexFunc(f.batches, func(b batch) bool { return b.token == token })
}

// Awaits reports whether a batch awaits its answer.
func (f *Feed) Awaits(token uint64) bool { return f.find(token) >= 0 }

// Alone returns the item of a batch if no other item can be why it has failed, and otherwise nil.
func (f *Feed) Alone(token uint64) *Item {
	if f.find(token) == 0 && f.batches[0].count == 1 {
		return f.items[0]
	}
	return nil
}

// Succeeded settles a batch and those before it. It ignores a token that no batch has.
func (f *Feed) Succeeded(token uint64, now int64) {
	at := f.find(token)
	if at < 0 {
		return
	}
	count := 0
	for _, b := range f.batches[:at+1] {
		count += b.count
	}
	f.batches = f.batches[at+1:]
	f.offered -= count
	f.settle(count, now)

	if f.limit *= 2; f.limit > math.MaxUint16 || f.Empty() {
		f.limit = 0
	}
}

// Skip gives up the first item, which will never be taken. Later ones that name it have to be offered again.
func (f *Feed) Skip(now int64) {
	f.Rewind(now)
	f.settle(1, now)
}

func (f *Feed) settle(count int, now int64) {
	for _, it := range f.items[:count] {
		it.countFeed(-1)
	}
	clear(f.items[:count])
	f.items, f.waitsSince = f.items[count:], now
	if f.Empty() {
		f.items, f.batches, f.waitsSince = nil, nil, 0
	}
}

// Rewind forgets the batches after a failure. The first item is offered again from a monotonic time on.
func (f *Feed) Rewind(retryAt int64) {
	f.offered, f.batches = 0, nil
	f.limit, f.retryAt = 1, retryAt
}

// Restart is Rewind for batches that have been lost without a failure. All items may be offered again at once.
func (f *Feed) Restart() {
	f.Rewind(0)
	f.limit, f.waitsSince = 0, 0
}
