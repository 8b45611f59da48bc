package mqtt

import (
	"slices"

	"weir/model/subject"
)

// This file applies the permissions of a leaf connection to the MQTT messages that are queued for it.
//
// A queue fills while its connection is down, when there is no connection whose permissions could be asked. So the
// queue keeps a copy of them, as LeafRules.
//
// Operators write these permissions for nats-server, which sends an MQTT message under up to three subjects. Weir gives
// the three the same meaning. For a message on "a.b":
//
//	"a.b"              has to be permitted for the message to cross at all
//	"$MQTT.msgs.a.b"   lets it be queued
//	"$MQTT.rmsgs.a.b"  lets it be queued, and retained at the far end

// The prefixes under which permissions name the queued and the retained form of a subject.
const (
	QueuedPrefix   = "$MQTT.msgs."
	RetainedPrefix = "$MQTT.rmsgs."
)

// LeafRules say which subjects may be sent over a link. The zero value permits all.
type LeafRules struct {
	// Listed is set if only the subjects in Allow are permitted. Deny holds in any case.
	Listed      bool
	Allow, Deny []string
}

func (r *LeafRules) equal(o *LeafRules) bool {
	return r.Listed == o.Listed && slices.Equal(r.Allow, o.Allow) && slices.Equal(r.Deny, o.Deny)
}

// Permit reports whether a message may be queued, and whether it may be retained at the far end. subj is the message's
// subject, and scratch is a buffer that Permit overwrites.
func (r *LeafRules) Permit(subj []byte, scratch *[]byte) (queued, retained bool) {
	if !r.Listed && len(r.Deny) == 0 {
		return true, true
	}

	permits := func(prefix string) bool {
		*scratch = append(append((*scratch)[:0], prefix...), subj...)
		matches := func(pattern string) bool { return subject.Matches(*scratch, pattern) }
		return (!r.Listed || slices.ContainsFunc(r.Allow, matches)) && !slices.ContainsFunc(r.Deny, matches)
	}
	const noPrefix = ""
	if !permits(noPrefix) {
		return false, false
	}
	retained = permits(RetainedPrefix)
	return retained || permits(QueuedPrefix), retained
}

// mayTakeOver reports whether a user with these permissions may have the queue of another user. A queue drops the
// messages that its user may not read, so a user with narrower permissions would destroy a part of the backlog. The new
// user therefore has to be permitted everything that the queue's filters ask for.
func (r *LeafRules) mayTakeOver(q *leafQueue) bool {
	if r.equal(&q.login.Rules) {
		return true
	}

	permitsAll := func(pattern string) bool {
		covers := func(allowed string) bool { return subject.Subset(pattern, allowed) }
		overlaps := func(denied string) bool { return subject.Overlaps(pattern, denied) }
		return (!r.Listed || slices.ContainsFunc(r.Allow, covers)) && !slices.ContainsFunc(r.Deny, overlaps)
	}
	if len(q.session.subscriptions) == 0 && q.session.messages() > 0 {
		return permitsAll(">") // no filter says what the messages are
	}
	for _, filter := range q.session.subscriptions {
		if pattern := filter.Filter.Pattern; !permitsAll(pattern) || !permitsAll(QueuedPrefix+pattern) {
			return false
		}
	}
	return true
}
