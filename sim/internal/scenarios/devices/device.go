package devices

import (
	"math"
	"strconv"
	"time"

	"weir/sim/internal/keyed"
	"weir/transport/mqttwire"
)

// Dial connects a device, given by its number, to one of the servers. receive gets the bytes that arrive, which are valid during the call,
// and lost is called if the connection ends by anything but Hangup.
type Dial func(device int, receive func([]byte), lost func()) Conn

// Conn is the client's end of a connection.
type Conn interface {
	Send(data []byte)
	Hangup()
}

const (
	pingEvery = time.Second
	// silenceTime is how long a device waits for any packet. A server without a leader refuses it before that.
	silenceTime = 7 * time.Second
	redialTime  = 30 * time.Millisecond
	// keepAlive is in seconds.
	keepAlive = 30
)

// role is what a device does with its connections.
type role interface {
	// connecting may add to the CONNECT.
	connecting(*mqttwire.Packet)
	connected()
	// received gets every later packet but PINGRESP and DISCONNECT. It is valid during the call.
	received(*mqttwire.Packet)
}

// device keeps a client connected.
type device struct {
	fleet   *Fleet
	role    role
	number  int
	id      string
	version mqttwire.Version
	random  *keyed.Rand
	// durable asks for a session that never ends, and known is set once a server has confirmed it.
	durable, known bool
	// mayResume is set if it has asked to resume a session that may have expired.
	mayResume bool
	// once keeps it from connecting again by itself.
	once bool

	conn   Conn
	parser *mqttwire.Parser
	// dials numbers the connection, so that timers of earlier ones can be told.
	dials  int
	open   bool // CONNACK has come
	heard  int64
	lastID uint16
}

func newDevice(f *Fleet, id string, r role) *device {
	d := &device{fleet: f, role: r, number: len(f.all), id: id, random: f.client.Key().Rand("device", uint64(len(f.all)))}
	d.version = keyed.Pick(d.random, mqttwire.V311, mqttwire.V5)
	f.all = append(f.all, d)
	return d
}

func (d *device) connect() {
	d.hangup()
	d.conn = d.fleet.dial(d.number, d.receive, d.drop)
	d.parser = mqttwire.NewClientParser(d.version, mqttwire.Limits{})
	d.heard = d.fleet.client.Now()
	p := &mqttwire.Packet{
		Type:    mqttwire.CONNECT,
		Connect: &mqttwire.Connect{Version: d.version, CleanStart: !d.durable, KeepAlive: keepAlive, ClientID: []byte(d.id)},
	}
	if d.durable {
		p.Properties = p.Properties.AppendInt(mqttwire.SessionExpiryInterval, math.MaxUint32)
	}
	d.role.connecting(p)
	d.send(p)
	d.later(pingEvery, d.watch)
}

// later runs do after a while, if the connection is still the same.
func (d *device) later(wait time.Duration, do func()) {
	dials := d.dials
	d.fleet.after(wait, func() {
		if d.dials == dials {
			do()
		}
	})
}

// watch finds out that a server has died without closing the connection.
func (d *device) watch() {
	if d.fleet.client.Now()-d.heard > int64(silenceTime) {
		d.drop()
		return
	}
	if d.open {
		d.send(&mqttwire.Packet{Type: mqttwire.PINGREQ})
	}
	d.later(pingEvery, d.watch)
}

func (d *device) hangup() {
	if d.conn != nil {
		d.conn.Hangup()
	}
	d.conn = nil
	d.open = false
	d.dials++
}

// drop gives up the connection without DISCONNECT, and connects again after a while.
func (d *device) drop() {
	d.hangup()
	if !d.once {
		d.later(redialTime+time.Duration(d.random.Exp(int(redialTime))), d.connect)
	}
}

// retire ends the connection for good.
func (d *device) retire() {
	d.once = true
	d.hangup()
}

// comeBack undoes retire, with a new connection.
func (d *device) comeBack() {
	d.once = false
	d.connect()
}

func (d *device) send(p *mqttwire.Packet) { d.conn.Send(mqttwire.Append(nil, d.version, p)) }

// nextID returns a packet id. A run uses far fewer than there are.
func (d *device) nextID() uint16 {
	d.lastID++
	return d.lastID
}

func (d *device) receive(data []byte) {
	d.heard = d.fleet.client.Now()
	for dials := d.dials; len(data) > 0 && d.dials == dials; {
		packets, used, failure := d.parser.Feed(data, nil)
		data = data[used:]
		for i := 0; i < len(packets) && d.dials == dials; i++ {
			d.handle(&packets[i])
		}
		if failure != nil {
			d.fleet.expect(false, "mqtt-malformed", "%s got a packet that no server may send: %s", d.id, failure.Text)
			d.drop()
		}
	}
}

func (d *device) handle(p *mqttwire.Packet) {
	switch {
	case p.Type == mqttwire.DISCONNECT || p.Type == mqttwire.CONNACK && p.Reason.Failed():
		d.drop()
	case p.Type == mqttwire.CONNACK:
		d.fleet.expect(p.SessionPresent || !d.known, "mqtt-session-lost", "%s is told that its durable session is not there", d.id)
		resumes := d.durable || d.mayResume
		d.fleet.expect(!p.SessionPresent || resumes, "mqtt-session-kept", "%s asked for a clean start, and is told of a session", d.id)
		d.open = true
		d.known = d.durable
		d.role.connected()
	case !d.open:
		d.fleet.expect(false, "mqtt-malformed", "%s got %v before CONNACK", d.id, p.Type)
	case p.Type != mqttwire.PINGRESP:
		d.role.received(p)
	}
}

func digits(n int) string { return strconv.Itoa(n) }
