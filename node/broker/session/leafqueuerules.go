package session

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"weir/model/mqtt"
	"weir/model/subject"
	"weir/node/auth"
	"weir/node/broker/subs"
	"weir/node/internal/limits"
)

// The messages of a leaf queue cross a link inside frames, where the broker's routing does not see them. They must still obey the link's
// permissions, deny lists, size limits and mappings. Those rules are applied three times:
//
//   - The session table queues only what the rules permit. Login gives it the rules, since the queue also fills while the link is down.
//   - Export checks each message as it leaves, because the rules may have changed since the message was queued.
//   - Import checks each message as it arrives, because the far end cannot be trusted to do so.
//
// A link without queues sends a message also as copies, under the prefixes subs.QueuedPrefix and subs.RetainedPrefix, and operators write
// rules for those subjects. So a queued message needs the permission for its own subject and for one of its copies.

// restrict adds the permissions of the link's user to the rules of the queue.
func (q *QueueLink) restrict(granted auth.Rules) {
	// An entry with a queue group says nothing about a message that is sent for no group.
	plain := func(entries []string) []string {
		return slices.DeleteFunc(slices.Clone(entries), func(entry string) bool { return !subject.Valid(entry) })
	}
	q.rules.HasAllowList, q.rules.Allow = len(granted.Allow) > 0, plain(granted.Allow)
	q.rules.Deny = append(q.rules.Deny, plain(granted.Deny)...)
}

// Login returns the description of the far end by which the session table finds its queue. system is the number by which the far end has
// identified its data directory or cluster, or 0.
func (q *QueueLink) Login(system uint64) *mqtt.LeafLogin {
	l := q.leaf
	digest := func(parts ...any) uint64 {
		sum := sha256.Sum256(fmt.Appendf(nil, "%q", fmt.Sprint(parts...)))
		return binary.LittleEndian.Uint64(sum[:]) | 1 // 0 stands for an unknown value
	}

	// The user is part of the identity, so that no leaf node can take the queue of another user by naming its system.
	name := cmp.Or(l.remote.cluster, l.remote.name, "unnamed")
	login := &mqtt.LeafLogin{
		Name:       strings.ToValidUTF8(name[:min(len(name), nameBytesMax)], "?"),
		SystemHash: digest(system, len(l.remote.account), l.remote.account, l.session.identity.User),
		IsHub:      l.link.Up, Isolated: q.Isolated(), Permissions: q.rules,
	}
	login.Identity = mqtt.LeafIdentity{
		Account: digest(l.remote.account), Domain: strings.ToValidUTF8(l.link.Domain[:min(len(l.link.Domain), nameBytesMax)], "?"),
		HasConfiguredName: name != l.remote.id && cmp.Or(l.remote.cluster, l.remote.name) != "",
	}
	if user, lasting := l.session.identity.SessionUser(); lasting {
		login.Identity.User = digest(user)
	}
	if system != 0 {
		login.Identity.Directory = digest(system)
	}
	if l.uplink != nil {
		login.RemoteID, login.IsOnlyRemote = digest(l.uplink.Remote), !l.uplink.HasSiblings
	}
	if l.link.Up {
		login.MessageOrigin |= mqtt.FromHub
	}
	if !l.leadsToOwnHub() {
		login.MessageOrigin |= mqtt.FromLeafNode
	}
	return login
}

// SendsNothing returns a phrase if the rules of the connection let no message into its queue, and otherwise "".
func (q *QueueLink) SendsNothing() string {
	permitsSome := func(prefix string) bool {
		all := prefix + ">"
		covers := func(denied string) bool { return subject.Subset(all, denied) }
		overlaps := func(allowed string) bool { _, some := subject.Intersection(all, allowed); return some }
		return !slices.ContainsFunc(q.rules.Deny, covers) && (!q.rules.HasAllowList || slices.ContainsFunc(q.rules.Allow, overlaps))
	}
	if permitsSome(subs.QueuedPrefix) || permitsSome(subs.RetainedPrefix) {
		return ""
	}
	return "the rules of the connection do not permit " + subs.QueuedPrefix + ">"
}

// ReceivesAny reports whether the rules of the connection may let a message come from the other end's queue.
func (q *QueueLink) ReceivesAny() bool {
	return q.Receives(subs.QueuedPrefix+">") || q.Receives(subs.RetainedPrefix+">")
}

// Receives reports whether the rules of the connection may let a message that matches a pattern come from the other end.
func (q *QueueLink) Receives(pattern string) bool { return q.leaf.mayReceiveAny(pattern) }

// Export reports whether a message of the queue may be sent, and counts it in the link's statistics if so. It may replace the header.
func (q *QueueLink) Export(m *mqtt.Message) bool {
	l, s := q.leaf, q.leaf.session
	if !s.policy.MayGet(m.Subject, "") || !l.mayExport(m.Subject) {
		return false
	}

	m.Header = l.withoutLocalFields(m.Header, false)
	size := len(m.Header) + len(m.Payload)
	if !l.fits("a message beyond max_payload", size, q.sendBytesMax()) {
		return false
	}
	s.stats.out(size)
	s.traffic.out(size)
	return true
}

// Import reports whether a message from the far end's queue is admitted, and counts it in the link's statistics. It applies
// the account's mappings, and may replace the header or take the retain flag. A message that a mapping drops loses its subject.
func (q *QueueLink) Import(m *mqtt.Message) bool {
	l, s := q.leaf, q.leaf.session
	size := len(m.Header) + len(m.Payload)
	s.stats.in(size)
	s.traffic.in(size)
	if size > s.offeredBytes() || l.tooLong(len(m.Subject)) {
		s.step.Reached(limits.LeafSize, s.identity.Account)
		return false
	}

	admitsCopy := func(prefix string) bool {
		q.subject = append(append(q.subject[:0], prefix...), m.Subject...)
		return !l.blocks(q.subject, l.denyIn) && s.policy.MayPublish(q.subject)
	}
	if len(l.denyIn) > 0 || s.policy.Permissions() != nil {
		mayRetain := admitsCopy(subs.RetainedPrefix)
		m.Retain = m.Retain && mayRetain
		if !mayRetain && !admitsCopy(subs.QueuedPrefix) {
			return false
		}
	}
	mapped := l.admitCopied(m.Subject)
	if len(mapped) == 0 {
		if droppedByMapping := mapped != nil; droppedByMapping {
			m.Subject = nil
		}
		return false
	}

	// A refusal is not logged here, because the same message has also come live, and was logged then.
	q.message = subs.Message{From: s.params.ID, To: mapped, Subject: mapped, Header: m.Header, Payload: m.Payload, Origin: l.origin}
	refusal := s.policy.Admit(m.Subject, &q.message)
	if !bytes.Equal(mapped, m.Subject) {
		m.Subject = bytes.Clone(mapped)
	}
	if !bytes.Equal(q.message.Header, m.Header) {
		m.Header = bytes.Clone(q.message.Header)
	}
	q.message = subs.Message{}
	return refusal == nil
}
