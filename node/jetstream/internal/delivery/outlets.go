package delivery

import (
	"slices"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/spec/assert"
	"weir/spec/ident"
)

// The replicated state names the outlets of a pull consumer, so that the next leader knows whom to ask about its deliveries (unreceived.go).
// The outlet of a request is the server that keeps it. For any delivery that no other server sees, the outlet is this leader, and so the next
// leader learns nothing if this one dies. That covers its own clients and leaf links, and requests that have come as plain routed messages.
//
// This file keeps the state's promise: no message leaves through an outlet before a SetOutlets that names it is applied. That command
// usually shares its entry with the first Deliver for the outlet, and so costs no time. An outlet that is no longer used is dropped again.

const (
	// outletIdle is how long an outlet stays named without a request or a delivery.
	outletIdle = 250 * time.Millisecond
	// outletIdleOnCredit takes its place after a delivery on credit. Such a delivery has no Deliver with which a SetOutlets could share its
	// sync. So naming the outlet again would make a slow worker wait for the log at each fetch, and all messages behind its own too.
	outletIdleOnCredit = 10 * time.Second
)

// OutletEnv is the part of Env that concerns the servers which pass deliveries on.
type OutletEnv interface {
	// NamesOutlets reports whether the consumers of a stream are to name their outlets.
	NamesOutlets(group ident.Group) bool
	// OutletOf returns the outlet for the inbox of a pull request.
	OutletOf(inbox []byte) consumer.Outlet
	// Bypasses reports whether Send would not go through an outlet on another server now.
	Bypasses(o consumer.Outlet) bool
	// NoteSent keeps the last delivery that this process has sent as its own outlet, for the next leader to ask.
	NoteSent(group ident.Group, name string, at consumer.Position)
	// AskOutlet calls Dispatcher.Passed for each question, possibly at once.
	AskOutlet(group ident.Group, o consumer.Outlet, questions []Question)
}

// outlets are those of a consumer, as its leader wants them. Without any, nothing is promised, and all deliveries may leave.
type outlets struct {
	all []outlet
	// changed says that all differs from the latest SetOutlets, and unlisted that a request has come whose outlet may not be in all.
	changed, unlisted bool
	// proposed are the tokens of the SetOutlets in the log.
	proposed []uint64
	// sentSelf is the last delivery for which this process was the outlet, if any.
	sentSelf consumer.Position
}

type outlet struct {
	consumer.Outlet
	// applied says that the applied state names the outlet, and that no command in the log drops it.
	applied bool
	// token is that of the first SetOutlets that names the outlet, or 0.
	token  uint64
	usedAt int64
	// creditedUntil is outletIdleOnCredit after the last delivery on credit to one of the outlet's own workers, or 0.
	creditedUntil int64
}

// isIdle reports whether an outlet is to be dropped.
func (c *activeConsumer) isIdle(o outlet) bool {
	if c.now-o.usedAt < int64(outletIdle) {
		return false
	}
	gone := o.Outlet != c.self && c.env.Bypasses(o.Outlet)
	return gone || c.now >= o.creditedUntil
}

// adoptOutlets continues with the outlets of the earlier leader.
func (c *activeConsumer) adoptOutlets(state *consumer.State) {
	if state.Config().Push() {
		return // its outlets promise nothing, and only name its carriers for a handover (carriers.go)
	}
	for _, o := range state.Outlets() {
		c.outlets.all = append(c.outlets.all, outlet{Outlet: o, applied: true})
	}
}

func (os *outlets) find(o consumer.Outlet) *outlet {
	for i := range os.all {
		if os.all[i].Outlet == o {
			return &os.all[i]
		}
	}
	return nil
}

// use returns an outlet that is needed now, and adds it if necessary.
func (os *outlets) use(now int64, o consumer.Outlet) *outlet {
	found := os.find(o)
	if found == nil {
		os.all = append(os.all, outlet{Outlet: o})
		os.changed = true
		found = &os.all[len(os.all)-1]
	}
	found.usedAt = now
	return found
}

// requested takes note of a new request. Its outlet is named only once there is a message for it, so that an empty fetch writes nothing.
func (os *outlets) requested(now int64, o consumer.Outlet) {
	if found := os.find(o); found != nil {
		found.usedAt = now
		return
	}
	os.unlisted = true
}

// outletOf returns the process through which a message for a request would leave now.
func (c *activeConsumer) outletOf(r *request) consumer.Outlet {
	if r == nil || r.outlet != c.self && c.env.Bypasses(r.outlet) {
		return c.self
	}
	return r.outlet
}

// nameOutlets must precede the proposal of deliveries. It names the outlets of the requests that are next, and drops the idle ones. It
// returns false if the stream refuses that.
func (c *activeConsumer) nameOutlets() bool {
	os := &c.outlets
	if len(os.all) == 0 && (c.push != nil || c.withoutAcks() || !c.env.NamesOutlets(c.key.group)) {
		return true
	}

	if os.unlisted || slices.ContainsFunc(os.all, c.isIdle) {
		os.unlisted = false
		waiting := c.pull.waiting.all()
		for _, r := range waiting[:min(len(waiting), DeliverBatchMax)] {
			if c.env.HasInterest(c.key.group, r.inbox) {
				os.use(c.now, c.outletOf(r))
			}
		}

		// One outlet has to stay, because an empty list would let deliveries leave while the applied state still promises something.
		inUse := slices.ContainsFunc(os.all, func(o outlet) bool { return !c.isIdle(o) })
		if inUse && slices.ContainsFunc(os.all, c.isIdle) {
			os.all = slices.DeleteFunc(os.all, c.isIdle)
			os.changed = true
		}
	}
	return c.proposeOutlets()
}

// proposeOutlets proposes a SetOutlets if one is due, and returns false if the stream refuses it.
func (c *activeConsumer) proposeOutlets() bool {
	os := &c.outlets
	if !os.changed {
		return true
	}
	assert.True(len(os.all) > 0, "a consumer that has had outlets keeps one", c.key.id)

	var encoded []byte
	for _, o := range os.all {
		encoded = consumer.AppendOutlet(encoded, o.Outlet)
	}
	c.lastToken++
	token := c.lastToken
	c.command = command.Command{Kind: command.SetOutlets, Consumer: c.key.id, Token: token, Payload: encoded}
	accepted := c.env.Propose(c.key.group, &c.command)
	if !accepted {
		return false
	}

	os.changed = false
	os.proposed = append(os.proposed, token)
	for i := range os.all {
		if os.all[i].token == 0 {
			os.all[i].token = token
		}
	}
	return true
}

// ended handles the outcome of a command, and reports whether that was a SetOutlets.
func (os *outlets) ended(token uint64, applied bool) bool {
	at := slices.Index(os.proposed, token)
	if at < 0 {
		return false
	}

	os.proposed = slices.Delete(os.proposed, at, at+1)
	if !applied {
		os.changed = true
		return true
	}
	for i := range os.all {
		o := &os.all[i]
		o.applied = o.applied || o.token != 0 && o.token <= token
	}
	return true
}

// mayLeave reports whether a message may be sent to its recipient now. If not, it sees to it that the recipient's outlet gets named.
func (o *outbox) mayLeave(it *item) bool {
	c, r := o.consumer, it.request
	os := &c.outlets
	if len(os.all) == 0 || r != nil && r.lost {
		return true
	}

	through := c.outletOf(r)
	if named := os.find(through); named != nil && named.applied {
		named.usedAt = o.now
		onCredit := it.consumerSeq <= c.credit.limit
		if onCredit && r != nil && through == r.outlet {
			named.creditedUntil = after(o.now, int64(outletIdleOnCredit))
		}
		return true
	}

	// The message will not be sent to a client that has gone. Naming this leader for it would cost the next leader its knowledge.
	if r != nil && !o.env.HasInterest(c.key.group, r.inbox) {
		r.lost = true
		c.pull.remove(r)
		return true
	}

	os.use(o.now, through)
	c.proposeOutlets() // if it is refused, the caller's next attempt proposes it again
	return false
}

// noteLeaving records a delivery for which this leader is the outlet. Call it immediately before the send. The leadership can end while
// a message is being read, and after an earlier call the next leader would assume that a worker has the message.
func (o *outbox) noteLeaving(it *item) {
	c := o.consumer
	if len(c.outlets.all) > 0 && c.outletOf(it.request) == o.self {
		c.outlets.sentSelf = consumer.Position{Consumer: it.consumerSeq, Stream: it.streamSeq}
	}
}
