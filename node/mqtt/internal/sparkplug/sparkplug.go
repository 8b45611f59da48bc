// Package sparkplug knows the topics and payloads of Sparkplug B, as far as a server that is "Sparkplug Aware" has to: it retains the
// birth of each node and device as a certificate, and gives a death the time of its delivery.
package sparkplug

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"
)

// CertificatePrefix turns the topic of a birth into that of its certificate.
const CertificatePrefix = "$sparkplug/certificates/"

const namespace = "spBv1.0/"

// timestampField is the field of a payload that holds Unix milliseconds.
const timestampField = 1

// IsBirth reports whether a topic is that of an NBIRTH or DBIRTH.
func IsBirth(topic []byte) bool {
	kind := messageType(topic)
	return string(kind) == "NBIRTH" || string(kind) == "DBIRTH"
}

// IsDeath reports whether a topic is that of an NDEATH or DDEATH.
func IsDeath(topic []byte) bool {
	kind := messageType(topic)
	return string(kind) == "NDEATH" || string(kind) == "DDEATH"
}

// IsCertificate reports whether a topic is that of the certificate of a birth.
func IsCertificate(topic []byte) bool {
	birth, found := bytes.CutPrefix(topic, []byte(CertificatePrefix))
	return found && IsBirth(birth)
}

// messageType returns TYPE of a topic spBv1.0/GROUP/TYPE/NODE, which may end with /DEVICE, and nil for other topics.
func messageType(topic []byte) []byte {
	slash := []byte{'/'}
	rest, found := bytes.CutPrefix(topic, []byte(namespace))
	if !found {
		return nil
	}

	_, rest, _ = bytes.Cut(rest, slash)
	kind, sender, found := bytes.Cut(rest, slash)
	if !found || bytes.Count(sender, slash) > 1 {
		return nil
	}
	return kind
}

// Stamp returns a copy of a payload with another timestamp. What is not a Sparkplug payload is returned as it is.
func Stamp(payload []byte, unixMillis uint64) []byte {
	before, after := payload, []byte(nil)
	for rest := payload; len(rest) > 0; {
		number, kind, _ := protowire.ConsumeTag(rest)
		// Sparkplug has no groups, and JSON begins like one.
		if kind == protowire.StartGroupType {
			return payload
		}
		_, _, size := protowire.ConsumeField(rest)
		if size < 0 {
			return payload
		}

		if number == timestampField && kind == protowire.VarintType {
			before, after = payload[:len(payload)-len(rest)], rest[size:]
		}
		rest = rest[size:]
	}

	stamped := protowire.AppendTag(bytes.Clone(before), timestampField, protowire.VarintType)
	return append(protowire.AppendVarint(stamped, unixMillis), after...)
}
