package devices

import (
	"fmt"
	"slices"
	"time"

	"weir/model/mqtt"
	"weir/node"
	"weir/node/auth"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/sim/internal/scenario"
	"weir/spec/assert"
	"weir/transport/mqttwire"
)

// MailboxesRow is about what waits for devices that do not keep up. They leave their windows full, go away, or come back as a user who may
// read less, while messages expire, queues reach max_queued, and the sessions may be restored from a backup.
//
//   - Each delivery keeps the rules in recipient.go.
//   - A message reaches each session, or one member of a shared subscription, unless it has expired or newer ones have displaced it.
//   - In the end nothing is queued or stored but what is in flight, and a session that has expired is gone.
var MailboxesRow = scenario.Row{
	Name: "mailboxes", PerMille: 250,
	Buggify: buggifySites,
	Excludes: []scenario.Condition{
		scenario.Growth, scenario.Blackout,
		func(p *plan.Plan) bool { return plan.ClocksOf(p).Jump }, // it waits for messages to expire
		// These have their own use for the stream of the sessions, or for the list of users.
		func(p *plan.Plan) bool {
			return p.MQTT != nil || p.Scenario(SessionsRow.Name) != nil || p.Scenario("reload") != nil
		},
	},
	Draw: func(d *scenario.Draw) {
		d.Script = d.Spread(d.Rand.Between(20, 40))
		d.Values["max_queued"] = keyed.Pick[int64](d.Rand, 0, 0, 3, 8)
		d.Values["restore"] = int64(d.Rand.Below(2))
	},
	Prepare: prepareMailboxes,
	Start:   startMailboxes,
}

// The topics. Each ends with the name of the publisher.
const (
	letters = "mail/open/"
	secrets = "mail/secret/" // the guest may not read them
	flyers  = "mail/flyer/"  // they expire soon
	chores  = "chores/"      // shared at QoS 1
	parcels = "parcels/"     // shared at QoS 2
)

const guestUser = "guest"

// postOffice is the clients of MailboxesRow.
type postOffice struct {
	*Fleet
	env       *scenario.Env
	clocks    plan.Clocks
	maxQueued int
	publisher *publisher

	// residents get all that they are owed in the end.
	residents []*recipient
	// traveller and lodger acknowledge nothing. The first has only flyers, and the second a share of the chores and a session that expires.
	traveller, lodger *recipient
	audiences         []*audience
}

func prepareMailboxes(e *scenario.Env) {
	var rules auth.PermissionsConfig
	rules.Subscribe.Deny = []string{"mail.secret.*"}
	permissions, err := auth.NewPermissions(rules)
	assert.True(err == nil, "the permissions are valid")

	e.World.Configure(func(_ int, c *node.Config) {
		c.Engine.MQTT.MaxQueued = int(e.Values["max_queued"])
		c.Engine.MQTT.MaxAckPendingBytes = 4 << 20 // so that the field passes through checkpoints and upgrades
		c.Engine.Auth = e.World.Authenticator(auth.User{Name: guestUser, Password: guestUser, Permissions: permissions})
	})
}

func startMailboxes(e *scenario.Env) scenario.Running {
	f := &Fleet{client: e.Connect(""), dial: dialer(e.World), plan: e.Plan, messages: map[string]*message{}}
	o := &postOffice{Fleet: f, env: e, clocks: plan.ClocksOf(e.Plan), maxQueued: int(e.Values["max_queued"])}
	e.Go(o.story)
	return scenario.Running{Done: o.Done}
}

func (o *postOffice) story() {
	const config = `{"name":%q,"subjects":["$MQTT.weir.>"],"num_replicas":%d}`
	o.call("STREAM.CREATE."+mqtt.StreamName, fmt.Sprintf(config, mqtt.StreamName, o.plan.SafeReplicas()))
	o.subscribe()
	for r := range o.env.PacedSteps() {
		o.step(r)
	}

	o.await(func() bool { return o.client.Steady() && o.publisher.idle() })
	o.traveller.retire()
	o.lodger.retire()
	if o.env.Values["restore"] != 0 {
		o.restoreSessions()
	}

	o.deliver()
	o.awaitEmpty()
	o.finish()
}

func (o *postOffice) subscribe() {
	helpers, clerks := o.newAudience("helpers", chores, 1), o.newAudience("clerks", parcels, 2)
	o.residents = []*recipient{
		newRecipient(o, "host", o.newAudience("", "mail/", uint8(1+o.client.Key().Below(2, "QoS of the host")))),
		newRecipient(o, "head-clerk", clerks, o.newAudience("", "mail/", 2)),
		newRecipient(o, "clerk", clerks, helpers),
		newRecipient(o, "helper", helpers, o.newAudience("", flyers, 1)),
	}
	o.residents[0].hasGuests = true

	o.traveller = newRecipient(o, "traveller", o.newAudience("", flyers, 1))
	o.lodger = newRecipient(o, "lodger", helpers)
	o.traveller.stalled, o.lodger.stalled = true, true
	o.lodger.durable, o.lodger.version = false, mqttwire.V5

	all := append([]*recipient{o.traveller, o.lodger}, o.residents...)
	for _, r := range all {
		r.connect()
	}
	o.publisher = &publisher{}
	o.publisher.device = newDevice(o.Fleet, "office", o.publisher)
	o.publisher.durable, o.publisher.version = true, mqttwire.V5
	o.publisher.connect()

	o.await(func() bool { return !slices.ContainsFunc(all, func(r *recipient) bool { return !r.subscribed }) })
}

func (o *postOffice) step(r *keyed.Rand) {
	for range r.Between(1, 3) {
		prefix := keyed.Pick(r, letters, secrets, flyers, flyers, chores, chores, parcels)
		// At QoS 2 a repeated publish is queued once, so each double is the server's.
		m := o.newMessage(prefix+o.publisher.id, 2)
		m.lifetime = keyed.Pick(r, 0, 0, 0, time.Second, time.Hour)
		if prefix == flyers {
			m.lifetime = time.Duration(r.Between(1, 3)) * time.Second
		}
		o.publisher.add(m)
	}

	switch resident := keyed.Pick(r, o.residents...); r.Below(12) {
	case 0, 1, 2:
		resident.stalled = true
	case 3, 4:
		resident.resume()
	case 5, 6:
		resident.retire()
	case 7, 8:
		resident.comeBack()
	case 9:
		keyed.Pick(r, o.traveller, o.lodger).retire()
	case 10:
		o.residents[0].comeBack()
	}
}

// deliver lets the residents take what has waited, and the messages that they refuse last.
func (o *postOffice) deliver() {
	// One that does not answer stays away until the other members of its groups may have its deliveries.
	for _, r := range o.residents {
		if r.sharesAll() && len(r.unanswered) > 0 {
			r.retire()
			o.after(handOverTime+time.Second, r.settle)
		} else {
			r.settle()
		}
	}

	o.eventually("mqtt-queue-lost", o.missing)
	for _, r := range o.residents {
		r.poison.End()
		r.resume()
	}
}

// finish has the traveller return for the deliveries that have expired in flight.
func (o *postOffice) finish() {
	o.traveller.poison.End()
	o.traveller.settle()

	o.eventually("mqtt-packet-id", o.unfinished)
	o.retireAll()
	o.finished = true
}

// eventually waits until there is no complaint, and reports one that stays.
func (o *postOffice) eventually(class string, complaint func() string) {
	o.awaitDeliveries(func() bool { return complaint() == "" })
	o.expect(complaint() == "", class, "%s", complaint())
}

// missing describes a message that has to arrive and has not, or returns "".
func (o *postOffice) missing() string {
	for _, a := range o.audiences {
		wanted := slices.DeleteFunc(slices.Clone(o.sent), func(m *message) bool { return !a.wants(m) })
		for i, m := range wanted {
			mayHaveExpired := m.lifetime != 0 && m.lifetime < time.Hour
			if m.due && a.first[m] == nil && !mayHaveExpired && !o.mayBeDisplaced(a, wanted, i) {
				return fmt.Sprintf("%s was acknowledged, and has not arrived for %s", m.payload, a.filter())
			}
		}
	}
	return ""
}

// mayBeDisplaced reports whether max_queued others can have waited behind one of the messages of an audience.
func (o *postOffice) mayBeDisplaced(a *audience, wanted []*message, i int) bool {
	switch {
	case o.maxQueued == 0:
		return false
	case a.group != "":
		// Each of its two lasting members adds to the bound. What a member gives back goes behind newer messages.
		return len(wanted) > 2*o.maxQueued
	}

	behind := len(wanted) - 1 - i
	for _, earlier := range wanted[:i] {
		if earlier.mayBeLate {
			behind++
		}
	}
	return behind >= o.maxQueued
}

// unfinished describes a session that waits for a delivery to come again or to be released, or returns "".
func (o *postOffice) unfinished() string {
	for _, r := range append([]*recipient{o.traveller}, o.residents...) {
		if len(r.owed)+len(r.unreleased) > 0 {
			return fmt.Sprintf("%s waits for %d deliveries to come again, and for %d PUBRELs", r.id, len(r.owed), len(r.unreleased))
		}
	}
	return ""
}

// awaitEmpty waits until only the deliveries of the traveller are left.
func (o *postOffice) awaitEmpty() {
	deadline := o.client.Now() + int64(deliveryTime)
	for {
		list := o.call("MQTT.SESSION.LIST", "")
		info := o.call("STREAM.INFO."+mqtt.StreamName, "")

		empty, inFlight := true, 0
		for _, s := range list.Sessions {
			o.expect(s.Dropped == 0 || o.maxQueued > 0, "mqtt-queue-lost", "a session without a bound counts drops: %+v", s)
			if s.ClientID == o.traveller.id {
				inFlight, s.InFlight = s.InFlight, 0
			}
			empty = empty && s.Queued == 0 && s.QueuedBytes == 0 && s.InFlight == 0 && s.ClientID != o.lodger.id
		}
		empty = empty && info.State.Messages == inFlight

		if empty || o.client.Now() >= deadline {
			o.expect(empty, "mqtt-left-behind", "all is acknowledged or expired, but %d messages are stored for %v", info.State.Messages, list.Sessions)
			return
		}
		o.sleep(2 * pollEvery)
	}
}
