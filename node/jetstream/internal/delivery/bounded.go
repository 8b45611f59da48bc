package delivery

import (
	"slices"
	"sort"

	"weir/model/consumer"
)

// A request with max_bytes, called bounded, needs a Deliver of its own, because the state machine measures the messages against its limit.
// If such requests took turns message by message, each message would cost a sync.
//
// So while a bounded request waits, the leader divides the deliverable messages evenly among the first requests of the queue. It proposes
// one Deliver for each bounded request, and one for all others, and these Delivers share a sync. A bounded request thus gets a run of
// messages. A request that gets nothing keeps its place in the queue, and comes before the others next time.
//
// The division affects only fairness and speed. All limits are enforced when the Delivers are applied.
//
// If a client leaves during the sync, no other bounded request can take over its run, so the run is released. A consumer without acks cannot
// release a message, and would lose the whole run. Its requests therefore do take turns, at the price of a sync for each message.

// dividedMessages is the number of messages that are divided at a time. Requests without max_bytes have as many in flight.
const dividedMessages = 2 * DeliverBatchMax

// runsInFlightMax takes the place of InFlightMax while a bounded request waits. It is higher, because the runs of a large fleet are short.
// The requests beyond it keep their shares, and get them with the next sync.
const runsInFlightMax = 256

// share is the number of messages that a request gets in a division.
type share struct {
	request *request
	count   int
}

// divides reports whether the consumer's messages may be divided into runs. The client of an ordered consumer reads a lost run again,
// unless the delivery has removed it from the stream. Workers that share such a consumer cannot tell that a run is lost.
func (p *puller) divides() bool {
	c := p.consumer
	if !c.withoutAcks() {
		return true
	}
	ordered := c.config.Ordered() && c.config.ClientStartsOver()
	return ordered && !p.env.RemovesConsumed(c.key.group) && !p.hasSeveralWorkers()
}

// hasSeveralWorkers reports whether the requests that a division can reach come from different connections.
func (p *puller) hasSeveralWorkers() bool {
	reached := p.waiting.all()[:min(p.waiting.len(), dividedMessages)]
	return slices.ContainsFunc(reached, func(r *request) bool { return r.client != reached[0].client })
}

// proposeTurn proposes the only Deliver in flight for a consumer that does not divide its messages. r is the request whose turn it is.
func (p *puller) proposeTurn(state consumer.Ahead, r *request, count int) {
	c := p.consumer
	if len(c.proposals) > 0 || r.busy() {
		return // the consumer is pumped again when the earlier messages are sent
	}
	if r.bounded && c.config.HeadersOnly {
		count = 1 // a later message may turn out too large, and could not be released
		if !p.measureHeaders(state, count) {
			return
		}
	}

	count = c.allowed(state, count)
	if count > 0 {
		p.proposeAlone(r, count)
	}
}

// pumpBounded proposes Delivers for a queue that has a bounded request. The Delivers in flight will take a part of the available messages.
func (p *puller) pumpBounded(state consumer.Ahead, available uint64) {
	c := p.consumer
	promised := c.promised()
	divisible := p.divisible(state, available)
	spare := min(divisible, dividedMessages) - promised
	if p.waiting.len() == 1 && promised == 0 {
		spare = DeliverBatchMax // nobody else waits, so the request may also have what is stored or acknowledged before its Deliver
	}
	if spare <= 0 || !p.measureHeaders(state, spare) {
		return
	}
	spare = c.allowed(state, spare)

	// The messages in flight are divided too. Otherwise a request that is about to get one message would lose its share of a burst.
	shares := p.divide(promised+spare, p.sharers(state, p.waiting.bounded, divisible))
	common := -c.promisedInCommon()
	for _, s := range shares {
		if !s.request.bounded {
			common += s.count
		}
	}

	for _, s := range shares {
		r := s.request
		count := min(s.count, spare)
		if !r.bounded {
			count = min(common, spare)
			common = 0
		}
		if count <= 0 || r.busy() {
			continue
		}

		var goOn bool
		if r.bounded {
			goOn = p.proposeAlone(r, count)
		} else {
			goOn = c.propose(nil, count, 0)
		}
		if !goOn || len(c.proposals) == p.bound(runsInFlightMax) {
			return
		}
		spare -= count
	}
}

// divisible returns how many of the available messages can be divided. It respects max_ack_pending, because the first request would otherwise
// get all the messages that this limit allows, and leave the other workers idle.
func (p *puller) divisible(state consumer.Ahead, available uint64) int {
	c := p.consumer
	redeliveries := max(state.NumQueued(), c.unblocked.due)
	room := max(int(state.Room()), c.promised()+c.unblocked.room)
	return int(min(available, uint64(redeliveries+room)))
}

// sharers returns how many of the waiting requests get a run in one division. If the messages last for more divisions, the others can wait
// for those. That keeps the runs long, and so spares syncs and writes to sockets.
func (p *puller) sharers(state consumer.Ahead, waiting, divisible int) int {
	// A request's share is that of the whole backlog, including the delivered part. Otherwise the runs would shrink with each division, and
	// would stay short for ever under max_ack_pending.
	delivered := state.Delivered().Consumer
	total := uint64(divisible) + delivered - min(p.caughtUpAt, delivered)
	divided := uint64(p.bound(dividedMessages))
	return max(int(uint64(waiting)*divided/max(total, divided)), p.bound(InFlightMax))
}

// divide shares out messages among the first requests of the queue. More than runs of them are bounded only if messages would be left
// over otherwise. The result is valid until the next call.
func (p *puller) divide(messages, runs int) []share {
	shares := p.shares[:0]
	wanted := 0
	for _, r := range p.waiting.all() {
		enough := runs <= 0 && wanted >= messages
		if len(shares) == messages || enough {
			break
		}
		count := p.appetite(r)
		if r.bounded {
			runs--
		} else if p.waiting.bounded > p.bound(WaitingDefaultMax) {
			count = 1 // each further message would have to search the whole queue for this request
		}
		shares = append(shares, share{request: r, count: count})
		wanted += count
	}

	p.shares = shares
	level(shares, messages)
	return shares
}

// level lowers the largest shares until their sum is at most total. If that does not come out even, the first shares get one more.
func level(shares []share, total int) {
	sumUpTo := func(most int) (sum int) {
		for _, s := range shares {
			sum += min(s.count, most)
		}
		return sum
	}
	most := sort.Search(total, func(n int) bool { return sumUpTo(n+1) > total })

	extra := total - sumUpTo(most)
	for i := range shares {
		s := &shares[i]
		if s.count > most && extra > 0 {
			s.count = most + 1
			extra--
		} else {
			s.count = min(s.count, most)
		}
	}
}

// appetite returns the most messages that one Deliver should ask for on behalf of a request.
func (p *puller) appetite(r *request) int {
	count := min(r.left, DeliverBatchMax)
	// Client libraries combine max_bytes with a batch of a million. Messages that are promised to a request and do not fit into it would
	// reach the other requests only with the next sync.
	if r.bounded && p.waiting.len() > 1 && p.meanSize > 0 {
		fitting := min(r.bytesLeft/p.meanSize, count)
		count = min(count, 2*fitting+2)
	}
	return count
}

// noteSize adds a message that was sent to a bounded request to the moving average.
func (p *puller) noteSize(size int) { p.meanSize += (size - p.meanSize) / 8 }

// proposeAlone proposes a Deliver for one request. It returns false if the requests behind that one have to wait too.
func (p *puller) proposeAlone(r *request, count int) bool {
	switch {
	case r.bounded && p.consumer.config.HeadersOnly:
		return p.proposeHeaders(r, count)
	case r.bounded && p.consumer.scopeBytes > 0:
		return p.proposeScoped(r, count)
	}
	return p.consumer.propose(r, count, r.bytesLeft)
}

// promisedInCommon is the part of promised that any request without max_bytes may get.
func (c *activeConsumer) promisedInCommon() (total int) {
	for i := range c.proposals {
		if c.proposals[i].exclusive == nil {
			total += c.proposals[i].count
		}
	}
	return total
}

// voidProposals has the messages of all Delivers in flight released. It follows the release of a request's run, which they would overtake.
// A client that has given up a fetch and fetches again would get its messages out of order, and a cumulative ack would cover the run.
func (c *activeConsumer) voidProposals() {
	if c.withoutAcks() {
		return // nothing can be released
	}
	for i := range c.proposals {
		c.proposals[i].void = true
	}
}
