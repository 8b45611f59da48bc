package mqtt

import (
	"encoding/binary"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/subject"
)

// This file defines how a server asks the replicated session table for a leaf queue.
//
// A leaf queue keeps MQTT messages for the system at the far end of a leaf connection (a link). Only the server with
// the link has seen that system's handshake, but all replicas of the table have to pick the same queue, and have to go
// on filling it correctly after the link is gone. So the server writes what it knows into the log, as a LeafLogin, and
// the queue keeps the latest one.
//
// For example, a hub's server describes a site as {Name: "north", RemoteID: 0, IsHub: false, MessageOrigin:
// FromLeafNode}: north has dialed us, it is our leaf node, and its messages count as coming from a leaf node.
//
// A second kind of queue has no far end. A parked queue holds the messages that have arrived over links for a local
// stream, until that stream has room. Its login has only the name of the stream.
//
// The encoding is part of the log format, so later releases must still decode it.

// LeafLogin says which leaf queue an operation is for, and what that queue may take. It has no credentials.
type LeafLogin struct {
	// The first fields select the queue (leaffind.go). A site that dials us is recognized by its Name and Identity. A
	// system that we dial is recognized by its SystemHash, or else by RemoteID or IsOnlyRemote.

	// Name is what the far end calls itself.
	Name string
	// SystemHash is a hash of the far end's user, data directory and account. It changes if any of the three does.
	SystemHash uint64
	// Identity has those parts one by one, so that a site keeps its queue when one of them changes. Older releases have
	// recorded only SystemHash.
	Identity LeafIdentity
	// RemoteID identifies the entry of the configuration by which this system dials the far end. It is 0 if the far end
	// dials.
	RemoteID uint64
	// IsOnlyRemote is set if the account has no other such entry. The queue is then found even after an operator has
	// edited the entry.
	IsOnlyRemote bool

	// The next fields decide which messages cross the link.

	// IsHub is set if the far end is the hub of this link, so that this system is its leaf node. Usually the leaf node
	// dials, but a hub may too.
	IsHub bool
	// MessageOrigin marks the far end's messages as FromHub, FromLeafNode or both. That limits the links on which they
	// may travel on.
	MessageOrigin Origin
	// Isolated is set if the far end must not get messages that have come from leaf nodes.
	Isolated bool
	// WantsEverything is set if the far end also wants the subjects for which it has not asked, as long as it is
	// connected.
	WantsEverything bool
	// Permissions say which subjects may be sent to the far end.
	Permissions LeafPermissions

	// ParkedStream names the stream of a parked queue. If it is set, all other fields are zero.
	ParkedStream string
}

// weDial reports whether this system dials the far end.
func (l *LeafLogin) weDial() bool { return l.RemoteID != 0 }

// permitsSameAs reports whether two logins let the same messages go to the far end.
func (l *LeafLogin) permitsSameAs(other *LeafLogin) bool {
	return l.Isolated == other.Isolated && l.Permissions.equal(&other.Permissions)
}

// isForParkedQueue reports whether the login is that of a parked queue.
func (l *LeafLogin) isForParkedQueue() bool { return l.ParkedStream != "" }

// MayCreateQueueEarly reports whether a server may create the queue before its link is ready to use it. That is allowed
// if the far end is our hub, or if we dial it.
//
// It is not allowed for a leaf node that has dialed us. Another link of that leaf node may still be getting the
// messages without a queue, and a queue that took them too would send them a second time.
func (l *LeafLogin) MayCreateQueueEarly() bool { return l.IsHub || l.weDial() }

// identityFollows is a bit in the encoded MessageOrigin, and says that an Identity comes next. Logins of older releases
// have none.
const identityFollows = 1 << 8

func (l *LeafLogin) append(dst []byte) []byte {
	dst = fields.AppendText(dst, l.Name)
	dst = fields.AppendText(dst, l.ParkedStream)
	dst = codec.AppendUvarints(dst, l.SystemHash, l.RemoteID)
	if l.Identity.known() {
		dst = binary.AppendUvarint(dst, uint64(l.MessageOrigin)|identityFollows)
		dst = l.Identity.append(dst)
	} else {
		dst = binary.AppendUvarint(dst, uint64(l.MessageOrigin))
	}
	for _, flag := range [...]bool{l.IsOnlyRemote, l.IsHub, l.Isolated, l.WantsEverything, l.Permissions.HasAllowList} {
		dst = fields.AppendBool(dst, flag)
	}
	dst = appendPatterns(dst, l.Permissions.Allow)
	return appendPatterns(dst, l.Permissions.Deny)
}

func readLeafLogin(r *fields.Reader) *LeafLogin {
	l := &LeafLogin{
		Name:         string(r.Bytes()),
		ParkedStream: string(r.Bytes()),
		SystemHash:   r.Uvarint(),
		RemoteID:     r.Uvarint(),
	}
	originAndFlag := r.Uvarint()
	l.MessageOrigin = Origin(originAndFlag) // the conversion to 8 bits drops identityFollows
	if originAndFlag&identityFollows != 0 {
		l.Identity = readLeafIdentity(r)
	}
	l.IsOnlyRemote, l.IsHub, l.Isolated, l.WantsEverything = r.Bool(), r.Bool(), r.Bool(), r.Bool()
	l.Permissions = LeafPermissions{HasAllowList: r.Bool(), Allow: readPatterns(r), Deny: readPatterns(r)}
	return l
}

func appendPatterns(dst []byte, patterns []string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(patterns)))
	for _, pattern := range patterns {
		dst = fields.AppendText(dst, pattern)
	}
	return dst
}

func readPatterns(r *fields.Reader) (patterns []string) {
	for range r.Count() {
		pattern := string(r.Bytes())
		if !subject.Valid(pattern) {
			r.Fail()
		}
		patterns = append(patterns, pattern)
	}
	return patterns
}
