package natsmqtt

import (
	"bytes"
	"encoding/json"
	"strconv"

	"weir/model/archive"
	"weir/model/header"
	"weir/model/mqtt"
	"weir/model/subject"
)

// What precedes the subject of a topic, or for heldPrefix "CLIENT.PACKET", in the streams of nats-server.
const (
	queuePrefix    = "$MQTT.msgs."
	retainedPrefix = "$MQTT.rmsgs."
	heldPrefix     = "$MQTT.qos2.in."
)

// Its header fields.
const (
	// fieldPublish has the QoS, and in heldStream then the flags of the PUBLISH as a hexadecimal digit.
	fieldPublish = "Nmqtt-Pub"
	// fieldRetained has those flags, after a minus sign if the message clears its topic.
	fieldRetained = "Nmqtt-RFlags"
	// fieldSubject is that of a held message after the account's mappings; fieldUnmapped is the one before, if that differs.
	fieldSubject  = "Nmqtt-Subject"
	fieldUnmapped = "Nmqtt-Mapped"
	// fieldRelease has the packet id of a PUBREL.
	fieldRelease = "Nmqtt-PubRel"
)

// sessionRecord is a message of sessionStream.
type sessionRecord struct {
	ClientID string `json:"id"`
	Clean    bool   `json:"clean"`
	// QoS and Consumers are by pattern. "a.>" has a second consumer, for "a", under that pattern with parentSuffix.
	QoS       map[string]uint8         `json:"subs"`
	Consumers map[string]consumerEntry `json:"cons"`
	// Releases reads releaseStream.
	Releases consumerEntry `json:"pubrel"`
}

const parentSuffix = " fwc"

type consumerEntry struct {
	Name   string `json:"durable_name"`
	Filter string `json:"filter_subject"`
}

// decode reads a message of one of contentStreams. The result has no header, and may alias stored.
func decode(stream string, stored *archive.Message) (m mqtt.Message, ok bool) {
	if stream == retainedStream {
		m, ok = decodeRetained(stored)
		return m, ok && m.QoS <= 2 && subject.Storable(m.Subject)
	}

	flags := header.Get(stored.Header, fieldPublish)
	if len(flags) == 0 {
		return m, false
	}
	m = mqtt.Message{Subject: bytes.TrimPrefix(stored.Subject, []byte(queuePrefix)), Payload: stored.Payload, QoS: flags[0] - '0'}

	if stream == heldStream {
		m.Subject = header.Get(stored.Header, fieldSubject)
		bits, _ := strconv.ParseUint(string(flags[1:]), 16, 8) // older versions have none
		m.Retain = bits&1 != 0
	}
	return m, m.QoS <= 2 && subject.Storable(m.Subject)
}

func decodeRetained(stored *archive.Message) (_ mqtt.Message, ok bool) {
	to, hasTopic := bytes.CutPrefix(stored.Subject, []byte(retainedPrefix))
	m := mqtt.Message{Subject: to, Retain: true}

	if field := header.Get(stored.Header, fieldRetained); field != nil {
		field, clears := bytes.CutPrefix(field, []byte("-"))
		flags, err := strconv.ParseUint(string(field), 16, 8)
		if !clears {
			m.Payload = stored.Payload
		}
		m.QoS = uint8(flags >> 1 & 3)
		return m, err == nil
	}

	var document struct {
		Subject string
		Msg     []byte
		Flags   uint8
	}
	err := json.Unmarshal(stored.Payload, &document)
	if !hasTopic { // 2.9 keeps all topics on one subject
		m.Subject = []byte(document.Subject)
	}
	m.Payload, m.QoS = document.Msg, document.Flags>>1&3
	return m, err == nil
}

// publisherOf returns who has sent a message of heldStream.
func publisherOf(stored *archive.Message) (clientID string, packetID uint16) {
	name := bytes.TrimPrefix(stored.Subject, []byte(heldPrefix))
	dot := bytes.LastIndexByte(name, '.')
	id, err := strconv.ParseUint(string(name[dot+1:]), 10, 16)
	if dot < 0 || err != nil {
		return "", 0
	}
	return string(name[:dot]), uint16(id)
}
