package crossing

import (
	"slices"

	"weir/model/marks"
	"weir/spec/assert"
)

// This file hands the MQTT messages that have arrived over a leaf connection to one destination, which is a stream or
// the table of MQTT sessions.
//
// The destination has to get each message once and in order, although any attempt may fail or go unanswered. So a
// pipeline keeps each message until the destination has committed it, and offers (sends) it again after a failure. That
// is safe because the message has a position, its number in the sender's queue, and the destination skips positions
// that it already has. A committed message is settled: it leaves the pipeline. A message may be in the pipelines of
// several destinations, and is acknowledged to its sender when all of them have settled it.
//
// A message at QoS 0 is the exception. It has no position, so the destination could not recognize a duplicate. The
// pipeline offers such a message once, and settles it without waiting for an answer.
//
// Waiting for an answer to each message would be slow, so messages are offered in batches, several of which may be in
// flight. Each offer names the message before it, and the destination refuses a message whose predecessor it lacks.
// Success for the last message of a batch therefore proves success for all earlier ones, and only the last asks for an
// answer.
//
// A failure does not say which message has caused it. So the pipeline then offers its first message alone, and doubles
// the number in flight after each success. The positions have gaps, because a destination wants only some messages:
//
//	offered    answer
//	4, 7, 9    failure
//	4          success
//	7, 9       failure
//	7          failure, which can only be due to 7

// Pipeline holds the messages that one destination has yet to commit. The caller adds them with Add, calls Offer
// whenever Due is true, and reports what becomes of each batch:
//
//	the destination has committed the batch    Succeeded
//	the batch has failed                       Rewind
//	one message will never be accepted         SoleCauseOfFailure to identify it, and then Skip in place of Rewind
//	the destination has been replaced          Restart
//
// The zero value is ready to use.
type Pipeline struct {
	// items are the messages that the destination has not confirmed, oldest first. items[:inFlight] have been offered,
	// and await an answer.
	//
	//	0 <= inFlight <= len(items)
	//	inFlight == the sum of batches[i].count
	items    []*Item
	inFlight int
	batches  []batch
	// unnumbered counts the items without a position. None of them is in flight.
	unnumbered int
	// inFlightMax bounds inFlight after a failure. At other times it is the constant unlimited.
	inFlightMax int
	// retryAt is the monotonic time before which nothing is offered.
	retryAt int64
	// waitingSince is the monotonic time of the last success, or of the first offer if none has succeeded since the
	// pipeline was empty.
	waitingSince int64
}

// NoBatch is the id of no batch. It accompanies the items that need no answer.
const NoBatch = 0

// unlimited is the Pipeline.inFlightMax of a pipeline that is not recovering from a failure.
const unlimited = 0

// recoveredInFlight is the value of Pipeline.inFlightMax from which the last failure is forgotten, and the bound is
// lifted.
const recoveredInFlight = 1 << 16

// batch stands for count consecutive items that await one answer. The caller chooses the id, by which it later names
// the batch.
type batch struct {
	id    uint64
	count int
}

// Add appends an item. The item is not acknowledged to its sender until the pipeline has settled it.
func (p *Pipeline) Add(it *Item) {
	it.retain()
	p.items = append(p.items, it)
	if !it.HasPosition() {
		p.unnumbered++
	}
}

// Empty reports whether all items are settled.
func (p *Pipeline) Empty() bool { return len(p.items) == 0 }

// HasUnoffered reports whether items wait to be offered.
func (p *Pipeline) HasUnoffered() bool { return p.inFlight < len(p.items) }

// HasUnnumbered reports whether items without a position wait to be offered.
func (p *Pipeline) HasUnnumbered() bool { return p.unnumbered > 0 }

// HasInFlight reports whether any batch awaits its answer.
func (p *Pipeline) HasInFlight() bool { return p.inFlight > 0 }

// WaitingSince returns the monotonic time since which the destination has confirmed nothing although items were
// offered, or 0.
func (p *Pipeline) WaitingSince() int64 { return p.waitingSince }

// RetryAt returns the monotonic time before which nothing is offered. That time may have passed.
func (p *Pipeline) RetryAt() int64 { return p.retryAt }

// Due reports whether Offer would offer anything.
func (p *Pipeline) Due(now int64) bool {
	if !p.HasUnoffered() || now < p.retryAt {
		return false
	}
	return p.inFlightMax == unlimited || p.inFlight < p.inFlightMax
}

// Offer calls offer for each item of the next batch. It passes batchID with the item that must ask for an answer, and
// NoBatch with the others. The caller reports that answer by Succeeded or Rewind, but not during this call. Due must be
// true.
func (p *Pipeline) Offer(now int64, batchID uint64, offer func(it *Item, batchID uint64)) {
	assert.True(p.Due(now) && batchID != NoBatch, "a batch is offered when it is due, and has an id")
	start, end := p.inFlight, len(p.items)
	if p.inFlightMax != unlimited {
		end = min(end, p.inFlightMax)
	}
	next := p.items[start:end]

	answerIndex, predecessor := lastWithPosition(next), p.lastInFlight()
	for i, it := range next {
		it.After = predecessor
		if i == answerIndex {
			offer(it, batchID)
		} else {
			offer(it, NoBatch)
		}
		if it.HasPosition() {
			predecessor = it.At
		} else {
			it.release()
			p.unnumbered--
		}
	}

	// Only the items with a position stay in the pipeline, and await the answer.
	awaiting := slices.DeleteFunc(p.items[start:end], func(it *Item) bool { return !it.HasPosition() })
	p.items = slices.Delete(p.items, start+len(awaiting), end)
	if len(awaiting) > 0 {
		p.addBatch(batch{id: batchID, count: len(awaiting)}, now)
	}
}

// OfferUnnumbered calls offer for each item without a position, oldest first, and settles those items. They overtake
// the others, which stay as they are. Due need not be true.
func (p *Pipeline) OfferUnnumbered(offer func(it *Item)) {
	// The search begins at the end, so that it does not pass a long backlog again for each new item.
	start := len(p.items)
	for p.unnumbered > 0 {
		start--
		if !p.items[start].HasPosition() {
			p.unnumbered--
		}
	}

	for _, it := range p.items[start:] {
		if !it.HasPosition() {
			offer(it)
			it.release()
		}
	}
	staying := slices.DeleteFunc(p.items[start:], func(it *Item) bool { return !it.HasPosition() })
	p.items = p.items[:start+len(staying)]
}

// lastInFlight returns the position of the last item in flight. If none is in flight, it returns the zero position: all
// earlier items are settled, so the next one needs no predecessor.
func (p *Pipeline) lastInFlight() marks.Position {
	if p.inFlight == 0 {
		return marks.Position{}
	}
	return p.items[p.inFlight-1].At
}

// lastWithPosition returns the index of the last item that has a position, or -1.
func lastWithPosition(items []*Item) int {
	for i, it := range slices.Backward(items) {
		if it.HasPosition() {
			return i
		}
	}
	return -1
}

// addBatch records that the next items are in flight.
func (p *Pipeline) addBatch(b batch, now int64) {
	p.batches = append(p.batches, b)
	p.inFlight += b.count
	if p.waitingSince == 0 {
		p.waitingSince = now
	}
}

// find returns the index of a batch in batches, or -1.
func (p *Pipeline) find(batchID uint64) int {
	return slices.IndexFunc(p.batches, func(b batch) bool { return b.id == batchID })
}

// Awaits reports whether a batch awaits its answer.
func (p *Pipeline) Awaits(batchID uint64) bool { return p.find(batchID) >= 0 }

// SoleCauseOfFailure returns the item that must have caused the failure of a batch, or nil if several items may have.
// The batch has to be the oldest in flight, and to consist of that item. Call it before Rewind or Skip, which forget
// the batch.
func (p *Pipeline) SoleCauseOfFailure(batchID uint64) *Item {
	if p.find(batchID) == 0 && p.batches[0].count == 1 {
		return p.items[0]
	}
	return nil
}

// Succeeded settles a batch that the destination has committed, and all batches before it. It ignores NoBatch, and the
// id of a batch that Rewind or Restart has forgotten.
func (p *Pipeline) Succeeded(batchID uint64, now int64) {
	at := p.find(batchID)
	if at < 0 {
		return
	}
	count := 0
	for _, b := range p.batches[:at+1] {
		count += b.count
	}
	p.batches = p.batches[at+1:]
	p.inFlight -= count
	assert.True(p.inFlight >= 0, "the items of a batch are in flight", uint64(count))
	p.settle(count, now)

	if p.inFlightMax != unlimited {
		p.relaxBound()
	}
}

// relaxBound doubles the bound that a failure has set, or lifts it once the pipeline has recovered.
func (p *Pipeline) relaxBound() {
	p.inFlightMax *= 2
	if p.inFlightMax >= recoveredInFlight || p.Empty() {
		p.inFlightMax = unlimited
	}
}

// Skip settles the first item, which the destination will never take. Later items name it as their predecessor, so they
// are offered again.
func (p *Pipeline) Skip(now int64) {
	p.Rewind(now)
	p.settle(1, now)
}

// settle removes the first count items, so that this pipeline no longer holds up their acks.
func (p *Pipeline) settle(count int, now int64) {
	for _, it := range p.items[:count] {
		it.release()
	}
	clear(p.items[:count])
	p.items, p.waitingSince = p.items[count:], now
	if p.Empty() {
		p.items, p.batches, p.waitingSince = nil, nil, 0
	}
}

// Rewind forgets all batches after a failure. The first item is offered again, alone, at the monotonic time retryAt.
func (p *Pipeline) Rewind(retryAt int64) {
	p.inFlight, p.batches = 0, nil
	p.inFlightMax, p.retryAt = 1, retryAt
}

// Restart forgets all batches when no item is to blame, as after a change of the destination. All items may be offered
// again at once.
func (p *Pipeline) Restart() {
	p.inFlight, p.batches = 0, nil
	p.inFlightMax, p.retryAt, p.waitingSince = unlimited, 0, 0
}
