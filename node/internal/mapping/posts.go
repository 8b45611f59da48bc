package mapping

import (
	"weir/model/header"
	"weir/model/rights"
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
		if string(name) != fieldQoS && string(name) != fieldFlags && !rights.Post.Strips(name) {
			dst = append(append(beginField(dst, name), value...), '\r', '\n')
		}
	}
	return header.AppendEnd(dst), qos
}
