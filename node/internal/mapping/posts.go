package mapping

import (
	"bytes"

	"weir/model/header"
)

// AppendPostHeader appends the header with which the message of a NATS client goes on as that of an MQTT client, and returns its QoS. That
// is 2 if hdr asks for it, and otherwise 1. hdr is valid or empty.
func AppendPostHeader(dst, hdr []byte) (_ []byte, qos uint8) {
	qos = 1
	if string(header.Get(hdr, fieldQoS)) == "2" {
		qos = 2
	}

	dst = append(beginField(header.AppendStart(dst), fieldQoS), '0'+qos, '\r', '\n')
	for name, value := range header.Fields(hdr) {
		switch string(name) {
		case fieldQoS, fieldFlags:
		case header.Stream: // a linked system would take the message for one that a stream has sent
		default:
			dst = append(append(beginField(dst, name), value...), '\r', '\n')
		}
	}
	return header.AppendEnd(dst), qos
}

// streamOnlyFields begin the names of the fields that ask a stream for more than to store a message.
var streamOnlyFields = [...]string{"Nats-Expected-", "Nats-Batch-", "Nats-Schedule", header.Rollup, header.Incr, header.Once}

// StreamOnlyField returns the name of a field in hdr that MQTT sessions would have to ignore, or nil.
func StreamOnlyField(hdr []byte) []byte {
	for name := range header.Fields(hdr) {
		for _, prefix := range streamOnlyFields {
			if bytes.HasPrefix(name, []byte(prefix)) {
				return name
			}
		}
	}
	return nil
}
