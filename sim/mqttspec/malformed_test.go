package mqttspec

import (
	"strings"

	. "weir/transport/mqttwire"
)

// violation is a packet that must close the connection. In its body, {} stands for the empty properties of version 5 and {v} for the
// protocol name and level.
type violation struct {
	name, v311, v5 string
	first          byte
	body           string
	reason         Reason
}

func (v violation) bytes(version Version) string {
	none := ""
	if version == V5 {
		none = "\x00"
	}
	body := strings.NewReplacer("{}", none, "{v}", "\x00\x04MQTT"+string(rune(version))).Replace(v.body)
	return string([]byte{v.first, byte(len(body))}) + body
}

// badOpenings are sent first. A reason of Success means that no answer is expected.
var badOpenings = []violation{
	{"no CONNECT first", "3.1.0-1", "3.1.0-1", 0xC0, "", Success},
	{"other protocol name", "3.1.2-1", "3.1.2-1", 0x10, "\x00\x04MQTX\x04\x02\x00\x00\x00\x01c", Success},
	{"other protocol level", "3.1.2-2 3.2.2-4 3.2.2-5", "3.1.2-2 3.2.2-6 3.2.2-7", 0x10, "\x00\x04MQTT\x09\x02\x00\x00\x00\x01c", UnsupportedProtocolVersion},
	{"reserved connect flag", "3.1.2-3 3.1.4-1 3.2.2-6", "3.1.2-3 3.1.4-1 3.14.0-1", 0x10, "{v}\x03\x00\x00{}\x00\x01c", MalformedPacket},
	{"will flag without a will", "3.1.2-9", "3.1.2-9", 0x10, "{v}\x06\x00\x00{}\x00\x01c", MalformedPacket},
	{"will without its flag", "3.1.2-11", "-", 0x10, "{v}\x02\x00\x00{}\x00\x01c{}\x00\x01t\x00\x01m", MalformedPacket},
	{"will QoS without a will", "3.1.2-11 3.1.2-13", "3.1.2-11", 0x10, "{v}\x0A\x00\x00{}\x00\x01c", MalformedPacket},
	{"will QoS 3", "3.1.2-14", "3.1.2-12", 0x10, "{v}\x1E\x00\x00{}\x00\x01c{}\x00\x01t\x00\x01m", MalformedPacket},
	{"will retain without a will", "3.1.2-11 3.1.2-15", "3.1.2-13", 0x10, "{v}\x22\x00\x00{}\x00\x01c", MalformedPacket},
	{"user name without its flag", "3.1.2-18", "3.1.2-16", 0x10, "{v}\x02\x00\x00{}\x00\x01c\x00\x01u", MalformedPacket},
	{"flag without a user name", "3.1.2-19", "3.1.2-17", 0x10, "{v}\x82\x00\x00{}\x00\x01c", MalformedPacket},
	{"password without its flag", "3.1.2-20", "3.1.2-18", 0x10, "{v}\x82\x00\x00{}\x00\x01c\x00\x01u\x00\x01p", MalformedPacket},
	{"flag without a password", "3.1.2-21", "3.1.2-19", 0x10, "{v}\xC2\x00\x00{}\x00\x01c\x00\x01u", MalformedPacket},
	{"password without a user name", "3.1.2-22", "", 0x10, "{v}\x42\x00\x00\x00\x01c\x00\x01p", MalformedPacket},
	{"no client id", "3.1.3-3", "3.1.3-3", 0x10, "{v}\x02\x00\x00{}", MalformedPacket},
	{"client id is not UTF-8", "3.1.3-4", "3.1.3-4", 0x10, "{v}\x02\x00\x00{}\x00\x01\xFF", MalformedPacket},
	{"will topic is not UTF-8", "3.1.3-10", "3.1.3-11", 0x10, "{v}\x06\x00\x00{}\x00\x01c{}\x00\x01\xFF\x00\x01m", MalformedPacket},
	{"NUL in a client id", "1.5.3-2", "1.5.4-2", 0x10, "{v}\x02\x00\x00{}\x00\x02c\x00", MalformedPacket},
	{"wildcard in a will topic", "4.7.1-1", "4.7.0-1", 0x10, "{v}\x06\x00\x00{}\x00\x01c{}\x00\x01#\x00\x01m", TopicNameInvalid},
	{"empty will topic", "4.7.3-1", "4.7.3-1", 0x10, "{v}\x06\x00\x00{}\x00\x01c{}\x00\x00\x00\x01m", TopicNameInvalid},
	{"user name is not UTF-8", "3.1.3-11", "3.1.3-12", 0x10, "{v}\x82\x00\x00{}\x00\x01c\x00\x01\xFF", MalformedPacket},
	{"durable without a client id", "3.1.3-7 3.1.3-8 3.1.3-9", "", 0x10, "{v}\x00\x00\x00\x00\x00", ClientIdentifierNotValid},
	{"receive maximum 0", "", "-", 0x10, "{v}\x02\x00\x00\x03\x21\x00\x00\x00\x01c", ProtocolError},
	{"unknown authentication method", "", "3.1.4-2 4.12.0-1 4.12.0-4", 0x10, "{v}\x02\x00\x00\x04\x15\x00\x01x\x00\x01c", BadAuthenticationMethod},
}

// badPackets are sent after CONNACK.
var badPackets = []violation{
	{"second CONNECT", "3.1.0-2 4.8.0-1", "3.1.0-2 3.2.0-2 4.13.1-1 4.13.2-1 3.14.4-1 3.14.4-2", 0x10, "{v}\x02\x00\x00{}\x00\x01c", ProtocolError},
	{"surrogate in a topic", "1.5.3-1 3.3.2-1", "1.5.4-1 3.3.2-1", 0x30, "\x00\x03\xED\xA0\x80{}", MalformedPacket},
	{"NUL in a topic", "1.5.3-2 4.7.3-2", "1.5.4-2 4.7.3-2", 0x30, "\x00\x03a\x00b{}", MalformedPacket},
	{"padded integer", "", "1.5.5-1", 0x30, "\x00\x01t\x80\x00", MalformedPacket},
	{"user property is not UTF-8", "", "1.5.7-1", 0x30, "\x00\x01t\x07\x26\x00\x01k\x00\x01\xFF", MalformedPacket},
	{"no property length", "", "2.2.2-1", 0x30, "\x00\x01t", MalformedPacket},
	{"flags of PINGREQ", "2.2.2-2", "2.1.3-1", 0xC1, "", MalformedPacket},
	{"PUBLISH with id 0", "2.3.1-1", "2.2.1-3", 0x32, "\x00\x01t\x00\x00{}", ProtocolError},
	{"SUBSCRIBE with id 0", "2.3.1-1", "2.2.1-3", 0x82, "\x00\x00{}\x00\x01t\x00", ProtocolError},
	{"DUP at QoS 0", "3.3.1-2", "3.3.1-2", 0x38, "\x00\x01t{}", MalformedPacket},
	{"QoS 3", "3.3.1-4", "3.3.1-4", 0x36, "\x00\x01t\x00\x01{}", MalformedPacket},
	{"wildcard in a topic", "3.3.2-2 4.7.1-1", "3.3.2-2 4.7.0-1", 0x30, "\x00\x03a/+{}", TopicNameInvalid},
	{"NUL in a filter", "1.5.3-2 4.7.3-2", "1.5.4-2 4.7.3-2", 0x82, "\x00\x01{}\x00\x02t\x00\x00", MalformedPacket},
	{"empty topic", "4.7.3-1", "4.7.3-1", 0x30, "\x00\x00{}", ProtocolError},
	{"empty filter", "4.7.3-1", "4.7.3-1", 0x82, "\x00\x01{}\x00\x00\x00", ProtocolError},
	{"topic alias 0", "", "3.3.2-8", 0x30, "\x00\x01t\x03\x23\x00\x00", TopicAliasInvalid},
	{"response topic is not UTF-8", "", "3.3.2-13", 0x30, "\x00\x01t\x04\x08\x00\x01\xFF", MalformedPacket},
	{"wildcard in a response topic", "", "3.3.2-14", 0x30, "\x00\x01t\x04\x08\x00\x01#", ProtocolError},
	{"content type is not UTF-8", "", "3.3.2-19", 0x30, "\x00\x01t\x04\x03\x00\x01\xFF", MalformedPacket},
	{"PUBLISH with a subscription identifier", "", "3.3.4-6", 0x30, "\x00\x01t\x02\x0B\x01", ProtocolError},
	{"a property twice", "", "4.13.1-1", 0x30, "\x00\x01t\x04\x01\x00\x01\x00", ProtocolError},
	{"a packet that only servers send", "4.8.0-1", "4.13.1-1", 0xD0, "", ProtocolError},
	{"flags of PUBREL", "3.6.1-1", "3.6.1-1", 0x60, "\x00\x01", MalformedPacket},
	{"flags of SUBSCRIBE", "3.8.1-1", "3.8.1-1", 0x80, "\x00\x01{}\x00\x01t\x00", MalformedPacket},
	{"filter is not UTF-8", "3.8.3-1", "3.8.3-1", 0x82, "\x00\x01{}\x00\x01\xFF\x00", MalformedPacket},
	{"SUBSCRIBE without a filter", "3.8.3-3", "3.8.3-2", 0x82, "\x00\x01{}", ProtocolError},
	{"shared subscription with no local", "", "3.8.3-4", 0x82, "\x00\x01{}\x00\x0A$share/g/t\x04", ProtocolError},
	{"reserved subscription option", "3.8.3-4", "3.8.3-5", 0x82, "\x00\x01{}\x00\x01t\x40", MalformedPacket},
	{"subscription at QoS 3", "3.8.3-4", "-", 0x82, "\x00\x01{}\x00\x01t\x03", ProtocolError},
	{"UNSUBSCRIBE with id 0", "2.3.1-1", "2.2.1-3", 0xA2, "\x00\x00{}\x00\x01t", ProtocolError},
	{"flags of UNSUBSCRIBE", "3.10.1-1", "3.10.1-1", 0xA0, "\x00\x01{}\x00\x01t", MalformedPacket},
	{"filter of UNSUBSCRIBE is not UTF-8", "3.10.3-1", "3.10.3-1", 0xA2, "\x00\x01{}\x00\x01\xFF", MalformedPacket},
	{"UNSUBSCRIBE without a filter", "3.10.3-2", "3.10.3-2", 0xA2, "\x00\x01{}", ProtocolError},
	{"flags of DISCONNECT", "3.14.1-1", "3.14.1-1", 0xE1, "", MalformedPacket},
	{"DISCONNECT prolongs a session that was to end", "", "-", 0xE0, "\x00\x05\x11\x00\x00\x00\x09", ProtocolError},
	{"flags of AUTH", "", "3.15.1-1", 0xF1, "", MalformedPacket},
	{"AUTH without a method in CONNECT", "", "4.12.0-7", 0xF0, "\x19\x04\x15\x00\x01x", ProtocolError},
}

func malformedChecks() (all []check) {
	for _, v := range badOpenings {
		all = append(all, check{v.name, v.v311, v.v5, func(s *scene) {
			c := s.dial()
			c.write(v.bytes(s.version))
			if v.reason == Success {
				c.closed()
				return
			}
			if v.reason == UnsupportedProtocolVersion || v.reason == ClientIdentifierNotValid {
				c.drain()
				s.require(len(c.inbox) == 1, "no CONNACK")
			}
			c.closed(v.reason)
		}})
	}
	for _, v := range badPackets {
		all = append(all, check{v.name, v.v311, v.v5, func(s *scene) {
			// The violation costs the others nothing, and counts as a broken connection.
			witness := s.listener("witness", "will", 0)
			c := s.connect("c", will(0))
			c.write(v.bytes(s.version))
			c.closed(v.reason)
			witness.receive("will=gone qos0")
		}})
	}
	return all
}
