package oracle

import (
	"slices"
	"strconv"
	"strings"

	"weir/model/rules"
)

// input says how a message has come into a stream.
type input struct {
	// copied is set if a source has fetched the message, or if another stream has sent it.
	copied bool
	// origin is the number of the stream that has sent it, if that is known.
	origin uint64
}

// capture reads and removes the mark that a server puts on the output of another stream. It returns the header and the payload without
// what this stream cannot carry out. A client's own message stays as it is.
func (s *Stream) capture(header, payload string) (string, string, input) {
	if !s.Version.Has(rules.CapturesMarked) || !strings.HasPrefix(header, "NATS/1.0\r\nWeir-Captured: ") {
		return header, payload, input{}
	}
	fields := parseFields(header)
	origin, _ := strconv.ParseUint(fields["Weir-Captured"], 10, 64)
	header = withoutField(header, "Weir-Captured")

	if _, valid := lifeOf(fields["Nats-TTL"]); !valid || !s.Config.AllowMsgTTL {
		header = withoutField(header, "Nats-TTL")
	}
	rollup := strings.ToLower(fields["Nats-Rollup"])
	if !s.Config.AllowRollup || s.Config.DenyPurge || rollup != "sub" && rollup != "all" {
		header = withoutField(header, "Nats-Rollup")
	}
	if !s.Config.AllowMsgCounter {
		header = withoutField(header, "Nats-Incr")
	} else if fields["Nats-Incr"] != "" {
		payload = "" // the total of the other stream
	}

	if origin == 0 || len(s.Config.Sources) > 0 || !s.holdsOnly(origin) {
		header = rollingUpSubject(header)
	}
	return header, payload, input{copied: true, origin: origin}
}

// holdsOnly reports whether every sequence from the first message on was captured from one origin.
func (s *Stream) holdsOnly(origin uint64) bool {
	if len(s.Messages) == 0 {
		return true
	}
	for seq := s.Messages[0].Seq; seq <= s.Last; seq++ {
		if s.capturedFrom[seq] != origin {
			return false
		}
	}
	return true
}

// noteOrigin records which stream has sent the message with a sequence.
func (s *Stream) noteOrigin(seq, origin uint64) {
	if origin == 0 {
		return
	}
	if s.capturedFrom == nil {
		s.capturedFrom = map[uint64]uint64{}
	}
	s.capturedFrom[seq] = origin
}

// rollingUpSubject turns a rollup of the whole stream into one of the message's subject.
func rollingUpSubject(header string) string {
	lines := strings.Split(header, "\r\n")
	at := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "Nats-Rollup:") })
	if strings.ToLower(parseFields(header)["Nats-Rollup"]) == "all" {
		lines[at] = lines[at][:len(lines[at])-len("all")] + "sub"
	}
	return strings.Join(lines, "\r\n")
}
