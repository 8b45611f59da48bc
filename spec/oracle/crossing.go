package oracle

import (
	"regexp"
	"strconv"

	"weir/model/jsapi"
	"weir/model/rules"
)

// crossingMark matches the beginning of a header that names a message of a leaf queue, and the message that must precede it.
var crossingMark = regexp.MustCompile(`^NATS/1\.0\r\nWeir-Crossing: ([[:xdigit:]]{16})([[:xdigit:]]{16})([[:xdigit:]]{16})([[:xdigit:]]{16})(?s:.)(NATS/1\.0\r\n)`)

// Publish stores a message or refuses it. A refusal changes nothing. A message of a leaf queue is taken once, and only after the message
// that it names. The oracle forgets no run, so it differs from a stream that has seen many thousands.
func (s *Stream) Publish(now int64, subject, header, payload string) (PubAck, *jsapi.Error) {
	mark := crossingMark.FindStringSubmatch(header)
	if mark == nil || !s.Version.Has(rules.MQTTLeafQueues) {
		sent := payload
		header, payload, from := s.capture(header, payload)
		return s.publishOnce(now, Draft{subject, header, payload}, sent, from)
	}

	value := func(group int) uint64 {
		n, _ := strconv.ParseUint(mark[group], 16, 64)
		return n
	}
	run, number := value(1), value(2)
	switch {
	case s.crossed[value(3)] < value(4):
		return PubAck{}, jsapi.CodeStreamWrongLastSequenceConstant.Err()
	case s.crossed[run] >= number:
		return PubAck{Seq: s.Last, Duplicate: true}, nil
	}

	ack, err := s.publish(now, subject, mark[5]+header[len(mark[0]):], payload, payload, input{})
	if err == nil {
		if s.crossed == nil {
			s.crossed = map[uint64]uint64{}
		}
		s.crossed[run] = number
	}
	return ack, err
}
