package mapping

import (
	"bytes"
	"strconv"

	"weir/model/header"
)

// fieldFlags is in the session copy of a retained message. It has the low bits of the first byte of PUBLISH in hexadecimal, after a minus
// sign if the message clears its topic.
const fieldFlags = "Nmqtt-RFlags"

// QoS returns that of a message, and false unless its header is that of an MQTT client.
func QoS(hdr []byte) (uint8, bool) {
	rest, found := bytes.CutPrefix(hdr, []byte(header.MQTTStart))
	rest = bytes.TrimPrefix(rest, []byte(" ")) // a header that was rewritten on its way
	if !found || len(rest) == 0 || rest[0] < '0' || rest[0] > '2' {
		return 0, false
	}
	return rest[0] - '0', true
}

// AppendRetainedHeader appends the header of the session copy of a retained message.
func AppendRetainedHeader(dst, hdr []byte, qos uint8, clears bool) []byte {
	dst = beginField(header.AppendOpen(dst, hdr), fieldFlags)
	if clears {
		dst = append(dst, '-')
	}
	return header.AppendEnd(append(dst, hexDigits[qos<<1|1], '\r', '\n'))
}

// FromRetainedHeader undoes AppendRetainedHeader, and also reads the copies of nats-server. It returns nil for any other header.
func FromRetainedHeader(hdr []byte) []byte {
	if _, complete := QoS(hdr); complete {
		return header.Delete(hdr, fieldFlags)
	}

	flags, err := strconv.ParseUint(string(bytes.TrimPrefix(header.Get(hdr, fieldFlags), []byte("-"))), 16, 4)
	if err != nil {
		return nil
	}
	return AppendHeader(nil, uint8(flags>>1&3), nil)
}
