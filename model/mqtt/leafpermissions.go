package mqtt

import (
	"slices"

	"weir/model/subject"
)

// This file applies the permissions of a leaf connection to the MQTT messages that are queued for it.
//
// A queue fills while its connection is down, when there is no connection whose permissions could be asked. So the
// queue keeps a copy of them, as LeafPermissions.
//
// Operators write these permissions for nats-server, which sends an MQTT message under up to three subjects. Weir
// interprets each of them as nats-server does. For a message on "a.b":
//
//	"a.b"              has to be permitted for the message to cross at all
//	"$MQTT.msgs.a.b"   lets it be queued
//	"$MQTT.rmsgs.a.b"  lets it be queued, and retained at the far end
//
// If only "a.b" is permitted, the message stays out of the queue. It can still cross as a live message, the ordinary
// NATS message that is sent without confirmation while the connection is up.
//
// The permissions also decide whether a leaf node keeps its queue when it reconnects as another user.

// The prefixes under which permissions name the queued and the retained form of a subject.
const (
	QueuedPrefix   = "$MQTT.msgs."
	RetainedPrefix = "$MQTT.rmsgs."
)

// LeafPermissions say which subjects may be sent over a link. The zero value permits all.
type LeafPermissions struct {
	// HasAllowList is set if only the subjects in Allow are permitted. Deny holds in any case.
	HasAllowList bool
	Allow, Deny  []string
}

func (p *LeafPermissions) equal(o *LeafPermissions) bool {
	return p.HasAllowList == o.HasAllowList && slices.Equal(p.Allow, o.Allow) && slices.Equal(p.Deny, o.Deny)
}

// Permit reports whether a message may be queued, and whether it may be retained at the far end. subj is the message's
// subject, and scratch is a buffer that Permit overwrites.
func (p *LeafPermissions) Permit(subj []byte, scratch *[]byte) (mayQueue, mayRetain bool) {
	if isUnrestricted := !p.HasAllowList && len(p.Deny) == 0; isUnrestricted {
		return true, true
	}
	const noPrefix = ""
	if !p.permitsSubject(noPrefix, subj, scratch) {
		return false, false
	}
	if p.permitsSubject(RetainedPrefix, subj, scratch) {
		return true, true
	}
	return p.permitsSubject(QueuedPrefix, subj, scratch), false
}

// permitsSubject reports whether prefix + subj is allowed and not denied.
func (p *LeafPermissions) permitsSubject(prefix string, subj []byte, scratch *[]byte) bool {
	*scratch = append(append((*scratch)[:0], prefix...), subj...)
	matches := func(pattern string) bool { return subject.Matches(*scratch, pattern) }
	isAllowed := !p.HasAllowList || slices.ContainsFunc(p.Allow, matches)
	return isAllowed && !slices.ContainsFunc(p.Deny, matches)
}

// permitsAll reports whether each subject that matches a pattern is allowed and not denied.
func (p *LeafPermissions) permitsAll(pattern string) bool {
	covers := func(allowed string) bool { return subject.Subset(pattern, allowed) }
	overlaps := func(denied string) bool { return subject.Overlaps(pattern, denied) }
	isAllowed := !p.HasAllowList || slices.ContainsFunc(p.Allow, covers)
	return isAllowed && !slices.ContainsFunc(p.Deny, overlaps)
}

// mayTakeOver reports whether a leaf node that has reconnected as another user, with these permissions, may keep its
// queue. A queue drops the messages that its user may not read, so narrower permissions would destroy a part of the
// backlog. The new user therefore has to be permitted each subject pattern for which the leaf node has asked. The queue
// stores those patterns as subscriptions.
//
// The test is stricter than Permit in one respect: RetainedPrefix does not stand in for QueuedPrefix.
func (p *LeafPermissions) mayTakeOver(q *leafQueue) bool {
	if p.equal(&q.farEnd.Permissions) {
		return true
	}

	if len(q.session.subscriptions) == 0 && q.session.messageCount() > 0 {
		return p.permitsAll(">") // no pattern says which subjects the messages have
	}
	for _, sub := range q.session.subscriptions {
		if pattern := sub.Filter.Pattern; !p.permitsAll(pattern) || !p.permitsAll(QueuedPrefix+pattern) {
			return false
		}
	}
	return true
}
