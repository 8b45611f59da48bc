package readrules

import (
	"fmt"
	"slices"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/subject"
)

// A stream that captures inboxes stores the responses to other users, so only a user who may subscribe to those inboxes may set that up.
// Only the user's own server knows the user, and only the leader knows whether the stream captures them already. So the user's server
// says in each request for a stream's configuration which of the requested inboxes the user may have, and the leader refuses new others.

// IsResponse reports whether a subject or pattern is an inbox, or one of the subjects through which imported services respond.
func IsResponse[T subject.Text](s T) bool { return subject.IsInbox(s) || hasPrefix(s, "_R_.") }

// CapturesInboxes reports whether a stream with this among its subjects captures responses. A leading "*" would match them by accident, and
// so does not.
func CapturesInboxes(pattern string) bool { return pattern == ">" || IsResponse(pattern) }

// Captures reports whether a stream stores the messages on a subject. All that hands a message to a stream has to agree on that.
func Captures(config *jsapi.StreamConfig, to []byte) bool {
	isResponse := IsResponse(to)
	return slices.ContainsFunc(config.Subjects, func(pattern string) bool {
		return subject.Matches(to, pattern) && (!isResponse || CapturesInboxes(pattern))
	})
}

// IgnoresResponse reports whether a message is a response that a stream does not capture. It is the cheap form of Captures for a message
// that has been routed to the stream, because routing knows only that a pattern matches.
func IgnoresResponse(config *jsapi.StreamConfig, to []byte) bool {
	return IsResponse(to) && !Captures(config, to)
}

// LimitInboxes returns a copy of a header with rules that let a stream newly capture inboxes only by the given subjects.
func LimitInboxes(hdr []byte, permitted []string) []byte {
	return header.Append(hdr, SubscriberField, "+> "+note(inboxesNote, permitted))
}

// checkInboxes is CheckConfig for the subjects of a stream.
func (s *Subscriber) checkInboxes(config, old *jsapi.StreamConfig) string {
	if !s.limitsInboxes {
		return ""
	}
	for _, pattern := range config.Subjects {
		covers := func(wider string) bool { return CapturesInboxes(wider) && subject.Subset(pattern, wider) }
		if CapturesInboxes(pattern) && !slices.Contains(s.capturable, pattern) && !slices.ContainsFunc(old.Subjects, covers) {
			return fmt.Sprintf("%s: a stream on %.256q would capture inboxes that the user may not subscribe to; "+
				"give the stream other subjects, or configure it as a user who may subscribe to all of that", Violation, pattern)
		}
	}
	return ""
}
