package mqttwire

import (
	"encoding/binary"
	"iter"

	"weir/spec/assert"
)

// PropertyID identifies a property of version 5.
type PropertyID uint8

// The properties. Intervals are in seconds.
const (
	PayloadFormatIndicator          PropertyID = 0x01
	MessageExpiryInterval           PropertyID = 0x02
	ContentType                     PropertyID = 0x03
	ResponseTopic                   PropertyID = 0x08
	CorrelationData                 PropertyID = 0x09
	SubscriptionIdentifier          PropertyID = 0x0B
	SessionExpiryInterval           PropertyID = 0x11
	AssignedClientIdentifier        PropertyID = 0x12
	ServerKeepAlive                 PropertyID = 0x13
	AuthenticationMethod            PropertyID = 0x15
	AuthenticationData              PropertyID = 0x16
	RequestProblemInformation       PropertyID = 0x17
	WillDelayInterval               PropertyID = 0x18
	RequestResponseInformation      PropertyID = 0x19
	ResponseInformation             PropertyID = 0x1A
	ServerReference                 PropertyID = 0x1C
	ReasonString                    PropertyID = 0x1F
	ReceiveMaximum                  PropertyID = 0x21
	TopicAliasMaximum               PropertyID = 0x22
	TopicAlias                      PropertyID = 0x23
	MaximumQoS                      PropertyID = 0x24
	RetainAvailable                 PropertyID = 0x25
	UserProperty                    PropertyID = 0x26
	MaximumPacketSize               PropertyID = 0x27
	WildcardSubscriptionAvailable   PropertyID = 0x28
	SubscriptionIdentifierAvailable PropertyID = 0x29
	SharedSubscriptionAvailable     PropertyID = 0x2A
)

// encoding is how the value of a property is written.
type encoding string

const (
	asFlag   encoding = "flag"
	asUint16 encoding = "two bytes"
	asUint32 encoding = "four bytes"
	asVarint encoding = "variable byte integer"
	asString encoding = "string"
	asBinary encoding = "binary"
	asPair   encoding = "string pair"
)

// places is a set of packet types. Bit 0, which no type has, stands for the properties of a will.
type places uint16

const (
	inWill       places = 1
	inConnect    places = 1 << CONNECT
	inConnack    places = 1 << CONNACK
	inPublish    places = 1 << PUBLISH
	inSubscribe  places = 1 << SUBSCRIBE
	inDisconnect places = 1 << DISCONNECT
	inAuth       places = 1 << AUTH
	inMessage           = inPublish | inWill
	inAnswers           = inConnack | 1<<PUBACK | 1<<PUBREC | 1<<PUBREL | 1<<PUBCOMP | 1<<SUBACK | 1<<UNSUBACK | inDisconnect | inAuth
)

// propertyRule is what the standard says about one property. An id that it does not define is allowed in no place.
type propertyRule struct {
	encoding encoding
	places   places
	nonZero  bool
}

var propertyRules = [256]propertyRule{
	PayloadFormatIndicator:          {asFlag, inMessage, false},
	MessageExpiryInterval:           {asUint32, inMessage, false},
	ContentType:                     {asString, inMessage, false},
	ResponseTopic:                   {asString, inMessage, false},
	CorrelationData:                 {asBinary, inMessage, false},
	SubscriptionIdentifier:          {asVarint, inPublish | inSubscribe, true},
	SessionExpiryInterval:           {asUint32, inConnect | inConnack | inDisconnect, false},
	AssignedClientIdentifier:        {asString, inConnack, false},
	ServerKeepAlive:                 {asUint16, inConnack, false},
	AuthenticationMethod:            {asString, inConnect | inConnack | inAuth, false},
	AuthenticationData:              {asBinary, inConnect | inConnack | inAuth, false},
	RequestProblemInformation:       {asFlag, inConnect, false},
	WillDelayInterval:               {asUint32, inWill, false},
	RequestResponseInformation:      {asFlag, inConnect, false},
	ResponseInformation:             {asString, inConnack, false},
	ServerReference:                 {asString, inConnack | inDisconnect, false},
	ReasonString:                    {asString, inAnswers, false},
	ReceiveMaximum:                  {asUint16, inConnect | inConnack, true},
	TopicAliasMaximum:               {asUint16, inConnect | inConnack, false},
	TopicAlias:                      {asUint16, inPublish, true},
	MaximumQoS:                      {asFlag, inConnack, false},
	RetainAvailable:                 {asFlag, inConnack, false},
	UserProperty:                    {asPair, inConnect | inMessage | inSubscribe | 1<<UNSUBSCRIBE | inAnswers, false},
	MaximumPacketSize:               {asUint32, inConnect | inConnack, true},
	WildcardSubscriptionAvailable:   {asFlag, inConnack, false},
	SubscriptionIdentifierAvailable: {asFlag, inConnack, false},
	SharedSubscriptionAvailable:     {asFlag, inConnack, false},
}

// Property is one decoded property. A number is in Int, a string or binary data in Value, and a UserProperty in Name and Value.
type Property struct {
	ID          PropertyID
	Int         uint32
	Name, Value []byte
}

// Properties is a list of properties as it is on the wire, without the length before it. Keeping it encoded preserves the order and costs no
// allocation. Build one by appending to nil or to a reused buffer; lists can also be joined with the built-in append.
type Properties []byte

// All yields the properties in their order. It stops at bytes that are no property, which a parsed or built list does not have.
func (ps Properties) All() iter.Seq[Property] {
	return func(yield func(Property) bool) {
		r := reader{data: ps}
		for len(r.data) > 0 {
			p := r.property()
			if r.failed() || !yield(p) {
				return
			}
		}
	}
}

// Int returns the first numeric property with the id.
func (ps Properties) Int(id PropertyID) (value uint32, ok bool) {
	p := ps.find(id)
	return p.Int, p.ID == id
}

// Bytes returns the first string or binary property with the id.
func (ps Properties) Bytes(id PropertyID) (value []byte, ok bool) {
	p := ps.find(id)
	return p.Value, p.ID == id
}

func (ps Properties) find(id PropertyID) Property {
	for p := range ps.All() {
		if p.ID == id {
			return p
		}
	}
	return Property{}
}

// AppendInt appends a numeric property. The value must fit the property's width.
func (ps Properties) AppendInt(id PropertyID, value uint32) Properties {
	return ps.Append(Property{ID: id, Int: value})
}

// AppendBytes appends a string or binary property of at most FieldBytesMax bytes.
func (ps Properties) AppendBytes(id PropertyID, value []byte) Properties {
	return ps.Append(Property{ID: id, Value: value})
}

// AppendUser appends a user property. Name and value must satisfy ValidString.
func (ps Properties) AppendUser(name, value []byte) Properties {
	return ps.Append(Property{ID: UserProperty, Name: name, Value: value})
}

// Append appends any property, such as one that All has yielded.
func (ps Properties) Append(p Property) Properties {
	ps = append(ps, byte(p.ID))
	switch propertyRules[p.ID].encoding {
	case asFlag:
		return append(ps, byte(p.Int))
	case asUint16:
		return binary.BigEndian.AppendUint16(ps, uint16(p.Int))
	case asUint32:
		return binary.BigEndian.AppendUint32(ps, p.Int)
	case asVarint:
		return appendVarint(ps, int(p.Int))
	case asPair:
		return appendField(appendField(ps, p.Name), p.Value)
	default:
		assert.True(propertyRules[p.ID].places != 0, "the standard defines the property", uint64(p.ID))
		return appendField(ps, p.Value)
	}
}

// property reads one property, without looking into its value.
func (r *reader) property() Property {
	p := Property{ID: PropertyID(r.byte())}
	switch propertyRules[p.ID].encoding {
	case asFlag:
		p.Int = uint32(r.byte())
	case asUint16:
		p.Int = uint32(r.uint16())
	case asUint32:
		p.Int = r.uint32()
	case asVarint:
		p.Int = uint32(r.varint())
	case asString, asBinary:
		p.Value = r.binary()
	case asPair:
		p.Name = r.binary()
		p.Value = r.binary()
	default:
		r.fail(MalformedPacket, "unknown property")
	}
	return p
}

// properties reads and checks the list at a place, or nothing in 3.1.1. An empty list is nil.
func (r *reader) properties(at places) Properties {
	if r.version != V5 {
		return nil
	}
	list := r.take(r.varint())
	if len(list) == 0 {
		return nil
	}
	rest := r.data
	r.data = list
	var seen uint64
	for len(r.data) > 0 {
		p := r.property()
		repeats := p.ID == UserProperty || p.ID == SubscriptionIdentifier && at == inPublish
		if seen&(1<<p.ID) != 0 && !repeats {
			r.fail(ProtocolError, "a property is given twice")
		}
		seen |= 1 << p.ID
		r.checkProperty(p, at)
	}
	if seen&(1<<AuthenticationData) != 0 && seen&(1<<AuthenticationMethod) == 0 {
		r.fail(ProtocolError, "authentication data without a method")
	}
	if !r.failed() {
		r.data = rest
	}
	return list
}

func (r *reader) checkProperty(p Property, at places) {
	rule := propertyRules[p.ID]
	switch {
	case rule.places&at == 0:
		r.fail(MalformedPacket, "a property does not belong in this packet")
	case p.ID == TopicAlias && p.Int == 0:
		r.fail(TopicAliasInvalid, "topic alias 0")
	case rule.nonZero && p.Int == 0, rule.encoding == asFlag && p.Int > 1:
		r.fail(ProtocolError, "the value of a property is out of range")
	case (rule.encoding == asString || rule.encoding == asPair) && !(ValidString(p.Name) && ValidString(p.Value)):
		r.fail(MalformedPacket, "a property is not UTF-8 or contains NUL")
	case p.ID == ResponseTopic && !ValidTopic(p.Value):
		r.fail(ProtocolError, "the response topic is empty or contains a wildcard")
	case p.ID == SubscriptionIdentifier && at == inPublish && !r.fromServer:
		r.fail(ProtocolError, "a client publishes with a subscription identifier")
	case p.ID == SessionExpiryInterval && at == inDisconnect && r.fromServer:
		r.fail(ProtocolError, "a server disconnects with a session expiry interval")
	}
}
