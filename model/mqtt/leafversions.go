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
// once more, so that the last message they see is the retained one. That extra delivery is called a correction.
//
//	       site                              hub
//	10:00  retains "open"                                       (the link is down)
//	10:05                                    retains "closed"
//	10:30  gets "closed", and retains it     gets "open", keeps "closed", and delivers "open", then "closed"
//
// A system stores only the version of its present value. So a message crosses with the version of the sender's present
// value, which is not always its own. If the site has retained "ajar" at 10:10, then "open" crosses with the version
// 10:10, and with the flag ReplacedRetained.

// Version orders the values of a topic. It is zero for a value that a release without leaf queues has stored.
type Version = retained.Version

// VersionAt returns the version of a payload that is published at a time. Unlike retainedVersions.next, it ignores the
// topic's former value.
func VersionAt(now int64, payload []byte) Version {
	return Version{Stamp: now, Checksum: uint32(codec.HashBytes(payload))}
}

// ReadVersion decodes the output of Version.Append.
func ReadVersion(r *fields.Reader) Version { return retained.ReadVersion(r) }

// retainedVersions gives new values their versions, and decides between two values of a topic.
type retainedVersions struct {
	table *Table
	// corrections are due at the end of the current log entry. The list is empty between two entries, and has no
	// element twice.
	corrections []correction
}

// correction is a value that subscribers get again, because they have just been sent an older value of its topic.
type correction struct {
	value *retained.Value
	// onlyPersistent is set if the older value has crossed as DelayedByOutage, so that only persistent sessions have
	// got it.
	onlyPersistent bool
}

// retainDecision says what becomes of a retained message that has come over a link.
type retainDecision string

const (
	// newestValue: the message is delivered, and becomes the value of its topic. As the zero value, it also holds for
	// all local messages.
	newestValue retainDecision = ""
	// samePayloadNewerVersion: the topic has the same payload already. The message becomes its value, and goes on to
	// further links, but subscribers do not get it.
	samePayloadNewerVersion retainDecision = "only a new version"
	// localValueStays: the message is delivered but not retained, because the value here is at least as new.
	localValueStays retainDecision = "the local value stays"
	// newerValueAtFarEnd: the message is delivered but not retained, because the far end has replaced it by a value
	// that has yet to arrive.
	newerValueAtFarEnd retainDecision = "a newer value is at the far end"
	// needlessResend: the message is ignored. It was sent only in case this system lacks the value, and is outdated or
	// known here.
	needlessResend retainDecision = "a needless resend"
)

// describeRetained completes the envelope with which the retained message at seq is sent. latest is the topic's present
// value or its removal, or nil.
func (e *LinkEnvelope) describeRetained(seq uint64, latest *retained.Value) {
	e.Version = versionToSend(seq, e.Flags, latest)
	if isLatest := latest != nil && latest.Seq == seq; isLatest {
		e.Flags &^= DelayedByOutage // a clean session gets no messages from an outage, but it has to get the present value
	} else {
		e.Flags |= ReplacedRetained
	}
}

// versionToSend returns the version with which the retained message at seq crosses. flags are those with which the
// message was queued.
func versionToSend(seq uint64, flags EnvelopeFlags, latest *retained.Value) Version {
	// Suppose that a site retains A and then B, and that its hub passes A on to a second site before B has arrived. The
	// hub's value is then older than A. With that old version, the second site would find its own value newer, and
	// deliver it as a correction after A. The highest version prevents that.
	replacementIsOnItsWay := flags.Has(ReplacedRetained) && (latest == nil || latest.Seq < seq)
	switch {
	case replacementIsOnItsWay:
		return Version{Stamp: retained.StampMax}
	case latest == nil:
		return Version{}
	}
	return latest.Version
}

// next returns the version and the origin for a message that is about to become the value of its topic. src says
// where the message has come from.
func (v *retainedVersions) next(m *Message, src *source) retained.Provenance {
	t := v.table
	if !t.has(rules.MQTTLeafQueues) {
		return retained.Provenance{}
	}

	p := retained.Provenance{Origin: uint8(src.origin), Removal: len(m.Payload) == 0}
	if src.sendingHub != 0 {
		// Another account has got the message from a hub. The value does not record which hub that was, so FromHub
		// keeps it from going to any. onlyCopy says that this account's own links would not bring it again.
		p.Origin = uint8(FromHub | onlyCopy)
	}
	if src.envelope != nil {
		p.Version = src.envelope.Version // the message is the far end's present value, and keeps its version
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

// publishReceivedRetained publishes a retained message from the far end, which competes with the value that its topic
// has here. The outcome is Done, or one of these:
//
//	Repeated  Subscribers do not get the message, because it has nothing new for them.
//	Outdated  Subscribers get the message, but the value here stays.
//	Refused   There is no storage for the message.
func (q *leafQueue) publishReceivedRetained(op *Op, src *source) Outcome {
	t, m := q.session.table, &op.Message
	local := t.retained.Latest(m.Subject)
	src.retainDecision = decideRetention(&op.Envelope, local) // tells publishOrRefuse whether to retain the message
	if src.retainDecision == needlessResend {
		return Repeated
	}

	matches := q.localRoutesFor(op)
	if src.retainDecision == samePayloadNewerVersion {
		matches = nil // the subscribers have had this payload
	}
	if q.publishOrRefuse(m, matches, src) == Refused {
		return Refused
	}

	switch src.retainDecision {
	case samePayloadNewerVersion:
		return Repeated
	case localValueStays:
		t.retainedVersions.planCorrection(local, &op.Envelope)
		if t.has(rules.MQTTImportsCrossOn) { // older releases do not know the outcome Outdated
			return Outdated
		}
	}
	return Done
}

// decideRetention compares a retained message from the far end with the local value of its topic, which may be nil.
func decideRetention(envelope *LinkEnvelope, local *retained.Value) retainDecision {
	// The envelope has the version of the far end's present value. That is the message itself, unless the message has
	// been replaced there.
	farEndWins := local == nil || envelope.Version.Compare(local.Version) > 0
	replacedAtFarEnd := envelope.Flags.Has(ReplacedRetained)

	// Nobody has just published a resent message. The far end sends it only in case we lack the value (leafresend.go).
	if envelope.Flags.Has(ResentRetained) {
		if replacedAtFarEnd || !farEndWins {
			return needlessResend
		}
		// Subscribers here have no use for the same payload again. But a third system may have a value from between the
		// two versions, so the newer version still has to be passed on.
		if local != nil && envelope.Version.Checksum == local.Version.Checksum {
			return samePayloadNewerVersion
		}
	}

	switch {
	case !farEndWins:
		return localValueStays
	case replacedAtFarEnd:
		return newerValueAtFarEnd
	}
	return newestValue
}

// planCorrection schedules a correction, after subscribers have got a message that has lost against the local value.
func (v *retainedVersions) planCorrection(local *retained.Value, loser *LinkEnvelope) {
	if loser.Version == local.Version && !loser.Flags.Has(ReplacedRetained) {
		return // the message is the local value itself
	}
	r := correction{value: local, onlyPersistent: loser.Flags.Has(DelayedByOutage)}
	if !slices.Contains(v.corrections, r) {
		v.corrections = append(v.corrections, r)
	}
}

// deliverCorrections delivers the corrections at the end of a log entry.
func (v *retainedVersions) deliverCorrections() {
	t := v.table
	for _, r := range v.corrections {
		subject := []byte(r.value.Subject)
		if t.retained.Latest(subject) != r.value {
			continue // a later message of the entry has replaced the value, and the subscribers have got that message
		}
		for _, route := range t.routes.match(subject) {
			if route.isShared() {
				continue // a shared subscription is never sent retained values
			}
			for _, sub := range route.members {
				if !r.onlyPersistent || sub.session.isPersistent() {
					sub.forward(Queued{Seq: r.value.Seq, Expires: r.value.Deadline(), QoS: r.value.QoS, Retain: true})
				}
			}
		}
	}
	v.corrections = nil
}
