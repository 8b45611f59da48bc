package mqttwire

import (
	"encoding/binary"
	"slices"

	"weir/spec/assert"
)

// Append appends the packet in its shortest form for the version. For 3.1.1 it leaves out properties, subscription options and the reason
// codes of packets that have none there, and translates those of CONNACK and SUBACK.
//
// It does not check the rules that the parser enforces, so tests can encode bad packets. The caller makes sure that no field is longer than
// FieldBytesMax, and the packet, less its fixed header, no longer than VarintMax.
func Append(dst []byte, v Version, p *Packet) []byte {
	body := bodyBytes(v, p)
	dst = slices.Grow(dst, 1+varintBytes(body)+body)
	dst = append(dst, firstByte(p))
	dst = appendVarint(dst, body)
	switch p.Type {
	case PUBLISH:
		dst = appendField(dst, p.Topic)
		if p.QoS > 0 {
			dst = binary.BigEndian.AppendUint16(dst, p.ID)
		}
		dst = appendProperties(dst, v, p.Properties)
		return append(dst, p.Payload...)
	case PUBACK, PUBREC, PUBREL, PUBCOMP:
		return appendOutcome(binary.BigEndian.AppendUint16(dst, p.ID), v, p)
	case CONNECT:
		return appendConnect(dst, v, p)
	case CONNACK:
		dst = append(dst, bit(p.SessionPresent && v != V31, 1))
		if v != V5 {
			return append(dst, p.Reason.returnCode())
		}
		return appendProperties(append(dst, byte(p.Reason)), v, p.Properties)
	case SUBSCRIBE, UNSUBSCRIBE:
		return appendFilters(dst, v, p)
	case SUBACK, UNSUBACK:
		return appendReasons(dst, v, p)
	case DISCONNECT, AUTH:
		return appendOutcome(dst, v, p)
	default:
		return dst
	}
}

// Size returns how many bytes Append appends, which is what the property MaximumPacketSize limits.
func Size(v Version, p *Packet) int {
	body := bodyBytes(v, p)
	return 1 + varintBytes(body) + body
}

// bodyBytes returns the remaining length.
func bodyBytes(v Version, p *Packet) int {
	switch p.Type {
	case PUBLISH:
		n := 2 + len(p.Topic) + propertiesBytes(v, p.Properties) + len(p.Payload)
		if p.QoS > 0 {
			n += 2
		}
		return n
	case PUBACK, PUBREC, PUBREL, PUBCOMP:
		return 2 + outcomeBytes(v, p)
	case CONNECT:
		return connectBytes(v, p)
	case CONNACK:
		return 2 + propertiesBytes(v, p.Properties)
	case SUBSCRIBE, UNSUBSCRIBE:
		n := 2 + propertiesBytes(v, p.Properties)
		for _, f := range p.Filters {
			n += 2 + len(f.Topic)
		}
		if p.Type == SUBSCRIBE {
			n += len(p.Filters)
		}
		return n
	case SUBACK, UNSUBACK:
		if p.Type == UNSUBACK && v != V5 {
			return 2
		}
		return 2 + propertiesBytes(v, p.Properties) + len(p.Reasons)
	case DISCONNECT, AUTH:
		return outcomeBytes(v, p)
	default:
		return 0
	}
}

func firstByte(p *Packet) byte {
	if p.Type == PUBLISH {
		return byte(PUBLISH)<<4 | bit(p.Dup, publishDup) | p.QoS<<1 | bit(p.Retain, publishRetain)
	}
	return byte(p.Type)<<4 | fixedFlags(p.Type)
}

func bit(set bool, mask byte) byte {
	if set {
		return mask
	}
	return 0
}

func appendVarint(dst []byte, value int) []byte {
	assert.True(value <= VarintMax, "a variable byte integer has at most four bytes", uint64(value))
	return binary.AppendUvarint(dst, uint64(value))
}

func appendField(dst, field []byte) []byte {
	assert.True(len(field) <= FieldBytesMax, "the length of a field fits in two bytes", uint64(len(field)))
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(field))), field...)
}

func propertiesBytes(v Version, ps Properties) int {
	if v != V5 {
		return 0
	}
	return varintBytes(len(ps)) + len(ps)
}

func appendProperties(dst []byte, v Version, ps Properties) []byte {
	if v != V5 {
		return dst
	}
	return append(appendVarint(dst, len(ps)), ps...)
}

// outcomeBytes is the size of the reason code and the properties at the end of a packet. They may be left out when they say nothing, but
// AUTH has both or neither.
func outcomeBytes(v Version, p *Packet) int {
	switch {
	case v != V5, p.Reason == Success && len(p.Properties) == 0:
		return 0
	case len(p.Properties) == 0 && p.Type != AUTH:
		return 1
	default:
		return 1 + propertiesBytes(v, p.Properties)
	}
}

func appendOutcome(dst []byte, v Version, p *Packet) []byte {
	switch outcomeBytes(v, p) {
	case 0:
		return dst
	case 1:
		return append(dst, byte(p.Reason))
	default:
		return appendProperties(append(dst, byte(p.Reason)), v, p.Properties)
	}
}

func protocolName(v Version) string {
	if v == V31 {
		return "\x00\x06MQIsdp"
	}
	return "\x00\x04MQTT"
}

func connectBytes(v Version, p *Packet) int {
	c := p.Connect
	n := len(protocolName(v)) + 4 + propertiesBytes(v, p.Properties) + 2 + len(c.ClientID)
	if c.Will != nil {
		n += propertiesBytes(v, c.Will.Properties) + 2 + len(c.Will.Topic) + 2 + len(c.Will.Payload)
	}
	if c.Username != nil {
		n += 2 + len(c.Username)
	}
	if c.Password != nil {
		n += 2 + len(c.Password)
	}
	return n
}

// appendConnect announces the version v, whatever Connect.Version is.
func appendConnect(dst []byte, v Version, p *Packet) []byte {
	c := p.Connect
	flags := bit(c.CleanStart, connectCleanStart) | bit(c.Username != nil, connectUsername) | bit(c.Password != nil, connectPassword)
	if c.Will != nil {
		flags |= connectWill | c.Will.QoS<<3 | bit(c.Will.Retain, connectWillRetain)
	}
	dst = append(dst, protocolName(v)...)
	dst = append(dst, byte(v)|bit(c.Bridge, levelBridge), flags)
	dst = binary.BigEndian.AppendUint16(dst, c.KeepAlive)
	dst = appendProperties(dst, v, p.Properties)
	dst = appendField(dst, c.ClientID)
	if c.Will != nil {
		dst = appendProperties(dst, v, c.Will.Properties)
		dst = appendField(dst, c.Will.Topic)
		dst = appendField(dst, c.Will.Payload)
	}
	if c.Username != nil {
		dst = appendField(dst, c.Username)
	}
	if c.Password != nil {
		dst = appendField(dst, c.Password)
	}
	return dst
}

func appendFilters(dst []byte, v Version, p *Packet) []byte {
	dst = binary.BigEndian.AppendUint16(dst, p.ID)
	dst = appendProperties(dst, v, p.Properties)
	for _, f := range p.Filters {
		dst = appendField(dst, f.Topic)
		if p.Type == UNSUBSCRIBE {
			continue
		}
		options := f.QoS
		if v == V5 {
			options |= bit(f.NoLocal, optionNoLocal) | bit(f.RetainAsPublished, optionRetainAsPublished) | byte(f.RetainHandling)<<4
		}
		dst = append(dst, options)
	}
	return dst
}

func appendReasons(dst []byte, v Version, p *Packet) []byte {
	dst = binary.BigEndian.AppendUint16(dst, p.ID)
	if p.Type == UNSUBACK && v != V5 {
		return dst
	}
	dst = appendProperties(dst, v, p.Properties)
	for _, reason := range p.Reasons {
		if v != V5 {
			reason = min(reason, UnspecifiedError)
		}
		dst = append(dst, byte(reason))
	}
	return dst
}

// Explain gives a packet without properties a reason string, unless it would then exceed the receiver's limit. A limit of 0 is none.
func (p *Packet) Explain(reason string, bytesMax int) {
	p.Properties = Properties(nil).AppendBytes(ReasonString, []byte(reason))
	if bytesMax > 0 && Size(V5, p) > bytesMax {
		p.Properties = nil
	}
}
