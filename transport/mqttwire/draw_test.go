package mqttwire

import (
	"pgregory.net/rapid"

	_ "weir/spec/testseed"
)

// conversation is what one side of a connection sends.
type conversation struct {
	version    Version
	fromServer bool
	packets    []Packet
}

func (c *conversation) parser(limits Limits) *Parser {
	if c.fromServer {
		return NewClientParser(c.version, limits)
	}
	return NewParser(limits)
}

func (c *conversation) bytes() (stream []byte) {
	for i := range c.packets {
		stream = Append(stream, c.version, &c.packets[i])
	}
	return stream
}

// drawer draws valid packets that lose nothing in their version.
type drawer struct {
	t *rapid.T
	conversation
}

func drawConversation(t *rapid.T) conversation {
	d := drawer{t: t}
	d.version = rapid.SampledFrom([]Version{V311, V5}).Draw(t, "version")
	d.fromServer = d.flag()
	first, later := CONNECT, []Type{PUBLISH, PUBACK, PUBREC, PUBREL, PUBCOMP, SUBSCRIBE, UNSUBSCRIBE, PINGREQ, DISCONNECT}
	if d.fromServer {
		first, later = CONNACK, []Type{PUBLISH, PUBACK, PUBREC, PUBREL, PUBCOMP, SUBACK, UNSUBACK, PINGRESP}
	}
	if d.version == V5 {
		later = append(later, DISCONNECT, AUTH)
	}
	d.packets = append(d.packets, d.packet(first))
	for range d.number(0, 6) {
		d.packets = append(d.packets, d.packet(rapid.SampledFrom(later).Draw(t, "type")))
	}
	return d.conversation
}

func (d *drawer) flag() bool            { return rapid.Bool().Draw(d.t, "flag") }
func (d *drawer) number(lo, hi int) int { return rapid.IntRange(lo, hi).Draw(d.t, "number") }

func (d *drawer) text() []byte {
	return []byte(rapid.StringOfN(rapid.RuneFrom([]rune("ab/ .$é€😀\uFEFF")), 1, 8, -1).Draw(d.t, "text"))
}

// data has lengths around the limits of one and two bytes of remaining length.
func (d *drawer) data() []byte {
	data := make([]byte, rapid.SampledFrom([]int{1, 110, 16370}).Draw(d.t, "size")+d.number(0, 20))
	for i := range data {
		data[i] = byte(i * 7)
	}
	return data
}

func (d *drawer) reason(t Type) Reason {
	switch {
	case d.version == V5:
		return rapid.SampledFrom(reasonsOf[t]).Draw(d.t, "reason")
	case t == CONNACK:
		return rapid.SampledFrom(returnCodes).Draw(d.t, "return code")
	case t == SUBACK:
		return rapid.SampledFrom([]Reason{Success, GrantedQoS1, GrantedQoS2, UnspecifiedError}).Draw(d.t, "return code")
	default:
		return Success
	}
}

func (d *drawer) properties(at places) (ps Properties) {
	if d.version != V5 {
		return nil
	}
	for i, rule := range propertyRules {
		p := Property{ID: PropertyID(i)}
		_, method := ps.Bytes(AuthenticationMethod)
		forbidden := p.ID == AuthenticationData && !method || p.ID == SubscriptionIdentifier && at == inPublish && !d.fromServer ||
			p.ID == SessionExpiryInterval && at == inDisconnect && d.fromServer
		if rule.places&at == 0 || forbidden || d.flag() {
			continue
		}
		switch rule.encoding {
		case asFlag:
			p.Int = uint32(d.number(0, 1))
		case asUint16:
			p.Int = uint32(d.number(1, 1<<16-1))
		case asUint32:
			p.Int = rapid.Uint32Min(1).Draw(d.t, "number")
		case asVarint:
			p.Int = uint32(d.number(1, VarintMax))
		case asString:
			p.Value = d.text()
		case asBinary:
			p.Value = d.data()
		case asPair:
			ps = ps.AppendUser(d.text(), d.text())
			p.Name = d.text()
			p.Value = d.text()
		}
		ps = ps.Append(p)
	}
	return ps
}

func (d *drawer) packet(t Type) Packet {
	p := Packet{Type: t, Properties: d.properties(1 << t)}
	if t >= PUBACK && t <= UNSUBACK {
		p.ID = uint16(d.number(1, 1<<16-1))
	}
	switch t {
	case CONNECT:
		p.Connect = d.connect()
	case CONNACK:
		p.Reason = d.reason(t)
		p.SessionPresent = !p.Reason.Failed() && d.flag()
	case PUBLISH:
		p.QoS = uint8(d.number(0, 2))
		p.Retain = d.flag()
		p.Topic = d.text()
		p.Payload = d.data()[1:]
		if p.QoS > 0 {
			p.Dup = d.flag()
			p.ID = uint16(d.number(1, 1<<16-1))
		}
	case SUBSCRIBE, UNSUBSCRIBE:
		for range d.number(1, 3) {
			p.Filters = append(p.Filters, d.filter(t))
		}
	case SUBACK, UNSUBACK:
		for range d.number(1, 3) {
			if t == SUBACK || d.version == V5 {
				p.Reasons = append(p.Reasons, d.reason(t))
			}
		}
	case PUBACK, PUBREC, PUBREL, PUBCOMP, DISCONNECT, AUTH:
		p.Reason = d.reason(t)
	}
	return p
}

func (d *drawer) filter(t Type) Filter {
	f := Filter{Topic: append(d.text(), "/+/#"...)}
	if t == SUBSCRIBE {
		f.QoS = uint8(d.number(0, 2))
	}
	if t == SUBSCRIBE && d.version == V5 {
		f.NoLocal = d.flag()
		f.RetainAsPublished = d.flag()
		f.RetainHandling = RetainHandling(d.number(0, 2))
	}
	return f
}

func (d *drawer) connect() *Connect {
	c := &Connect{Version: d.version, CleanStart: d.flag(), KeepAlive: uint16(d.number(0, 1<<16-1)), ClientID: d.text()}
	if d.flag() {
		c.Username = d.text()
	}
	if (c.Username != nil || d.version == V5) && d.flag() {
		c.Password = d.data()
	}
	if d.flag() {
		c.Will = &Will{QoS: uint8(d.number(0, 2)), Retain: d.flag(), Topic: d.text(), Payload: d.data(), Properties: d.properties(inWill)}
	}
	return c
}
