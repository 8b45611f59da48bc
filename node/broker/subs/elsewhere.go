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

// AnnouncedStream is a stream that another server of the cluster has announced. The zero value is none.
type AnnouncedStream struct {
	// Name is "" if only servers of release 0.14.0 have announced the stream, and group is set only then.
	Name  string
	group ident.Group
}

// LeadsElsewhere reports whether a message from an origin may reach a stream or a consumer of which the account has no configuration here.
// stream is set if another server of the cluster has announced that this stream captures the subject.
func (x *index) LeadsElsewhere(to []byte, origin string) (stream AnnouncedStream, leads bool) {
	for _, s := range x.matchSome(to, math.MaxInt) {
		if s.gone() || !s.leadsElsewhere(origin) {
			continue
		}
		leads = true
		switch r := s.remote; {
		case r == nil:
		case r.streamName != "":
			return AnnouncedStream{Name: r.streamName}, true
		case r.stream != 0:
			stream.group = r.stream
		}
	}
	return stream, leads
}

// CrossesLink reports whether a message goes to a leaf connection of this account, on any server of the cluster.
func (x *index) CrossesLink(to []byte) bool {
	return slices.ContainsFunc(x.matchSome(to, math.MaxInt), func(s *Sub) bool {
		_, imported := s.Receiver.(*shadow)
		return !imported && !s.gone() && s.Origin != ""
	})
}

// OffersOverLinks returns the interest in a request that leaf connections have brought to any server of the cluster, as far as it spells
// out the prefix of the request's API. So a subscriber of ">" does not count.
func (x *index) OffersOverLinks(api, request string) (offers []*Sub) {
	for _, s := range x.matchSome([]byte(request), math.MaxInt) {
		linked := s.Origin != "" && s.Origin != importedOrigin && !s.shadow
		if linked && !s.gone() && strings.HasPrefix(s.Pattern, api) {
			offers = append(offers, s)
		}
	}
	return offers
}

// AnnouncedSubjects returns the subjects of a stream that LeadsElsewhere has returned.
func (x *index) AnnouncedSubjects(stream AnnouncedStream) (subjects []string) {
	x.searched += uint64(x.internal.Len())
	for _, s := range x.internal.All() {
		r := s.remote
		if r == nil || s.gone() {
			continue
		}
		if stream.Name != "" && r.streamName == stream.Name || stream.group != 0 && r.stream == stream.group {
			subjects = append(subjects, s.Pattern)
		}
	}
	return subjects
}

// CallsElsewhere returns the subjects on which other servers take a call of the JetStream API, such as "STREAM.PURGE.ORDERS". They differ
// in their domains, or in the prefixes of imports. For a call with a wildcard, it also returns the streams that are announced by name.
func (x *index) CallsElsewhere(call string) (subjects []string) {
	return x.callsOffered(call, func(*Sub) bool { return true })
}

// CallsInCluster is CallsElsewhere for the servers of this cluster alone.
func (x *index) CallsInCluster(call string) (subjects []string) {
	return x.callsOffered(call, func(s *Sub) bool { return s.Queue == HomeGroup })
}

func (x *index) callsOffered(call string, counts func(*Sub) bool) (subjects []string) {
	subjects = x.appendOffered(nil, "$JS.API."+call, counts)
	for _, prefix := range [...]string{"$JS.*.API.", "JS.*.API.", "*.API."} {
		subjects = x.appendOffered(subjects, prefix+call, func(s *Sub) bool { return namesAPI(s) && counts(s) })
	}
	slices.Sort(subjects)
	return slices.Compact(subjects)
}

// PullsElsewhere is CallsElsewhere for a pull request, but only under the standard prefix and those of domains. It runs for each ack +NXT,
// so it visits no subscriptions outside of "$JS".
func (x *index) PullsElsewhere(pull string) (subjects []string) {
	subjects = x.appendOffered(nil, "$JS.API."+pull, namesAPI)
	subjects = x.appendOffered(subjects, "$JS.*.API."+pull, func(s *Sub) bool {
		return namesAPI(s) && !strings.HasPrefix(s.Pattern, "$JS.API.") // which would pass for a domain named API
	})
	slices.Sort(subjects)
	return subjects
}

// appendOffered appends the parts of a pattern that other servers take, if counts holds for their interest.
func (x *index) appendOffered(subjects []string, pattern string, counts func(*Sub) bool) []string {
	var visited int
	x.matched, visited = x.subs.AppendOverlapping(x.matched[:0], []byte(pattern))
	x.searched += uint64(len(x.matched) + visited)
	for _, s := range x.matched {
		if counts(s) && !s.gone() && s.leadsElsewhere("") {
			both, _ := subject.Intersection(pattern, s.Pattern)
			subjects = append(subjects, both)
		}
	}
	return subjects
}

// namesAPI tells the interest in an API from that in acks, or in all that begins with some token, which can match a call too.
func namesAPI(s *Sub) bool {
	return strings.Contains(s.Pattern, ".API.") && !isForReplies(s.Pattern)
}

// isForReplies reports whether a pattern is for acks or for flow control. Its further tokens are names that users choose.
func isForReplies(pattern string) bool {
	return strings.HasPrefix(pattern, "$JS.ACK.") || strings.HasPrefix(pattern, "$JS.FC.")
}
