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
// once more, so that the last message they see is the retained one. That extra delivery is called a redelivery.
//
//	       site                              hub
//	10:00  retains "open"                                       (the link is down)
//	10:05                                    retains "closed"
//	10:30  gets "closed", and retains it     gets "open", keeps "closed", and delivers "open", then "closed"

// Version orders the values of a topic. It is zero for a value from before rules.MQTTLeafQueues.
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
	// redeliveries are due at the end of the current command. The list is empty between two commands, and has no
	// element twice.
	redeliveries []redelivery
}

// redelivery is a value that subscribers get again, because they have just been sent an older value of its topic.
type redelivery struct {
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
	// onlyNewVersion: the topic has the same payload already. The message becomes its value, but only further leaf
	// queues get it.
	onlyNewVersion retainDecision = "only a new version"
	// localValueStays: the message is delivered but not retained, because the value here is at least as new.
	localValueStays retainDecision = "the local value stays"
	// newerValueAtFarEnd: the message is delivered but not retained, because the far end has replaced it by a value
	// that has yet to arrive.
	newerValueAtFarEnd retainDecision = "a newer value is at the far end"
	// needlessResend: the message is ignored. It was sent only in case this system lacks the value, and is outdated or
	// known here.
	needlessResend retainDecision = "a needless resend"
)

// next returns the version and the origin for a message that is about to become the value of its topic.
func (v *retainedVersions) next(m *Message, src *source) retained.Provenance {
	t := v.table
	if !t.has(rules.MQTTLeafQueues) {
		return retained.Provenance{}
	}

	p := retained.Provenance{Origin: uint8(src.origin), Removal: len(m.Payload) == 0}
	if src.sendingHub != 0 {
		p.Origin = uint8(FromHub | onlyCopy) // a value does not record its hub, so it is resent to no hub, or it could return there
	}
	if src.envelope != nil {
		p.Version = src.envelope.Version // a value keeps its version in all systems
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
// has here. The outcomes are those of leafQueue.receive.
func (q *leafQueue) publishReceivedRetained(op *Op, src *source) Outcome {
	t, m := q.session.table, &op.Message
	local := t.retained.Latest(m.Subject)
	src.retainDecision = decideRetention(&op.Envelope, local)
	if src.retainDecision == needlessResend {
		return Repeated
	}

	matches := q.localRoutesFor(op)
	if src.retainDecision == onlyNewVersion {
		matches = nil // the subscribers have had this payload
	}
	if q.publishOrRefuse(m, matches, src) == Refused {
		return Refused
	}

	switch src.retainDecision {
	case onlyNewVersion:
		return Repeated
	case localValueStays:
		t.retainedVersions.planRedelivery(local, &op.Envelope)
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
		// two versions.
		if local != nil && envelope.Version.Checksum == local.Version.Checksum {
			return onlyNewVersion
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

// planRedelivery has the local value of a topic delivered again, after subscribers have got a message that has lost
// against it.
func (v *retainedVersions) planRedelivery(local *retained.Value, loser *LinkEnvelope) {
	if loser.Version == local.Version && !loser.Flags.Has(ReplacedRetained) {
		return // the message is the local value itself
	}
	r := redelivery{value: local, onlyPersistent: loser.Flags.Has(DelayedByOutage)}
	if !slices.Contains(v.redeliveries, r) {
		v.redeliveries = append(v.redeliveries, r)
	}
}

// redeliver delivers the redeliveries at the end of a command.
func (v *retainedVersions) redeliver() {
	t := v.table
	for _, r := range v.redeliveries {
		subject := []byte(r.value.Subject)
		if t.retained.Latest(subject) != r.value {
			continue // a later message of the command has replaced the value, and the subscribers have got that message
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
	v.redeliveries = nil
}

// addVersion is the sender's part. It gives the envelope of the retained message at seq the version of the topic's
// present value, and marks the message as ReplacedRetained unless it is that value. latest is the present value or
// removal, or nil.
func (e *LinkEnvelope) addVersion(seq uint64, latest *retained.Value) {
	localIsOlder := latest == nil || latest.Seq < seq
	switch {
	case e.Flags.Has(ReplacedRetained) && localIsOlder:
		// The value that has replaced this message at an earlier system has not arrived yet, so the value here is older
		// than the message. With that old version, the far end would find its own value newer, and deliver it again
		// after the message. The highest version prevents that.
		e.Version = Version{Stamp: retained.StampMax}
	case latest != nil:
		e.Version = latest.Version
	}

	if isLatest := latest != nil && latest.Seq == seq; isLatest {
		e.Flags &^= DelayedByOutage // a clean session gets no messages from an outage, but it has to get the present value
	} else {
		e.Flags |= ReplacedRetained
	}
}
