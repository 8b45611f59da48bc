package session

import (
	"slices"
	"strings"

	"weir/model/subject"
	"weir/node/broker/subs"
)

// Two Weir servers that agree on it in the handshake keep responses out of each other's streams; see guardedreplies.go in package access.
// This file has what they send for that. Neither is sent to any other server.

// guardedGroup stands among the queue groups of a message for subs.Message.GuardedReply. A header field could take the message beyond
// max_payload. No client can join a group with this prefix.
const guardedGroup = subs.SpokeGroupPrefix + "guarded"

// announceStored tells the other server that a stream takes a pattern, or no longer does, as far as messages for it can cross the link.
func (l *leaf) announceStored(pattern string, count uint64) {
	if !l.remote.guardsReplies || !l.mayReceiveAny(pattern) {
		return
	}

	var allowed []string
	if l.granted != nil {
		allowed = l.granted.Config().Subscribe.Allow
	} else if theirs := l.session.policy.Permissions(); theirs != nil {
		allowed = theirs.Config().Publish.Allow
	}
	if len(allowed) == 0 {
		l.sendInterest(subs.StoredPrefix+pattern, "", count)
		return
	}
	for _, entry := range allowed {
		entry, _, _ = strings.Cut(entry, " ") // a queue group may follow
		common, overlaps := subject.Intersection(pattern, entry)
		if overlaps && l.narrowed.set(common, pattern, count > 0) {
			l.sendInterest(subs.StoredPrefix+common, "", count)
		}
	}
}

// narrowedPatterns has, for each part of a link's allow list that is announced as stored, the patterns of the streams that take it. There can
// be several. If the list allows "a.b", and a stream changes from "a.*" to "a.>", the end of the old pattern must not withdraw "a.b".
//
// No value is empty. The zero value is ready to use.
type narrowedPatterns map[string][]string

// set adds or removes a pattern behind a part, and reports whether that part has gained its first pattern or lost its last. It is idempotent.
func (n *narrowedPatterns) set(part, pattern string, present bool) (changed bool) {
	before := (*n)[part]
	if slices.Contains(before, pattern) == present {
		return false
	}

	switch {
	case present && *n == nil:
		*n = narrowedPatterns{part: {pattern}}
	case present:
		(*n)[part] = append(before, pattern)
	case len(before) == 1:
		delete(*n, part)
		return true
	default:
		(*n)[part] = slices.DeleteFunc(before, func(other string) bool { return other == pattern })
	}
	return len(before) == 0
}

// Carries implements subs.Carrier.
func (l *leaf) Carries(to []byte) bool { return l.mayExport(to) }

// acceptsStored reports whether the other server may say that a stream behind it takes a pattern. That makes this cluster refuse requests,
// so it may say so only for subjects that it can be sent.
func (l *leaf) acceptsStored(pattern []byte) bool {
	covers := func(denied string) bool { return subject.Subset(pattern, denied) }
	return l.remote.guardsReplies && !slices.ContainsFunc(l.denyOut, covers) && l.session.policy.MaySubscribe(pattern)
}
