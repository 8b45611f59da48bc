package delivery

import (
	"slices"
	"strings"

	"weir/model/consumer"
	"weir/model/header"
	"weir/model/jsapi"
	"weir/spec/ident"
)

// Requests of a consumer with a priority policy (ADR-42) are not equal: overflow serves some only while much waits,
// prioritized serves the most urgent first, and pinned_client serves one client alone. One Deliver is in flight at a
// time, for no more messages than the requests that qualify can take. Requests of equal rank take turns, message by message. While a request
// with max_bytes waits, each request gets a run of messages from a Deliver of its own instead (bounded.go).

// groupScanMax bounds the requests that are examined to assign the messages of one Deliver.
const groupScanMax = 1 << 16

// backlog is the state of a consumer that the thresholds of overflow requests are compared with.
type backlog struct {
	// pending counts the messages that were never delivered, queued those that are due again, unacked those that await an ack.
	pending, queued, unacked uint64
}

// The reasons for unpinning a client, as named in advisories.
const (
	UnpinnedByAdmin   = "admin"
	UnpinnedByTimeout = "timeout"
)

// pin is the client that a consumer with the policy pinned_client serves alone.
type pin struct {
	// id is the pin id that the client must send in its requests; empty if none is pinned.
	id string
	// group is the priority group of the client.
	group string
	// since is when it was pinned, until when that ends unless it asks again.
	since, until int64
	// served says that it has got a message.
	served bool
}

// terms are the priority options of a request.
type terms struct {
	group string
	// pin is the id that the request named or got.
	pin string
	// minPending and minAckPending are the thresholds at which an overflow request is served; 0 if unset.
	minPending, minAckPending int64
	// priority is 0 for the most urgent requests.
	priority int
}

func termsOf(r *jsapi.PullRequest) terms {
	return terms{group: clip(r.Group), pin: clip(r.ID), minPending: r.MinPending, minAckPending: r.MinAckPending, priority: r.Priority}
}

// termBytesMax exceeds the length of any priority group and pin id.
const termBytesMax = 32

// clip shortens a text that names nothing. A request can wait for ever, and must not hold on to a megabyte meanwhile.
func clip(text string) string {
	if len(text) > termBytesMax {
		return strings.Clone(text[:termBytesMax])
	}
	return text
}

func (p *puller) grouped() bool { return p.consumer.config.PriorityPolicy != jsapi.PriorityNone }

// admitPinned prolongs the pin of the client that makes the request, or returns the status that refuses it because another
// one is pinned.
func (p *puller) admitPinned(r *jsapi.PullRequest) (refusal string) {
	switch {
	case p.pin.id == "" || r.ID == "":
		return ""
	case r.ID != p.pin.id:
		return jsapi.StatusPinMismatch
	}
	p.pin.until = after(p.now, int64(p.consumer.config.PriorityTimeout))
	return ""
}

// pumpGroup proposes a Deliver for the requests that the priority policy serves now.
func (p *puller) pumpGroup(state consumer.Ahead, available uint64) {
	if len(p.consumer.proposals) > 0 || p.waiting.len() == 0 {
		return
	}
	p.dropUninterested(p.waiting.len())
	pins := p.consumer.config.PriorityPolicy == jsapi.PriorityPinnedClient
	if pins {
		p.dropWrongPins()
	}
	p.backlog = backlog{pending: state.NumPending(), queued: uint64(state.NumQueued()), unacked: uint64(state.NumAckPending())}
	next := p.choose(true)
	if next == nil {
		p.endNoWait() // the messages are not for any of these requests
		return
	}
	if next.busy() {
		return // How many bytes are left is known once these are sent, which pumps again.
	}
	if pins && p.pin.id == "" && next.terms.group != "" { // the client of a plain request could not name its pin
		p.pinClient(next)
	}
	if p.waiting.bounded > 0 && p.divides() {
		p.proposeRuns(state, p.divisible(state, available))
		return
	}
	most := min(uint64(next.left), p.allowance(next))
	if p.waiting.bounded > 0 {
		p.proposeTurn(state, next, int(min(most, available, DeliverBatchMax)))
		return
	}
	if !pins {
		most = p.groupAllowance()
	}
	switch count := p.consumer.allowed(state, int(min(most, available, DeliverBatchMax))); {
	case count == 0:
	case pins:
		p.proposeAlone(next, count)
	default:
		p.consumer.propose(nil, count, 0)
	}
}

// proposeRuns divides messages among the requests that the priority policy serves, and proposes a Deliver for each of them.
func (p *puller) proposeRuns(state consumer.Ahead, divisible int) {
	c := p.consumer
	messages := min(divisible, dividedMessages)
	if !p.measureHeaders(state, messages) {
		return
	}
	messages = c.allowed(state, messages)

	var short *request // the latest request that wants more than its run
	for range min(max(groupScanMax/p.waiting.len(), 1), runsInFlightMax) {
		if messages <= 0 {
			return
		}
		r, equals := p.nextForRun()
		if r == nil || r.busy() || short != nil && p.outranks(short, r) {
			return
		}

		served := len(c.proposals)
		equals = min(equals, max(p.sharers(state, served+equals, divisible)-served, 1))
		count := min((messages+equals-1)/equals, p.appetite(r), int(min(p.allowance(r), DeliverBatchMax)))
		before := c.promised()
		goOn := p.proposeAlone(r, count)
		if !goOn || !r.proposed {
			return
		}

		count = c.promised() - before
		if count < r.left {
			short = r
		}
		messages -= count
		// The run may turn out shorter, or empty, if its messages exceed max_bytes. So they count towards min_ack_pending only once they
		// are delivered, which pumps again.
		for range count {
			p.backlog.take()
		}
	}
}

// nextForRun is choose among the requests that have no Deliver yet. It also counts those of them that have the rank of the chosen one.
func (p *puller) nextForRun() (chosen *request, equals int) {
	passed := p.shares[:0]
	for _, r := range p.waiting.all() {
		switch {
		case r.proposed: // it keeps its place, because its Deliver may find nothing
		case p.allowance(r) == 0:
			if chosen == nil {
				passed = append(passed, share{request: r})
			}
		case chosen == nil || p.outranks(r, chosen):
			chosen, equals = r, 1
		case !p.outranks(chosen, r):
			equals++
		}
	}
	p.shares = passed

	if chosen != nil {
		for _, s := range passed {
			p.waiting.remove(s.request)
			p.waiting.push(s.request)
		}
	}
	return chosen, equals
}

// outranks reports whether request a has to be satisfied before b gets a message.
func (p *puller) outranks(a, b *request) bool {
	return p.consumer.config.PriorityPolicy == jsapi.PriorityPrioritized && a.terms.priority < b.terms.priority
}

// choose returns the request to be served next, or nil if all have to wait. Requests that do not qualify lose their turn.
// Requests with a bound of bytes qualify only if the messages can still be measured.
func (p *puller) choose(measured bool) (chosen *request) {
	qualifies := func(r *request) bool { return (measured || !r.bounded) && p.allowance(r) > 0 }
	if p.consumer.config.PriorityPolicy == jsapi.PriorityPrioritized {
		for _, r := range p.waiting.all() {
			if qualifies(r) && (chosen == nil || r.terms.priority < chosen.terms.priority) {
				chosen = r
			}
		}
		return chosen
	}
	at := slices.IndexFunc(p.waiting.all(), qualifies)
	if at < 0 {
		return nil
	}
	for range at {
		p.waiting.push(p.waiting.pop())
	}
	return p.waiting.all()[0]
}

// allowance returns for how many of the next messages a request qualifies.
func (p *puller) allowance(r *request) uint64 {
	t, b := &r.terms, &p.backlog
	switch p.consumer.config.PriorityPolicy {
	case jsapi.PriorityPinnedClient:
		if t.pin != p.pin.id {
			return 0
		}
	case jsapi.PriorityOverflow:
		if t.minPending <= 0 && t.minAckPending <= 0 || t.minAckPending > 0 && b.unacked >= uint64(t.minAckPending) {
			break
		}
		// The message at hand counts as pending, also if it is a redelivery.
		if t.minPending <= 0 || b.pending+1 < uint64(t.minPending) {
			return 0
		}
		return b.queued + b.pending + 1 - uint64(t.minPending)
	}
	return DeliverBatchMax
}

// groupAllowance returns how many messages are sure to find a request that qualifies.
func (p *puller) groupAllowance() uint64 {
	wanted, most := uint64(0), uint64(max(groupScanMax/p.waiting.len(), 1))
	for _, r := range p.waiting.all() {
		if allowed := p.allowance(r); allowed > 0 {
			wanted, most = wanted+uint64(min(r.left, DeliverBatchMax)), min(most, allowed)
		}
	}
	return min(wanted, most)
}

// nextInGroup takes the request out of the queue that gets the next message of a shared Deliver. It returns nil if there is none.
func (p *puller) nextInGroup() *request {
	r := p.choose(false) // a request with a bound of bytes may have come after the proposal
	if r == nil {
		return nil
	}
	p.remove(r)
	p.backlog.deliver(p.consumer.withoutAcks())
	return r
}

// deliver advances the backlog by one delivery.
func (b *backlog) deliver(withoutAcks bool) {
	if isNew := b.take(); isNew && !withoutAcks {
		b.unacked++
	}
}

// take removes the next message from those that wait, and reports whether it has never been delivered.
func (b *backlog) take() (isNew bool) {
	switch {
	case b.queued > 0:
		b.queued--
	case b.pending > 0:
		b.pending--
		return true
	}
	return false
}

// pinClient pins the client of a request.
func (p *puller) pinClient(r *request) {
	id := jsapi.EventID(p.step.Random.Uint64(), p.step.Random.Uint64())
	r.terms.pin = id
	p.pin = pin{id: id, group: r.terms.group, since: p.now, until: after(p.now, int64(p.consumer.config.PriorityTimeout))}
	p.consumer.arm(p.pin.until)
	p.env.Pinned(p.consumer.key.group, p.consumer.key.id, p.pin.group, id)
}

// dropWrongPins ends the requests that name a client which is not pinned any more.
func (p *puller) dropWrongPins() {
	wrong := func(r *request) bool { return r.terms.pin != "" && r.terms.pin != p.pin.id }
	if !slices.ContainsFunc(p.waiting.all(), wrong) {
		return
	}
	p.waiting.filter(func(r *request) bool {
		if wrong(r) {
			p.end(r, statusWrongPin)
			return false
		}
		return true
	})
}

// expirePin ends a pin whose client has not asked for messages for too long.
func (p *puller) expirePin() {
	if p.pin.id != "" && p.now >= p.pin.until {
		p.unpin(p.pin.group, UnpinnedByTimeout)
	}
}

func (p *puller) unpin(group, reason string) {
	p.pin = pin{}
	p.env.Unpinned(p.consumer.key.group, p.consumer.key.id, group, reason)
	p.consumer.mark()
}

// Unpin makes the consumer pin a client again, possibly the same one. The priority group is named in the advisory.
func (d *Dispatcher) Unpin(now int64, group ident.Group, id uint64, priorityGroup string) {
	d.now = now
	if c := d.find(group, id); c != nil {
		c.pull.unpin(priorityGroup, UnpinnedByAdmin)
	}
}

// Pin returns the id of the client that a consumer has pinned, and since when, on the clock of the Dispatcher; "" for none.
func (d *Dispatcher) Pin(group ident.Group, id uint64) (pinID string, since int64) {
	if c := d.find(group, id); c != nil {
		return c.pull.pin.id, c.pull.pin.since
	}
	return "", 0
}

// appendPin appends a header block with the id of the pinned client.
func appendPin(dst, block []byte, id string) []byte {
	return header.AppendEnd(header.AppendField(header.AppendOpen(dst, block), header.PinID, id))
}
