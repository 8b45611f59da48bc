package devices

import (
	"slices"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/scenarios/features"
	"weir/transport/mqttwire"
)

const (
	// handOverTime is how long a delivery of a shared subscription waits for a member that is away.
	handOverTime = 5 * time.Second
	// lodgerExpiry is the session expiry interval, in seconds, of a recipient that is not durable.
	lodgerExpiry = 2
)

// audience is a subscription of one session, or one that several share.
type audience struct {
	// group is empty unless it is shared.
	group, prefix string
	qos           uint8
	// first has the durable session that got a message first.
	first map[*message]*recipient
}

func (o *postOffice) newAudience(group, prefix string, qos uint8) *audience {
	a := &audience{group: group, prefix: prefix, qos: qos, first: map[*message]*recipient{}}
	o.audiences = append(o.audiences, a)
	return a
}

func (a *audience) wants(m *message) bool { return strings.HasPrefix(m.topic, a.prefix) }

// handsOver reports whether a delivery that has begun may go to another session.
func (a *audience) handsOver() bool { return a.group != "" && a.qos == 1 }

func (a *audience) filter() string {
	if a.group == "" {
		return a.prefix + "#"
	}
	return "$share/" + a.group + "/" + a.prefix + "#"
}

// recipient is a session of MailboxesRow. It judges each delivery: its window, options, permission, expiry, order, and who else has it.
type recipient struct {
	*device
	office     *postOffice
	audiences  []*audience
	window     int
	subscribed bool
	poison     features.Poison
	// stalled makes it acknowledge nothing.
	stalled bool
	// hasGuests lets guestUser make some of its connections until it is settled. guest is set during those.
	hasGuests, settled, guest bool

	// These are about the present connection. taken has the packet ids that count towards the window, and places says since when each other
	// place in it has been free, oldest first.
	unanswered []delivery
	got        map[*message]bool
	taken      map[uint16]bool
	places     []int64

	// ids has the packet id of each message. owed are those that were never answered and have to come again, and unreleased the packet ids
	// that wait for PUBREL.
	ids        map[*message]uint16
	owed       map[*message]bool
	unreleased map[uint16]bool
	// newest is the highest number of a message that it has got in order.
	newest int
}

// newRecipient returns a recipient that has yet to connect.
func newRecipient(o *postOffice, id string, audiences ...*audience) *recipient {
	r := &recipient{office: o, audiences: audiences, ids: map[*message]uint16{}, owed: map[*message]bool{}, unreleased: map[uint16]bool{}}
	r.device = newDevice(o.Fleet, id, r)
	r.durable = true
	r.version = keyed.Pick(r.random, mqttwire.V5, r.version) // only version 5 has a window
	r.window = r.random.Between(1, 3)
	if r.window > 1 {
		r.poison = features.NewPoison(o.plan, id)
	}
	return r
}

// sharesAll reports whether it has only shared subscriptions.
func (r *recipient) sharesAll() bool {
	return !slices.ContainsFunc(r.audiences, func(a *audience) bool { return a.group == "" })
}

// settle has the owner connected and acknowledging from now on.
func (r *recipient) settle() {
	r.settled = true
	// A connection that can stay does, because a new one would wake a queue that is stuck.
	if r.once || r.guest {
		r.comeBack()
	}
	r.resume()
}

func (r *recipient) connecting(p *mqttwire.Packet) {
	r.unanswered, r.got, r.taken = nil, map[*message]bool{}, map[uint16]bool{}
	r.places = slices.Repeat([]int64{r.fleet.client.Now()}, r.window)
	p.Properties = p.Properties.AppendInt(mqttwire.ReceiveMaximum, uint32(r.window))
	if !r.durable {
		p.Properties = p.Properties.AppendInt(mqttwire.SessionExpiryInterval, lodgerExpiry)
	}

	r.guest = r.hasGuests && r.subscribed && !r.settled && r.random.Chance(500)
	if r.guest {
		p.Connect.Username, p.Connect.Password = []byte(guestUser), []byte(guestUser)
	}
}

func (r *recipient) connected() {
	if r.subscribed && r.durable {
		return
	}

	p := &mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: r.nextID()}
	p.Properties = p.Properties.AppendInt(mqttwire.SubscriptionIdentifier, r.identifier())
	for _, a := range r.audiences {
		p.Filters = append(p.Filters, mqttwire.Filter{Topic: []byte(a.filter()), QoS: a.qos})
	}
	r.send(p)
}

// identifier is that of all its subscriptions.
func (r *recipient) identifier() uint32 { return uint32(r.number + 1) }

func (r *recipient) received(p *mqttwire.Packet) {
	switch p.Type {
	case mqttwire.SUBACK:
		r.subscribed = !slices.ContainsFunc(p.Reasons, mqttwire.Reason.Failed)
		if !r.subscribed {
			r.drop()
		}
	case mqttwire.PUBREL:
		delete(r.unreleased, p.ID)
		r.complete(mqttwire.PUBCOMP, p.ID)
	case mqttwire.PUBLISH:
		r.delivered(p)
	default:
		r.fleet.expect(false, "mqtt-malformed", "%s got %v", r.id, p.Type)
	}
}

func (r *recipient) delivered(p *mqttwire.Packet) {
	f, m := r.fleet, r.fleet.messages[string(p.Payload)]
	at := slices.IndexFunc(r.audiences, func(a *audience) bool { return m != nil && a.wants(m) })
	if at < 0 || m.topic != string(p.Topic) || p.QoS != r.audiences[at].qos || p.Retain {
		f.expect(false, "mqtt-invented", "%s got %q on %s at QoS %d, which nobody sent it like that", r.id, p.Payload, p.Topic, p.QoS)
		return
	}

	f.expect(!r.guest || !strings.HasPrefix(m.topic, secrets), "mqtt-not-permitted", "the guest of %s got %s", r.id, m.payload)
	f.expect(!r.got[m], "mqtt-doubled", "%s got %s twice on one connection", r.id, m.payload)
	r.got[m] = true
	r.checkExpiry(m, p, r.takePlace(p.ID))
	if r.version == mqttwire.V5 {
		identifier, _ := p.Properties.Int(mqttwire.SubscriptionIdentifier)
		f.expect(identifier == r.identifier(), "mqtt-invented", "%s got %s for subscription %d", r.id, m.payload, identifier)
	}
	if !r.durable {
		return
	}

	r.checkOthers(r.audiences[at], m)
	if !r.audiences[at].handsOver() {
		r.checkOrder(m, p)
	}
	if p.QoS == 2 {
		r.unreleased[p.ID] = true
	}
	r.unanswered = append(r.unanswered, delivery{message: m, id: p.ID, qos: p.QoS})
	r.later(time.Duration(r.random.Exp(int(answerTime))), r.answer)
}

// takePlace checks that the window has room for a delivery, and returns the earliest time at which that can have begun.
func (r *recipient) takePlace(id uint16) (since int64) {
	if len(r.places) == 0 {
		r.fleet.expect(false, "mqtt-window", "%s got more than its receive maximum of %d", r.id, r.window)
		return 0
	}

	since = r.places[0]
	if r.version == mqttwire.V5 {
		r.places, r.taken[id] = r.places[1:], true
	}
	return since
}

// checkExpiry checks that a message states its lifetime, and that no delivery begins after that.
func (r *recipient) checkExpiry(m *message, p *mqttwire.Packet, began int64) {
	if r.version == mqttwire.V5 {
		seconds, expires := p.Properties.Int(mqttwire.MessageExpiryInterval)
		r.fleet.expect(expires == (m.lifetime != 0), "mqtt-expiry", "%s got %s with %d s left of %v", r.id, m.payload, seconds, m.lifetime)
	}

	if m.lifetime != 0 && m.due && !p.Dup {
		end := r.office.clocks.Latest(m.ackedAt + int64(m.lifetime))
		r.fleet.expect(began <= end, "mqtt-expiry", "%s got %s, which had expired by %d, in a place that was free from %d", r.id, m.payload, end, began)
	}
}

// checkOthers checks that a message reaches a second member only at QoS 1, and when the first has had its time.
func (r *recipient) checkOthers(a *audience, m *message) {
	first := a.first[m]
	if first == nil {
		r.fleet.consumedAt = r.fleet.client.Now()
	}
	if first == nil || first == r {
		a.first[m] = r
		return
	}

	waited := r.office.clocks.MayHavePassed(m.sentAt+int64(handOverTime), r.fleet.client.Now())
	r.fleet.expect(a.handsOver() && waited, "mqtt-doubled", "%s and %s both got %s of %d at QoS %d", first.id, r.id, m.payload, m.sentAt, a.qos)
}

// checkOrder checks that new messages come as they were published, across its own queue and a shared one, and others as repetitions.
func (r *recipient) checkOrder(m *message, p *mqttwire.Packet) {
	if id, seen := r.ids[m]; seen {
		r.fleet.expect(p.ID == id && p.Dup, "mqtt-packet-id", "%s got %s as packet %d, and again as %d with DUP %v", r.id, m.payload, id, p.ID, p.Dup)
		r.fleet.expect(p.QoS < 2 || r.unreleased[id], "mqtt-doubled", "%s got %s again after its PUBREL", r.id, m.payload)
		return
	}
	r.ids[m], r.owed[m] = p.ID, true

	mayBeWithheld := r.hasGuests && strings.HasPrefix(m.topic, secrets)
	r.fleet.expect(m.number >= r.newest || m.mayBeLate || mayBeWithheld, "mqtt-order", "%s got %s after #%d", r.id, m.payload, r.newest)
	r.newest = max(r.newest, m.number)
}

func (r *recipient) resume() {
	r.stalled = false
	r.answer()
}

// answer acknowledges all that it does not refuse.
func (r *recipient) answer() {
	if r.stalled || !r.open {
		return
	}

	var refused []delivery
	for _, d := range r.unanswered {
		if r.poison.Refuses(uint64(d.number + 1)) {
			refused = append(refused, d)
			continue
		}

		delete(r.owed, d.message)
		if d.qos == 2 {
			r.send(&mqttwire.Packet{Type: mqttwire.PUBREC, ID: d.id})
		} else {
			r.complete(mqttwire.PUBACK, d.id)
		}
	}
	r.unanswered = refused
}

// complete sends the last packet of a delivery, which frees its place.
func (r *recipient) complete(last mqttwire.Type, id uint16) {
	r.send(&mqttwire.Packet{Type: last, ID: id})
	if r.taken[id] {
		delete(r.taken, id)
		r.places = append(r.places, r.fleet.client.Now())
	}
}
