package jsapi

import (
	"bytes"
	"strings"
)

// IsRequest reports whether a server would execute a message on the subject: as a request to the JetStream API of any domain, as an ack,
// or as a request to the system account. Whoever makes somebody else publish to such a subject borrows that publisher's rights.
//
// The other subjects under $JS are not requests. Among them are those of flow control, of mirrors and of backups, and a put into a bucket
// of another domain.
func IsRequest(subject []byte) bool {
	return len(subject) > 0 && subject[0] == '$' && isRequest(subject)
}

func isRequest(subject []byte) bool {
	rest, ofJetStream := bytes.CutPrefix(subject, []byte("$JS."))
	if !ofJetStream {
		updatesAccount := hasPrefix(subject, "$SYS.ACCOUNT.") && bytes.HasSuffix(subject, []byte(".CLAIMS.UPDATE"))
		return hasPrefix(subject, "$SYS.REQ.") || updatesAccount
	}

	domain, rest, _ := bytes.Cut(rest, []byte("."))
	if string(domain) == "API" || string(domain) == "ACK" {
		return len(rest) > 0
	}
	call, namesDomain := bytes.CutPrefix(rest, []byte("API."))
	switch {
	case !namesDomain:
		return false
	case string(domain) == "FC":
		// This is either the API of a domain named FC, or flow control for a stream named API. In the second case, only the name of a
		// consumer and a token follow.
		changesData := hasPrefix(call, "STREAM.") || hasPrefix(call, "CONSUMER.") || hasPrefix(call, "ACCOUNT.")
		return changesData && bytes.Count(call, []byte(".")) > 1
	default:
		return !hasPrefix(call, "$KV.") && !hasPrefix(call, "$OBJ.")
	}
}

// NamesRequest reports whether the destination is spelled out as a request. A destination such as ">" is not, although a publisher could
// make one of it.
func (r *Republish) NamesRequest() bool {
	return strings.HasPrefix(r.Destination, "$JS.") && isRequest([]byte(r.Destination))
}

// IsAck reports whether a subject is one on which deliveries are acknowledged.
func IsAck(subject []byte) bool { return hasPrefix(subject, ackPrefix) }

// IsFlowControl reports whether a subject is one on which a client answers a flow control request.
func IsFlowControl(subject []byte) bool { return hasPrefix(subject, "$JS.FC.") && !isRequest(subject) }

// ListEndSuffix ends the reply subject of the flow control request that follows a list of nats.js. The consumer soon goes on without an answer.
const ListEndSuffix = "-end"

// AnswersListEnd reports whether a subject is one on which a client answers such a request.
func AnswersListEnd(subject []byte) bool {
	return IsFlowControl(subject) && bytes.HasSuffix(subject, []byte(ListEndSuffix))
}

func hasPrefix(subject []byte, prefix string) bool {
	return len(subject) >= len(prefix) && string(subject[:len(prefix)]) == prefix
}
