package devices

import (
	"weir/sim/internal/keyed"
	"weir/transport/mqttwire"
)

// randomDevice sends random packets on topics of its own, and judges no answer. The other clients use only features whose outcome they can
// predict. This one takes the server's state through the rest, where the invariants check it: retained messages that are cleared or expire,
// subscriptions that are shared or ended, and sessions that expire.
type randomDevice struct{ *device }

// randomPerMille is the share of the steps in which a randomDevice acts.
const randomPerMille = 400

var (
	randomTopics  = []string{"random/a", "random/b", "random/a/b"}
	randomFilters = []string{"random/a", "random/+", "random/#", "$share/group/random/#"}
)

func newRandomDevice(f *Fleet, id string) *randomDevice {
	d := &randomDevice{}
	d.device = newDevice(f, id, d)
	d.connect()
	return d
}

// connecting asks for a session that may outlive the connection. Only MQTT 5 can do so without asking for one that never ends.
func (d *randomDevice) connecting(p *mqttwire.Packet) {
	if d.version == mqttwire.V5 {
		p.Properties = p.Properties.AppendInt(mqttwire.SessionExpiryInterval, uint32(d.random.Below(3)))
		p.Connect.CleanStart = d.random.Chance(300)
	}
	d.mayResume = !p.Connect.CleanStart

	if d.random.Chance(500) {
		p.Connect.Will = &mqttwire.Will{
			QoS: uint8(d.random.Below(3)), Retain: d.random.Chance(500),
			Topic: []byte(keyed.Pick(d.random, randomTopics...)), Payload: randomPayload(d.random),
		}
	}
}

func (d *randomDevice) connected() {}

func (d *randomDevice) received(p *mqttwire.Packet) {
	switch {
	case p.Type == mqttwire.PUBLISH && p.QoS == 1:
		d.send(&mqttwire.Packet{Type: mqttwire.PUBACK, ID: p.ID})
	case p.Type == mqttwire.PUBLISH && p.QoS == 2:
		d.send(&mqttwire.Packet{Type: mqttwire.PUBREC, ID: p.ID})
	case p.Type == mqttwire.PUBREC && !p.Reason.Failed():
		d.send(&mqttwire.Packet{Type: mqttwire.PUBREL, ID: p.ID})
	case p.Type == mqttwire.PUBREL:
		d.send(&mqttwire.Packet{Type: mqttwire.PUBCOMP, ID: p.ID})
	}
}

func (d *randomDevice) step(r *keyed.Rand) {
	if !d.open || !r.Chance(randomPerMille) {
		return
	}

	filter := mqttwire.Filter{Topic: []byte(keyed.Pick(r, randomFilters...))}
	switch what := r.Below(10); {
	case what < 6:
		d.publish(r)
	case what < 8:
		filter.QoS = uint8(r.Below(3))
		d.send(&mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: d.nextID(), Filters: []mqttwire.Filter{filter}})
	case what < 9:
		d.send(&mqttwire.Packet{Type: mqttwire.UNSUBSCRIBE, ID: d.nextID(), Filters: []mqttwire.Filter{filter}})
	default:
		d.drop()
	}
}

func (d *randomDevice) publish(r *keyed.Rand) {
	p := &mqttwire.Packet{
		Type: mqttwire.PUBLISH, QoS: uint8(r.Below(3)), Retain: r.Chance(700), ID: d.nextID(),
		Topic: []byte(keyed.Pick(r, randomTopics...)), Payload: randomPayload(r),
	}
	if r.Chance(300) {
		p.Properties = p.Properties.AppendInt(mqttwire.MessageExpiryInterval, 1)
	}
	d.send(p)
}

// randomPayload is often empty, which clears a retained message.
func randomPayload(r *keyed.Rand) []byte { return make([]byte, keyed.Pick(r, 0, 1, 40)) }
