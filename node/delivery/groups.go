package delivery

import (
	"slices"

	"weir/model/consumer"
	"weir/model/header"
	"weir/model/jsapi"
)

// Requests of a consumer with a priority policy (ADR-42) are not equal: overflow serves some only while much waits,
// prioritized serves the most urgent first, and pinned_client serves one client alone. So each Deliver is proposed for one
// request, which is chosen when there is something to deliver, and what it brings goes to no other.

// The reasons for which a client is pinned no longer, as advisories name them.
const (
	UnpinnedByAdmin   = "admin"
	UnpinnedByTimeout = "timeout"
)

// pin is the client that a consumer with the policy pinned_client serves alone.
type pin struct {
	// id is what the client has to name in its requests; empty when none is pinned.
	id string
	// group is the priority group of the client.
	group string
	// since is when it was pinned, until when that ends unless it asks again.
	since, until int64
	// served says that it has got a message.
	served bool
}

// terms are what a request says about its priority.
type terms struct {
	group string
	// pin is the id that the request named or got.
	pin string
	// minPending and minAckPending are from how many messages on an overflow request is served; 0: no such condition.
	minPending, minAckPending int64
	// priority is 0 for the most urgent requests.
	priority int
}

func termsOf(r *jsapi.PullRequest) terms {
	return terms{group: r.Group, pin: r.ID, minPending: r.MinPending, minAckPending: r.MinAckPending, priority: r.Priority}
}

func (p *puller) grouped() bool { return p.line.config.PriorityPolicy != jsapi.PriorityNone }

// admitPinned prolongs the pin of the client that makes the request, or returns the status that refuses it because another
// one is pinned.
func (p *puller) admitPinned(r *jsapi.PullRequest) (refusal string) {
	switch {
	case p.pin.id == "" || r.ID == "":
		return ""
	case r.ID != p.pin.id:
		return jsapi.StatusPinMismatch
	}
	p.pin.until = after(p.now, int64(p.line.config.PriorityTimeout))
	return ""
}

// pumpGroup proposes a Deliver for the request whose turn it is.
func (p *puller) pumpGroup(state *consumer.State, available uint64) {
	if len(p.line.proposals) > 0 || p.waiting.len() == 0 {
		return
	}
	p.dropUninterested(p.waiting.len())
	if p.line.config.PriorityPolicy == jsapi.PriorityPinnedClient {
		p.dropWrongPins()
	}
	r, most := p.choose(state)
	if r == nil || r.bounded && r.unsent > 0 {
		return // How many bytes are left is known once these are sent, which pumps again.
	}
	if p.line.config.PriorityPolicy == jsapi.PriorityPinnedClient && p.pin.id == "" {
		p.pinClient(r)
	}
	if count := p.line.pace.replaying(state, min(r.left, int(min(most, available, DeliverBatchMax)))); count > 0 {
		p.proposeAlone(r, count)
	}
}

// choose returns the request to be served next and how many messages it may get at most, nil when all have to wait.
func (p *puller) choose(state *consumer.State) (chosen *request, most uint64) {
	for _, r := range p.waiting.all() {
		switch p.line.config.PriorityPolicy {
		case jsapi.PriorityOverflow:
			if most := overflowing(&r.terms, state); most > 0 {
				return r, most
			}
		case jsapi.PriorityPinnedClient:
			if r.terms.pin == p.pin.id {
				return r, DeliverBatchMax
			}
		default:
			if chosen == nil || r.terms.priority < chosen.terms.priority {
				chosen, most = r, DeliverBatchMax
			}
		}
	}
	return chosen, most
}

// overflowing is how many messages an overflow request may get now: those that are pending above its threshold, or any
// number when enough wait to be acknowledged, or without a threshold.
func overflowing(t *terms, state *consumer.State) uint64 {
	pending, least := state.NumPending(), uint64(max(t.minPending, 0))
	switch {
	case t.minPending <= 0 && t.minAckPending <= 0, t.minAckPending > 0 && int64(state.NumAckPending()) >= t.minAckPending:
		return DeliverBatchMax
	case least > 0 && pending >= least:
		return pending - least + 1
	}
	return 0
}

// pinClient has the client of a request served alone from now on.
func (p *puller) pinClient(r *request) {
	id := jsapi.EventID(p.world.Random(), p.world.Random())
	r.terms.pin = id
	p.pin = pin{id: id, group: r.terms.group, since: p.now, until: after(p.now, int64(p.line.config.PriorityTimeout))}
	p.line.arm(p.pin.until)
	p.world.Pinned(p.line.key.group, p.line.key.id, p.pin.group, id)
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
	p.world.Unpinned(p.line.key.group, p.line.key.id, group, reason)
	p.line.mark()
}

// Unpin has the consumer pin another client, which may be the same. The priority group is named in the advisory.
func (d *Desk) Unpin(now int64, group, id uint64, priorityGroup string) {
	d.now = now
	if l := d.find(group, id); l != nil {
		l.pull.unpin(priorityGroup, UnpinnedByAdmin)
	}
}

// Pin returns the id of the client that a consumer has pinned, and since when, on the clock of the Desk; "" for none.
func (d *Desk) Pin(group, id uint64) (pinID string, since int64) {
	if l := d.find(group, id); l != nil {
		return l.pull.pin.id, l.pull.pin.since
	}
	return "", 0
}

// appendPin appends a header block with the id of the pinned client.
func appendPin(dst, block []byte, id string) []byte {
	return header.AppendEnd(header.AppendField(header.AppendOpen(dst, block), header.PinID, id))
}
