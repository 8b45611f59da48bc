package mqttwire

// BatchMax bounds how many packets one call of Feed yields, and with them the memory of a batch.
const BatchMax = 512

// FiltersMax bounds the filters of one SUBSCRIBE or UNSUBSCRIBE. A decoded filter is eight times as large as the smallest one on the wire.
const FiltersMax = 16384

// DefaultConnectBytes is the usual limit on a CONNECT: room for a JWT and a will of the largest size.
const DefaultConnectBytes = 3 * FieldBytesMax

// Limits bound the size of whole packets, fixed header included. A limit of 0 leaves only that of the standard.
type Limits struct {
	// ConnectBytes bounds the first packet, and so the memory of a client that has not been admitted.
	ConnectBytes int
	// PacketBytes bounds every later one.
	PacketBytes int
}

// LimitsFor returns the limits of a server that bounds the payloads of messages, or with a negative number does not. They leave room for
// a topic and properties, and so only bound memory: the exact limit depends on the message that a packet becomes.
func LimitsFor(payloadBytes int) Limits {
	if payloadBytes < 0 {
		return Limits{ConnectBytes: DefaultConnectBytes}
	}
	return Limits{ConnectBytes: DefaultConnectBytes, PacketBytes: payloadBytes + 2*FieldBytesMax}
}

// The types that each side may send after its first packet.
const (
	sentByBoth   places = 1<<PUBLISH | 1<<PUBACK | 1<<PUBREC | 1<<PUBREL | 1<<PUBCOMP
	sentByClient        = sentByBoth | 1<<SUBSCRIBE | 1<<UNSUBSCRIBE | 1<<PINGREQ | 1<<DISCONNECT
	sentByServer        = sentByBoth | 1<<SUBACK | 1<<UNSUBACK | 1<<PINGRESP
	addedByV5    places = 1<<DISCONNECT | 1<<AUTH
)

// Parser cuts a byte stream into packets. It keeps a packet that is split over chunks in a buffer of its own, which grows with the bytes
// received, never with the bytes announced.
type Parser struct {
	limits     Limits
	fromServer bool
	version    Version
	// started is set once CONNECT or CONNACK has been parsed.
	started bool
	failure *Failure
	// carry holds the start of the split packet, and is empty between packets.
	carry []byte
	// missing counts the bytes that the split packet lacks. It is 0 while its fixed header is incomplete.
	missing int
	// spare is the buffer that the packet completed by the last Feed aliases. It becomes the next carry.
	spare []byte
}

// NewParser returns a parser for what a client sends to a server. It learns the version from CONNECT.
func NewParser(limits Limits) *Parser { return &Parser{limits: limits} }

// NewClientParser returns a parser for what a server sends to a client of the version. It is strict, to judge servers in tests.
func NewClientParser(v Version, limits Limits) *Parser {
	return &Parser{limits: limits, fromServer: true, version: v}
}

// SetLimits changes the limits for the packets whose fixed header is completed from now on.
func (p *Parser) SetLimits(limits Limits) { p.limits = limits }

// Version returns the version of the connection, or 0 before it is known.
func (p *Parser) Version() Version { return p.version }

// HeldBytes returns how much memory the parser holds for packets that are not complete or were just completed.
func (p *Parser) HeldBytes() int { return cap(p.carry) + cap(p.spare) }

// Release frees the memory that no incomplete packet needs. Call it when the last packets have been handled and the connection falls idle.
func (p *Parser) Release() {
	p.spare = nil
	if len(p.carry) == 0 {
		p.carry = nil
	}
}

// Partial returns the size of the packet that is incomplete and how many of its bytes have arrived. It returns zeros if there is no such
// packet, if its size is not known yet, or if it is the first one.
func (p *Parser) Partial() (size, arrived int) {
	if p.missing == 0 || !p.started {
		return 0, 0
	}
	return len(p.carry) + p.missing, len(p.carry)
}

// Trim frees all memory but the bytes of the incomplete packet. The caller must have handled the earlier packets.
func (p *Parser) Trim() { p.carry, p.spare = append([]byte(nil), p.carry...), nil }

// Feed parses the next bytes of the stream and appends the packets that are complete. It returns the longer slice and the number of bytes
// consumed.
//
// Fewer than len(chunk) bytes are consumed if the batch has BatchMax packets, or if its only packet is the CONNECT, which the caller may want to
// authenticate first: handle the packets and feed the rest again. If there is a failure, handle the packets and then close the connection;
// a failed parser consumes nothing more and repeats its failure.
//
// The slices of the packets alias chunk or the parser's memory and are valid until the next call.
func (p *Parser) Feed(chunk []byte, packets []Packet) (out []Packet, n int, failure *Failure) {
	batchEnd := len(packets) + BatchMax
	if !p.started && !p.fromServer {
		batchEnd = len(packets) + 1
	}
	for n < len(chunk) && len(packets) < batchEnd && p.failure == nil {
		whole, used := p.next(chunk[n:])
		n += used
		if whole != nil {
			packets = p.decode(whole, packets)
		}
	}
	return packets, n, p.failure
}

// next consumes bytes of one packet from data, and returns the packet if they complete it.
func (p *Parser) next(data []byte) (whole []byte, used int) {
	switch {
	case len(p.carry) == 0:
		size := p.measure(data)
		if size > 0 && size <= len(data) {
			return data[:size], size
		}
		if p.failure != nil {
			return nil, 0
		}
		p.missing = size
		used = len(data)
		p.hold(data)
	case p.missing == 0:
		used = 1
		p.hold(data[:1])
		size := p.measure(p.carry)
		if size == 0 {
			return nil, used
		}
		p.missing = size - len(p.carry)
		if p.missing == 0 {
			return p.handOver(), used
		}
	default:
		used = min(p.missing, len(data))
		p.hold(data[:used])
		if p.missing == 0 {
			return p.handOver(), used
		}
	}
	return nil, used
}

// hold adds data to the carry, which doubles up to the size of the packet, so a packet in many pieces costs linear time.
func (p *Parser) hold(data []byte) {
	if p.missing > 0 {
		if need := len(p.carry) + len(data); need > cap(p.carry) {
			grown := make([]byte, len(p.carry), min(len(p.carry)+p.missing, max(2*cap(p.carry), need)))
			copy(grown, p.carry)
			p.carry = grown
		}
		p.missing -= len(data)
	}
	p.carry = append(p.carry, data...)
}

// handOver ends the split packet. Its buffer must stay untouched until the next Feed, while this one may begin to carry another packet.
func (p *Parser) handOver() []byte {
	whole := p.carry
	p.carry = p.spare[:0]
	p.spare = whole
	return whole
}

// measure checks the fixed header at the start of data, as far as it is there. It returns the size of the whole packet, or 0 if the header is
// incomplete or the parser has failed.
func (p *Parser) measure(data []byte) int {
	t := Type(data[0] >> 4)
	if reason, text := p.checkFirstByte(data[0]); reason != Success {
		p.fail(t, reason, text)
		return 0
	}
	body, n := varint(data[1:])
	if n == 0 {
		return 0
	}
	// Only version 5 demands the shortest encoding. Small clients of 3.1.1 reserve a fixed number of bytes for the length.
	if n < 0 || p.version == V5 && n != varintBytes(body) {
		p.fail(t, MalformedPacket, "bad remaining length")
		return 0
	}
	limit := p.limits.PacketBytes
	if !p.started {
		limit = p.limits.ConnectBytes
	}
	if limit > 0 && 1+n+body > limit {
		p.fail(t, PacketTooLarge, "the packet is larger than the limit")
		return 0
	}
	return 1 + n + body
}

func (p *Parser) checkFirstByte(first byte) (Reason, string) {
	t := Type(first >> 4)
	if p.version == V31 && fixedFlags(t) != 0 {
		first &^= publishDup // 3.1 marks every packet that it repeats
	}

	switch {
	case t == 0, t == AUTH && (p.version == V31 || p.version == V311):
		return MalformedPacket, "reserved packet type"
	case p.expected()&(1<<t) == 0 && !p.started:
		return ProtocolError, "the connection must begin with CONNECT and CONNACK"
	case p.expected()&(1<<t) == 0:
		return ProtocolError, "this side may not send this packet now"
	case t != PUBLISH && first&0x0F != fixedFlags(t):
		return MalformedPacket, "wrong flags in the fixed header"
	case t == PUBLISH && first&publishQoS == publishQoS:
		return MalformedPacket, "QoS 3"
	case t == PUBLISH && first&(publishQoS|publishDup) == publishDup:
		return MalformedPacket, "QoS 0 with the DUP flag"
	default:
		return Success, ""
	}
}

// expected returns the types that may come next.
func (p *Parser) expected() places {
	types := sentByClient
	switch {
	case !p.started && p.fromServer:
		return inConnack
	case !p.started:
		return inConnect
	case p.fromServer:
		types = sentByServer
	}
	if p.version == V5 {
		types |= addedByV5
	}
	return types
}

// decode appends the packet whose bytes are whole, or fails the parser.
func (p *Parser) decode(whole []byte, packets []Packet) []Packet {
	_, n := varint(whole[1:])
	r := reader{data: whole[1+n:], version: p.version, fromServer: p.fromServer}
	packets = append(packets, Packet{})
	r.packet(whole[0], &packets[len(packets)-1])
	p.version = r.version
	if r.failed() {
		p.fail(Type(whole[0]>>4), r.reason, r.text)
		return packets[:len(packets)-1]
	}
	p.started = true
	return packets
}

func (p *Parser) fail(t Type, reason Reason, text string) {
	p.failure = &Failure{Reason: reason, Version: p.version, Type: t, Text: text}
}
