package lastvalue

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"weir/sim/internal/keyed"
	"weir/sim/internal/sites"
	"weir/transport/mqttwire"
)

// dashboard has a durable session for all topics, and shows the value that it has last got for each.
type dashboard struct {
	run  *run
	site *sites.Site
	id   string
	qos  uint8
	conn *conn

	subscribed   bool
	subscribedAt time.Duration
	// absent says that it is away while the sensors publish.
	absent bool

	shown map[string]*reading
	// got and newest leave out the retained messages that the subscription brings.
	got    map[*reading]bool
	newest map[*sensor]*reading
}

// newDashboard does not wait for SUBACK, so that the next messages race with the subscription.
func (r *run) newDashboard(site *sites.Site, qos uint8) *dashboard {
	d := &dashboard{
		run: r, site: site, id: fmt.Sprintf("dashboard %d of the %s", len(r.dashboards), site.Name), qos: qos,
		shown: map[string]*reading{}, got: map[*reading]bool{}, newest: map[*sensor]*reading{},
	}
	r.dashboards = append(r.dashboards, d)

	d.connect()
	d.conn.send(&mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte("+/+"), QoS: qos}}})
	return d
}

func (d *dashboard) connect() {
	p := &mqttwire.Packet{Type: mqttwire.CONNECT, Connect: &mqttwire.Connect{ClientID: []byte(d.id)}}
	p.Properties = p.Properties.AppendInt(mqttwire.SessionExpiryInterval, math.MaxUint32)
	p.Properties = p.Properties.AppendInt(mqttwire.ReceiveMaximum, keyed.Pick[uint32](d.run.rand, 1, 3, 100))
	d.conn = d.run.dial(d.site, p, d.received)
}

func (d *dashboard) leave() {
	d.absent = true
	d.conn.disconnect()
}

func (d *dashboard) received(c *conn, p *mqttwire.Packet) {
	switch p.Type {
	case mqttwire.SUBACK:
		d.subscribed, d.subscribedAt = true, d.run.Now()
	case mqttwire.PUBREL:
		c.send(&mqttwire.Packet{Type: mqttwire.PUBCOMP, ID: p.ID})
	case mqttwire.PUBLISH:
		d.show(p)
	}

	switch p.QoS {
	case 1:
		c.send(&mqttwire.Packet{Type: mqttwire.PUBACK, ID: p.ID})
	case 2:
		c.send(&mqttwire.Packet{Type: mqttwire.PUBREC, ID: p.ID})
	}
}

func (d *dashboard) show(p *mqttwire.Packet) {
	r := d.run
	m := r.byPayload[string(p.Payload)]
	if m == nil || m.topic != string(p.Topic) || p.QoS != min(m.qos, d.qos) {
		r.Fail("mqtt-invented", "%s got %q on %s at QoS %d, which nobody sent like that", d.id, p.Payload, p.Topic, p.QoS)
		return
	}
	if r.HasFaults() && (!d.outlastsFaults(m) || p.Dup && d.got[m]) {
		return
	}
	if m.number == 0 {
		r.Fail("mqtt-invented", "%s got the will %s of a connection that did not break", d.id, m.payload)
	}
	if !d.inOneOrder(m) {
		d.count(m, p.Retain)
		return
	}

	if former := d.shown[m.topic]; former != nil && former.number > m.number {
		r.Fail("mqtt-last-value", "%s shows %s in place of the newer %s", d.id, m.payload, former.payload)
	}
	d.shown[m.topic] = m
	d.count(m, p.Retain)
	if p.Retain {
		return
	}

	if former := d.newest[m.sensor]; former != nil && former.number > m.number {
		r.Fail("mqtt-order", "%s got %s after %s", d.id, m.payload, former.payload)
	}
	d.newest[m.sensor] = m
}

func (d *dashboard) count(m *reading, retained bool) {
	if retained {
		return
	}
	if d.got[m] {
		d.run.Fail("mqtt-doubled", "%s got %s twice", d.id, m.payload)
	}
	d.got[m] = true
}

// inOneOrder reports whether a reading is promised its place among those of its sensor. Across the link that needs one path.
func (d *dashboard) inOneOrder(m *reading) bool {
	if d.run.HasFaults() {
		return d.outlastsFaults(m)
	}

	from := m.sensor.site
	if from == d.site {
		return true
	}

	// A will leaves a cluster from the leader of the sessions, and the next message from the server of the new connection.
	besideWills := strings.HasSuffix(m.topic, statusLevel) && from.Machines() > 1
	// Each server of an edge gets plain messages over its own link, and the others from the log.
	besideLog := m.qos == 0 && !m.retain && d.site == d.run.Edge && d.site.Machines() > 1
	return !besideWills && !besideLog
}

// outlastsFaults reports whether a reading takes the log all the way. Wills are left out, since a fault decides how a connection ends.
func (d *dashboard) outlastsFaults(m *reading) bool {
	return min(m.qos, d.qos) > 0 && !strings.HasSuffix(m.topic, statusLevel)
}

// due reports whether a reading has to arrive. Interest takes a while to reach the other servers.
func (d *dashboard) due(m *reading) bool {
	if d.run.HasFaults() && !d.outlastsFaults(m) {
		return false
	}
	return m.at >= d.subscribedAt+quietTime && (m.qos > 0 || !d.absent)
}

// missing returns the first reading that is due and has not come, or nil.
func (d *dashboard) missing() *reading {
	for _, m := range d.run.readings {
		if d.due(m) && !d.got[m] {
			return m
		}
	}
	return nil
}

// judge completes show: a dashboard that has got the last value, and never went back to an older one, shows it.
func (d *dashboard) judge() {
	if m := d.missing(); m != nil {
		d.run.Fail("mqtt-lost", "%s never got %s", d.id, m.payload)
	}
}

// judgeRetained checks a dashboard that has subscribed after the last reading.
func (d *dashboard) judgeRetained() {
	judged := map[string]bool{}
	for _, m := range slices.Backward(d.run.readings) {
		if !m.retain || judged[m.topic] || !d.inOneOrder(m) {
			continue
		}
		judged[m.topic] = true
		if d.shown[m.topic] != m {
			d.run.Fail("mqtt-last-value", "%s does not find %s retained", d.id, m.payload)
		}
	}
}
