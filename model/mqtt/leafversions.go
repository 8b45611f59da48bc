package mqtt

import (
	"slices"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/retained"
	"weir/model/rules"
)

// This file makes two linked systems agree on the retained message of each topic, which is called the topic's value.
//
// Both systems may change a value while the leaf connection between them is down. When it returns, the two messages
// cross in opposite directions, and if each side simply kept the last one to arrive, they would swap values. So each
// value has a Version, mainly its time of publication, and the greater version wins wherever two values meet. The
// removal of a value has a version too.
//
// A message that loses was still acknowledged to its publisher, so subscribers get it. They then get the winning value
// once more, so that the last message they see is the retained one. That extra delivery is called a restatement.
//
//	       site                              hub
//	10:00  retains "open"                                       (the link is down)
//	10:05                                    retains "closed"
//	10:30  gets "closed", and retains it     gets "open", keeps "closed", and delivers "open", then "closed"

// Version orders the values of a topic. It is zero for a value from before rules.MQTTLeafQueues.
type Version = retained.Version

// VersionAt returns the version of a payload that is published at a time. Unlike versions.next, it ignores the topic's
// former value.
func VersionAt(now int64, payload []byte) Version {
	return Version{Stamp: now, Checksum: uint32(codec.HashBytes(payload))}
}

// ReadVersion decodes the output of Version.Append.
func ReadVersion(r *fields.Reader) Version { return retained.ReadVersion(r) }

// versions gives new values their versions, and decides between two values of a topic.
type versions struct {
	table *Table
	// restatements are due at the end of the current command. The list is empty between two commands, and has no
	// element twice.
	restatements []restatement
}

// restatement is a value that subscribers get again, because they have just been sent an older value of its topic.
type restatement struct {
	value *retained.Value
	// onlyPersistent is set if the older value has crossed as Late, so that only persistent sessions have got it.
	onlyPersistent bool
}

// retainVerdict says what becomes of a retained message that has come over a link.
type retainVerdict string

const (
	// newestValue: the message is delivered, and becomes the value of its topic. As the zero value, it also holds for
	// all local messages.
	newestValue retainVerdict = ""
	// onlyNewVersion: the topic has the same payload already. The message becomes its value, but only further leaf
	// queues get it.
	onlyNewVersion retainVerdict = "only a new version"
	// localValueStays: the message is delivered but not retained, because the value here is at least as new.
	localValueStays retainVerdict = "the local value stays"
	// newerValueAtFarEnd: the message is delivered but not retained, because the far end has replaced it by a value
	// that has yet to arrive.
	newerValueAtFarEnd retainVerdict = "a newer value is at the far end"
	// needlessResend: the message is ignored. It was sent only in case this system lacks the value, and is outdated or
	// known here.
	needlessResend retainVerdict = "a needless resend"
)

// next returns the version and the origin for a message that is about to become the value of its topic.
func (v *versions) next(m *Message, src *source) retained.Provenance {
	t := v.table
	if !t.has(rules.MQTTLeafQueues) {
		return retained.Provenance{}
	}

	p := retained.Provenance{Origin: uint8(src.origin), Removal: len(m.Payload) == 0}
	if src.sendingHub != 0 {
		p.Origin = uint8(FromHub | onlyCopy) // a value does not record its hub, so it is resent to no hub, or it could return there
	}
	if src.crossing != nil {
		p.Version = src.crossing.Version // a value keeps its version in all systems
		return p
	}

	// The new value has to win against the one that it replaces, even if that one has come from a system whose clock is
	// ahead.
	p.Version = VersionAt(t.stream.Now(), m.Payload)
	if former := t.retained.Latest(m.Subject); former != nil {
		p.Version.Stamp = min(max(p.Version.Stamp, former.Version.Stamp+1), retained.StampMax)
	}
	return p
}

// compareReceived compares a retained message that has come over a link with the value that its topic has here. If the
// subscribers will need the local value again after the message, it adds a restatement.
func (v *versions) compareReceived(m *Message, c *Crossing) retainVerdict {
	local := v.table.retained.Latest(m.Subject)
	// Nobody has just published a resent message. The far end sends it only in case this system lacks the value
	// (leafresend.go).
	resent := c.Passage&Resync != 0
	replacedAtFarEnd := c.Passage&Replaced != 0
	// c.Version is that of the far end's present value, which is the message itself unless it has been replaced there.
	farEndWins := local == nil || c.Version.Compare(local.Version) > 0

	switch {
	case resent && (replacedAtFarEnd || !farEndWins):
		return needlessResend
	case resent && local != nil && c.Version.Checksum == local.Version.Checksum:
		// Subscribers here have no use for the same payload again. But a third system may have a value from between the
		// two versions.
		return onlyNewVersion
	case farEndWins && replacedAtFarEnd:
		return newerValueAtFarEnd
	case farEndWins:
		return newestValue
	}

	// The message was acknowledged to its publisher, so its subscribers get it although the local value stays.
	if isLocalValue := c.Version == local.Version && !replacedAtFarEnd; !isLocalValue {
		r := restatement{value: local, onlyPersistent: c.Passage&Late != 0}
		if !slices.Contains(v.restatements, r) {
			v.restatements = append(v.restatements, r)
		}
	}
	return localValueStays
}

// restate delivers the restatements at the end of a command.
func (v *versions) restate() {
	t := v.table
	for _, r := range v.restatements {
		subject := []byte(r.value.Subject)
		if t.retained.Latest(subject) != r.value {
			continue // a later message of the command has replaced the value, and the subscribers have got that message
		}
		for _, route := range t.routes.match(subject) {
			if isShared := route.filter.Group != ""; isShared {
				continue // a shared subscription is never sent retained values
			}
			for _, sub := range route.members {
				if !r.onlyPersistent || sub.session.lasts() {
					sub.forward(Queued{Seq: r.value.Seq, Expires: r.value.Deadline(), QoS: r.value.QoS, Retain: true})
				}
			}
		}
	}
	v.restatements = nil
}

// addVersion is the sender's part. It gives the crossing of the retained message at seq the version of the topic's
// present value, and marks the message as Replaced unless it is that value. latest is the present value or removal, or
// nil.
func (c *Crossing) addVersion(seq uint64, latest *retained.Value) {
	arrivedReplaced := c.Passage&Replaced != 0
	switch {
	case arrivedReplaced && (latest == nil || latest.Seq < seq):
		// The value that has replaced this message at an earlier system has not arrived yet, so the value here is older
		// than the message. With that old version, the far end would find its own value newer, and deliver it again
		// after the message. The highest version prevents that.
		c.Version = Version{Stamp: retained.StampMax}
	case latest != nil:
		c.Version = latest.Version
	}

	if isLatest := latest != nil && latest.Seq == seq; isLatest {
		c.Passage &^= Late // a clean session gets no messages from an outage, but it has to get the present value
	} else {
		c.Passage |= Replaced
	}
}
