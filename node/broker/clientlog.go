package broker

import (
	"fmt"

	"weir/node/broker/session"
	"weir/node/event"
	"weir/transport/wire"
)

// closedLine returns the log line that explains why the server closed a connection. It is empty if the client closed it. Client-supplied
// text is quoted.
func closedLine(s *session.Session, pendingBytesMax int) (line event.LogLine) {
	level, text := event.Error, ""
	switch reason := s.Closed(); reason {
	case wire.AuthenticationFailure:
		text = "authentication error - " + refusedUser(s)
	case wire.SlowConsumerPendingBytes:
		level, text = event.Info, fmt.Sprintf("Slow Consumer Detected: MaxPending of %d Exceeded", pendingBytesMax)
		if s.Refusal() != nil { // an MQTT client with a full queue
			text = "Slow Consumer Detected"
		}
	case wire.SlowConsumerWriteDeadline:
		level, text = event.Info, "Slow Consumer Detected: WriteDeadline Exceeded"
	case wire.MaxConnectionsExceeded, wire.MaxAccountConnectionsExceeded, wire.MaxPayloadExceeded, wire.MaxControlLineExceeded,
		wire.MaxSubscriptionsExceeded, wire.ParseError, wire.ProtocolViolation, wire.MessageHeaderViolation,
		wire.NoRespondersRequiresHeaders, wire.BadClientProtocolVersion,
		wire.WrongPort, wire.DuplicateLeafNode, wire.ClusterNamesIdentical, wire.MinimumVersionRequired, wire.SessionsUnavailable,
		wire.ForeignSession, wire.MessageNotStored:
		text = reason.String()
	default:
		return line
	}
	who := ""
	if id := s.Identity(); s.Connected() && id.Account != "" {
		who = fmt.Sprintf(" - %q", id.Account+"/user:"+id.User)
	}
	if err := s.Refusal(); err != nil && (s.Way().Leaf() || s.Way().MQTT()) && s.Closed() != wire.AuthenticationFailure {
		text += ": " + err.Error()
	}
	address := s.Address()
	if forwarded := s.ForwardedFor(); forwarded != "" {
		address = forwarded + "/" + address
	}
	return event.LogLine{Level: level, Text: fmt.Sprintf("%s:%d - %s:%d%s - %s", address, s.Port(), s.Way().Short(), s.ID(), who, text)}
}

// refusedUser describes a rejected client by its claimed name and the reason, without secrets.
func refusedUser(s *session.Session) string {
	said, text := s.Connect(), ""
	switch {
	case said.Nkey != "":
		text = fmt.Sprintf("Nkey %q", said.Nkey)
	case said.User != "" || said.JWT == "":
		text = fmt.Sprintf("User %q", said.User)
	default:
		text = "JWT User"
	}
	if err := s.Refusal(); err != nil {
		text += ": " + err.Error()
	}
	return text
}
