package mqttwire

// The bits of the connect flags.
const (
	connectReserved   = 0x01
	connectCleanStart = 0x02
	connectWill       = 0x04
	connectWillQoS    = 0x18
	connectWillRetain = 0x20
	connectPassword   = 0x40
	connectUsername   = 0x80
)

// The bits of the flags of PUBLISH.
const (
	publishRetain = 0x01
	publishQoS    = 0x06
	publishDup    = 0x08
)

// The bits of the subscription options.
const (
	optionQoS               = 0x03
	optionNoLocal           = 0x04
	optionRetainAsPublished = 0x08
	optionRetainHandling    = 0x30
)

// fixedFlags returns the low four bits of the first byte of any packet but PUBLISH.
func fixedFlags(t Type) byte {
	if t == PUBREL || t == SUBSCRIBE || t == UNSUBSCRIBE {
		return 0x02
	}
	return 0
}

// packet decodes the body of the packet that begins with the byte first into p, which is zero.
func (r *reader) packet(first byte, p *Packet) {
	p.Type = Type(first >> 4)
	switch p.Type {
	case PUBLISH:
		r.publish(first, p)
	case PUBACK, PUBREC, PUBREL, PUBCOMP:
		p.ID = r.packetID()
		r.outcome(p)
	case CONNECT:
		r.connect(p)
	case CONNACK:
		r.connack(p)
	case SUBSCRIBE, UNSUBSCRIBE:
		r.filters(p)
	case SUBACK, UNSUBACK:
		r.reasons(p)
	case DISCONNECT, AUTH:
		r.outcome(p)
	}
	if len(r.data) > 0 {
		r.fail(MalformedPacket, "bytes follow the last field")
	}
}

func (r *reader) packetID() uint16 {
	id := r.uint16()
	if id == 0 {
		r.fail(ProtocolError, "packet identifier 0")
	}
	return id
}

func (r *reader) topic() []byte {
	topic := r.string()
	if hasWildcard(topic) {
		r.fail(TopicNameInvalid, "a topic name contains a wildcard")
	}
	return topic
}

func (r *reader) publish(first byte, p *Packet) {
	p.QoS = first & publishQoS >> 1
	p.Dup = first&publishDup != 0
	p.Retain = first&publishRetain != 0
	p.Topic = r.topic()
	if p.QoS > 0 {
		p.ID = r.packetID()
	}
	p.Properties = r.properties(inPublish)
	if len(p.Topic) == 0 {
		if _, aliased := p.Properties.Int(TopicAlias); !aliased {
			r.fail(ProtocolError, "empty topic name")
		}
	}
	p.Payload = r.take(len(r.data))
}

// outcome reads the reason code and the properties with which a packet of version 5 may end.
func (r *reader) outcome(p *Packet) {
	if r.version != V5 || len(r.data) == 0 {
		return
	}
	p.Reason = r.reasonCode(p.Type)
	if len(r.data) > 0 {
		p.Properties = r.properties(1 << p.Type)
	}
}

func (r *reader) reasonCode(t Type) Reason {
	reason := Reason(r.byte())
	if !reason.ValidIn(t) {
		r.fail(ProtocolError, "the reason code does not belong in this packet")
	}
	return reason
}

// levelBridge is the bit of the protocol level for Connect.Bridge.
const levelBridge = 0x80

// protocol reads the name and level at the start of CONNECT, and sets the version.
func (r *reader) protocol() (bridge bool) {
	name := string(r.binary())
	level := Version(r.byte())
	bridge = level&levelBridge != 0
	level &^= levelBridge

	switch {
	case name == "MQIsdp" && level == V31, name == "MQTT" && level == V311, name == "MQTT" && level == V5 && !bridge:
		r.version = level
	case name == "MQTT", name == "MQIsdp":
		r.fail(UnsupportedProtocolVersion, "only MQTT 3.1, 3.1.1 and 5 are supported")
	default:
		r.fail(MalformedPacket, "the protocol name is not MQTT")
	}
	return bridge
}

func (r *reader) connect(p *Packet) {
	bridge := r.protocol()
	flags := r.byte()
	switch {
	case flags&connectReserved != 0:
		r.fail(MalformedPacket, "the reserved connect flag is set")
	case flags&connectWillQoS == connectWillQoS:
		r.fail(MalformedPacket, "will QoS 3")
	case r.version != V31 && flags&connectWill == 0 && flags&(connectWillQoS|connectWillRetain) != 0:
		r.fail(MalformedPacket, "will QoS or will retain without a will")
	case r.version == V311 && flags&(connectUsername|connectPassword) == connectPassword:
		r.fail(MalformedPacket, "a password without a user name")
	}
	c := &Connect{Version: r.version, Bridge: bridge, CleanStart: flags&connectCleanStart != 0}
	p.Connect = c
	c.KeepAlive = r.uint16()
	p.Properties = r.properties(inConnect)
	c.ClientID = r.string()
	if flags&connectWill != 0 {
		c.Will = &Will{QoS: flags & connectWillQoS >> 3, Retain: flags&connectWillRetain != 0}
		c.Will.Properties = r.properties(inWill)
		c.Will.Topic = r.topic()
		if len(c.Will.Topic) == 0 {
			r.fail(TopicNameInvalid, "empty will topic")
		}
		c.Will.Payload = r.binary()
	}
	if flags&connectUsername != 0 {
		c.Username = r.string()
	}
	if flags&connectPassword != 0 {
		c.Password = r.binary()
	}
}

func (r *reader) connack(p *Packet) {
	flags := r.byte()
	if flags > 1 {
		r.fail(MalformedPacket, "a reserved acknowledge flag is set")
	}
	p.SessionPresent = flags == 1
	if r.version == V5 && len(r.data) > 1 {
		p.Reason = r.reasonCode(CONNACK)
		p.Properties = r.properties(inConnack)
	} else {
		// A server that lacks version 5 refuses it in the form of 3.1.1.
		code := int(r.byte())
		if code >= len(returnCodes) || r.version == V5 && code == 0 {
			r.fail(MalformedPacket, "unknown return code")
			return
		}
		p.Reason = returnCodes[code]
	}
	if p.SessionPresent && p.Reason.Failed() {
		r.fail(ProtocolError, "a refusal says that a session is present")
	}
}

func (r *reader) filters(p *Packet) {
	p.ID = r.packetID()
	p.Properties = r.properties(1 << p.Type)
	if len(r.data) == 0 {
		r.fail(ProtocolError, "no topic filter")
	}
	for len(r.data) > 0 {
		if len(p.Filters) == FiltersMax {
			r.fail(QuotaExceeded, "too many topic filters in one packet")
			return
		}
		f := Filter{Topic: r.string()}
		if len(f.Topic) == 0 {
			r.fail(ProtocolError, "empty topic filter")
		}
		if p.Type == SUBSCRIBE {
			r.options(&f)
		}
		p.Filters = append(p.Filters, f)
	}
}

func (r *reader) options(f *Filter) {
	options := r.byte()
	known := byte(optionQoS)
	if r.version == V5 {
		known |= optionNoLocal | optionRetainAsPublished | optionRetainHandling
	}
	f.QoS = options & optionQoS
	f.NoLocal = options&optionNoLocal != 0
	f.RetainAsPublished = options&optionRetainAsPublished != 0
	f.RetainHandling = RetainHandling(options & optionRetainHandling >> 4)
	switch {
	case options&^known != 0:
		r.fail(MalformedPacket, "a reserved subscription option is set")
	case f.QoS > 2:
		r.fail(ProtocolError, "a subscription asks for QoS 3")
	case f.RetainHandling > SendNoRetained:
		r.fail(ProtocolError, "retain handling 3")
	}
}

func (r *reader) reasons(p *Packet) {
	p.ID = r.packetID()
	p.Properties = r.properties(1 << p.Type)
	if p.Type == UNSUBACK && r.version != V5 {
		return
	}
	if len(r.data) == 0 {
		r.fail(ProtocolError, "no reason code")
	}
	for len(r.data) > 0 {
		reason := r.reasonCode(p.Type)
		if r.version != V5 && reason > UnspecifiedError {
			r.fail(ProtocolError, "unknown return code")
		}
		p.Reasons = append(p.Reasons, reason)
	}
}
