package subs

import (
	"math"
	"slices"
	"strings"

	"weir/model/subject"
	"weir/spec/ident"
)

// A server has no configuration of the streams beyond its leaf connections, and a server without JetStream has none at all. The queries in
// this file tell what the interest of the other servers shows of such streams.

// leadsElsewhere reports whether a stream whose configuration the account lacks may be behind the subscription.
func (s *Sub) leadsElsewhere(exceptOrigin string) bool {
	if h, imported := s.Receiver.(*shadow); imported {
		return h.of.Home || h.of.Link
	}
	return s.Queue == HomeGroup || s.Origin != "" && s.Origin != exceptOrigin
}

// LeadsElsewhere reports whether a message from an origin may reach a stream or a consumer of which the account has no configuration here.
// stream is set if another server of the cluster has announced that this stream captures the subject.
func (x *index) LeadsElsewhere(to []byte, origin string) (stream ident.Group, leads bool) {
	for _, s := range x.matchSome(to, math.MaxInt) {
		if s.gone() || !s.leadsElsewhere(origin) {
			continue
		}
		if s.remote != nil && s.remote.stream != 0 {
			return s.remote.stream, true
		}
		leads = true
	}
	return 0, leads
}

// AnnouncedSubjects returns the subjects of a stream that LeadsElsewhere has returned.
func (x *index) AnnouncedSubjects(stream ident.Group) (subjects []string) {
	x.searched += uint64(x.internal.Len())
	for _, s := range x.internal.All() {
		if s.remote != nil && s.remote.stream == stream && !s.gone() {
			subjects = append(subjects, s.Pattern)
		}
	}
	return subjects
}

// CallsElsewhere returns the subjects on which other servers take a call of the JetStream API, such as "STREAM.PURGE.ORDERS". They differ
// in their domains, or in the prefixes of imports. For a call with a wildcard, it also returns the streams that are announced by name.
func (x *index) CallsElsewhere(call string) (subjects []string) {
	for _, prefix := range [...]string{"$JS.API.", "$JS.*.API.", "JS.*.API.", "*.API."} {
		var visited int
		x.matched, visited = x.subs.AppendOverlapping(x.matched[:0], []byte(prefix+call))
		x.searched += uint64(len(x.matched) + visited)
		for _, s := range x.matched {
			// The interest in acks, or in all that begins with some token, matches too. It must not pass for an API.
			isAPI := strings.Contains(s.Pattern, ".API.") && !isForReplies(s.Pattern)
			if (isAPI || prefix == "$JS.API.") && !s.gone() && s.leadsElsewhere("") {
				both, _ := subject.Intersection(prefix+call, s.Pattern)
				subjects = append(subjects, both)
			}
		}
	}
	slices.Sort(subjects)
	return slices.Compact(subjects)
}

// prefixTokensMax is the length of the longest prefix that RenamedPulls finds.
const prefixTokensMax = 6

// RenamedPulls is CallsElsewhere for a pull request that another server imports under a prefix of its own choice. The interest of that
// server must show where the prefix ends, as in "acme.orders.api.>" or "orders.CONSUMER.>". The search can visit every subscription.
func (x *index) RenamedPulls(pull string) (subjects []string) {
	for length := 1; length <= prefixTokensMax; length++ {
		pull = "*." + pull
		var visited int
		x.matched, visited = x.subs.AppendOverlapping(x.matched[:0], []byte(pull))
		x.searched += uint64(len(x.matched) + visited)
		for _, s := range x.matched {
			if s.gone() || !s.leadsElsewhere("") || isForReplies(s.Pattern) {
				continue
			}
			tokens := strings.Split(s.Pattern, ".")
			if length < len(tokens) && (strings.EqualFold(tokens[length-1], "API") || tokens[length] == "CONSUMER") {
				both, _ := subject.Intersection(pull, s.Pattern)
				subjects = append(subjects, both)
			}
		}
	}
	return subjects
}

// isForReplies reports whether a pattern is for acks or for flow control. Its further tokens are names that users choose.
func isForReplies(pattern string) bool {
	return strings.HasPrefix(pattern, "$JS.ACK.") || strings.HasPrefix(pattern, "$JS.FC.")
}
