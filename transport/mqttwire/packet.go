// Package mqttwire turns the bytes of MQTT 3.1, 3.1.1 and 5 into packets and packets into bytes, in both directions.
//
// The way in which a byte stream is cut into chunks never changes the packets that come out, memory stays within the caller's limits
// whatever the bytes are, and neither parsing nor encoding a PUBLISH or an acknowledgement allocates once buffers have their working size.
//
// One Packet type serves all versions, with the reason codes of version 5: the encoder leaves out what 3.1.1 lacks and translates return
// codes, and the parser translates them back.
//
// The parser rejects what can be seen in one packet alone: flags, lengths, UTF-8, wildcards in topic names, and properties that are
// misplaced, repeated or out of range. It also knows that CONNECT or CONNACK comes first, and once. All that needs the state of a session
// or a policy is the caller's: topic aliases, packet ids in use, client ids, and the syntax of filters (see ValidFilter), which SUBACK
// can refuse one by one.
package mqttwire

import (
	"bytes"
	"slices"
)

//go:generate go tool stringer -type=Type,Reason,PropertyID,RetainHandling -output=enum_string.go

// Version is the protocol level of CONNECT.
type Version uint8

// The versions. The zero value means that the version is not known yet.
const (
	// V31 has the packets of 3.1.1, with another protocol name and without the flag Session Present.
	V31  Version = 3
	V311 Version = 4
	V5   Version = 5
)

// String returns the name of the standard: "3.1", "3.1.1" or "5".
func (v Version) String() string {
	switch v {
	case V31:
		return "3.1"
	case V311:
		return "3.1.1"
	case V5:
		return "5"
	default:
		return "unknown"
	}
}

// Type is the control packet type.
type Type uint8

// The packet types, with their numbers on the wire.
const (
	CONNECT Type = iota + 1
	CONNACK
	PUBLISH
	PUBACK
	PUBREC
	PUBREL
	PUBCOMP
	SUBSCRIBE
	SUBACK
	UNSUBSCRIBE
	UNSUBACK
	PINGREQ
	PINGRESP
	DISCONNECT
	AUTH
)

// Packet is one control packet. Type selects which fields mean something; the others are zero. The slices of a parsed packet alias the chunk
// given to Feed or the parser's memory, and are valid until the next Feed.
type Packet struct {
	Type Type
	// QoS, Dup and Retain are the flags of PUBLISH.
	QoS         uint8
	Dup, Retain bool
	// SessionPresent is the flag of CONNACK.
	SessionPresent bool
	// Reason is the outcome in CONNACK and, in version 5 only, in PUBACK, PUBREC, PUBREL, PUBCOMP, DISCONNECT and AUTH.
	Reason Reason
	// ID is the packet identifier: never 0 in a packet that has one.
	ID uint16
	// Topic is the topic name of PUBLISH: well-formed UTF-8 without NUL and wildcards, and empty only beside a TopicAlias.
	Topic []byte
	// Payload is the application message of PUBLISH.
	Payload []byte
	// Properties are those of any packet of version 5 but PINGREQ and PINGRESP.
	Properties Properties
	// Filters are the entries of SUBSCRIBE and UNSUBSCRIBE, at least one.
	Filters []Filter
	// Reasons has the outcome for each filter in SUBACK and, in version 5 only, in UNSUBACK.
	Reasons []Reason
	// Connect is the content of CONNECT.
	Connect *Connect
}

// Connect is what a CONNECT says besides its properties.
type Connect struct {
	Version Version
	// Bridge is the top bit of the protocol level, with which Mosquitto says that it connects as a broker. Version 5 does not have it.
	Bridge bool
	// CleanStart is called Clean Session in 3.1.1.
	CleanStart bool
	// KeepAlive is in seconds; 0 turns the mechanism off.
	KeepAlive uint16
	// ClientID may be empty.
	ClientID []byte
	// Username and Password are nil when absent, and not nil when present but empty.
	Username, Password []byte
	// Will is nil when the client has none.
	Will *Will
}

// Will is the message that a server publishes for a client whose connection breaks.
type Will struct {
	QoS    uint8
	Retain bool
	// Topic is a valid topic name, and not empty.
	Topic, Payload []byte
	Properties     Properties
}

// RetainHandling says when a subscription is sent the retained messages that it matches.
type RetainHandling uint8

// The values of the subscription option. 3.1.1 has only the first.
const (
	SendRetained RetainHandling = iota
	SendRetainedIfNew
	SendNoRetained
)

// Filter is one entry of SUBSCRIBE, or of UNSUBSCRIBE, which has only the Topic.
type Filter struct {
	// Topic is the topic filter: well-formed UTF-8 without NUL, and not empty. Its wildcards have not been checked.
	Topic []byte
	// QoS is the highest that the subscriber wants.
	QoS uint8
	// NoLocal, RetainAsPublished and RetainHandling are the subscription options of version 5.
	NoLocal, RetainAsPublished bool
	RetainHandling             RetainHandling
}

// Clone returns a copy that shares no memory with the bytes that were parsed.
func (p *Packet) Clone() Packet {
	c := *p
	c.Topic = bytes.Clone(p.Topic)
	c.Payload = bytes.Clone(p.Payload)
	c.Properties = slices.Clone(p.Properties)
	c.Reasons = slices.Clone(p.Reasons)
	c.Filters = slices.Clone(p.Filters)
	for i := range c.Filters {
		c.Filters[i].Topic = bytes.Clone(c.Filters[i].Topic)
	}
	if p.Connect != nil {
		c.Connect = p.Connect.Clone()
	}
	return c
}

// Clone returns a copy that shares no memory with the bytes that were parsed.
func (c *Connect) Clone() *Connect {
	clone := *c
	clone.ClientID = bytes.Clone(c.ClientID)
	clone.Username = bytes.Clone(c.Username)
	clone.Password = bytes.Clone(c.Password)
	if c.Will != nil {
		will := *c.Will
		will.Topic = bytes.Clone(will.Topic)
		will.Payload = bytes.Clone(will.Payload)
		will.Properties = slices.Clone(will.Properties)
		clone.Will = &will
	}
	return &clone
}
