package devices

import (
	"math"

	"weir/transport/mqttwire"
)

const willTopic = "will"

// testator has a new will for each connection.
type testator struct {
	*device
	will *message
}

func newTestator(f *Fleet) *testator {
	t := &testator{}
	t.device = newDevice(f, "testator", t)
	t.durable = t.random.Chance(500)
	t.connect()
	return t
}

func (t *testator) connecting(p *mqttwire.Packet) {
	t.will = t.fleet.newMessage(willTopic, 2)
	p.Connect.Will = &mqttwire.Will{QoS: 2, Topic: []byte(willTopic), Payload: []byte(t.will.payload)}
}

func (t *testator) connected() { t.will.due = true }

func (t *testator) received(p *mqttwire.Packet) {
	t.fleet.expect(false, "mqtt-malformed", "a client without subscriptions got %v", p.Type)
}

// depart ends the connection. DISCONNECT revokes the will, but nothing confirms that it has arrived.
func (t *testator) depart(inOrder bool) {
	if inOrder && t.open {
		t.send(&mqttwire.Packet{Type: mqttwire.DISCONNECT})
		t.will.due = false
	}
	t.drop()
}

// rivals are two devices with one client id, which take the session from each other and go on publishing.
type rivals struct {
	both  [2]*rival
	turns int
	// tenures are the connections that got their CONNACK.
	tenures []*tenure
}

type rival struct {
	*device
	rivals *rivals
	tenure *tenure
	// sent is when each packet id was published.
	sent map[uint16]int64
}

// tenure is one connection, with the times of its CONNECT and CONNACK.
type tenure struct{ asked, granted int64 }

func newRivals(f *Fleet) *rivals {
	rs := &rivals{}
	durable := f.client.Key().Chance(500, "durable rivals")
	for i := range rs.both {
		r := &rival{rivals: rs, sent: map[uint16]int64{}}
		r.device = newDevice(f, "rival", r)
		r.durable = durable
		r.once = true
		rs.both[i] = r
	}
	rs.takeTurns()
	return rs
}

func (rs *rivals) takeTurns() {
	rs.turns++
	rs.both[rs.turns%2].connect()
}

func (rs *rivals) publish() {
	for _, r := range rs.both {
		r.publish()
	}
}

func (rs *rivals) retire() {
	for _, r := range rs.both {
		r.retire()
	}
}

func (r *rival) publish() {
	if r.open {
		id := r.nextID()
		r.sent[id] = r.fleet.client.Now()
		r.send(&mqttwire.Packet{Type: mqttwire.PUBLISH, QoS: 1, ID: id, Topic: []byte("rival")})
	}
}

func (r *rival) connecting(*mqttwire.Packet) {
	r.tenure = &tenure{asked: r.fleet.client.Now(), granted: math.MaxInt64}
}

func (r *rival) connected() {
	r.tenure.granted = r.fleet.client.Now()
	r.rivals.tenures = append(r.rivals.tenures, r.tenure)
	r.rivals.publish() // the other one is most likely to be served by mistake now
}

func (r *rival) received(p *mqttwire.Packet) {
	for _, later := range r.rivals.tenures {
		ousted := later.asked > r.tenure.granted && later.granted <= r.sent[p.ID]
		r.fleet.expect(!ousted || p.Reason.Failed(), "mqtt-two-owners",
			"a connection is acknowledged what it sent at %d, although a later one was given its session at %d", r.sent[p.ID], later.granted)
	}
}
