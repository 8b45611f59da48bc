package mqtt

import (
	"slices"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/retained"
	"weir/model/rules"
)

// Both ends of a link may change the retained value of a topic while the link is down. Afterwards they have to agree on one value, whichever
// order the messages cross in. So each value has a Version, which travels with it, and the greater version wins wherever two values meet.
// The removal of a value has a version too.
//
// Suppose that a site retains "open" at 10:00 and its hub retains "closed" at 10:05, both during an outage. When the link is up again, both
// messages cross. The site replaces its value. The hub keeps "closed", but its subscribers may be owed the acknowledged message "open". They
// get it, and then get "closed" again, so that they end on the value that is retained. That second delivery is called a restatement.

// Version orders the values of a topic. It is zero for a value from before rules.MQTTLeafQueues.
type Version = retained.Version

// VersionAt returns the version of a value that is published at a time, whatever value it replaces.
func VersionAt(now int64, payload []byte) Version {
	return Version{Stamp: now, Checksum: uint32(codec.HashBytes(payload))}
}

// ReadVersion decodes the output of Version.Append.
func ReadVersion(r *fields.Reader) Version { return retained.ReadVersion(r) }

// versions gives new values their versions, and decides between two values of a topic.
type versions struct {
	table *Table
	// restatements are due at the end of the current command. The list is empty between two commands, and has no element twice.
	restatements []restatement
}

// restatement is a value that subscribers get again, because they have just been sent an older value of its topic.
type restatement struct {
	value *retained.Value
	// onlyPersistent is set if the older value was late, so that only persistent sessions have got it.
	onlyPersistent bool
}

// next returns the provenance of a message that is about to become the value of its topic.
func (v *versions) next(m *Message, src *source) retained.Provenance {
	t := v.table
	if !t.has(rules.MQTTLeafQueues) {
		return retained.Provenance{}
	}

	p := retained.Provenance{Origin: uint8(src.origin), Removal: len(m.Payload) == 0}
	if src.crossing != nil {
		p.Version = src.crossing.Version // a value keeps its version in all systems
		return p
	}

	// The new value has to win against the one that it replaces, even if that one has come from a system whose clock is ahead.
	p.Version = VersionAt(t.stream.Now(), m.Payload)
	if former := t.retained.Latest(m.Subject); former != nil {
		p.Version.Stamp = min(max(p.Version.Stamp, former.Version.Stamp+1), retained.StampMax)
	}
	return p
}

// compareReceived compares a retained message that has come over a link with the value that its topic has here. It reports whether the
// message is to be published at all, and sets the last three fields of src, which say how.
func (v *versions) compareReceived(m *Message, src *source) (publish bool) {
	c, local := src.crossing, v.table.retained.Latest(m.Subject)
	// Nobody has just published such a message. The far end sends it only in case this system lacks the value.
	onlyResent := c.Passage&Resync != 0
	replacedAtFarEnd := src.outdated
	if local == nil {
		src.successorPending = replacedAtFarEnd
		return !onlyResent || !replacedAtFarEnd
	}

	// c.Version is that of the far end's present value, which is the message itself unless it has been replaced there.
	order := c.Version.Compare(local.Version)
	src.successorPending = replacedAtFarEnd && order > 0
	switch {
	case onlyResent && (order <= 0 || replacedAtFarEnd):
		return false
	case onlyResent && c.Version.Checksum == local.Version.Checksum:
		// Subscribers here have no use for the same payload again. But a third system may have a value from between the two versions.
		src.onlyNewVersion = true
		return true
	case order > 0:
		return true
	}

	// The local value stays. The message was acknowledged to its publisher, so its subscribers get it all the same.
	if isLocalValue := order == 0 && !replacedAtFarEnd; !isLocalValue {
		r := restatement{value: local, onlyPersistent: c.Passage&Late != 0}
		if !slices.Contains(v.restatements, r) {
			v.restatements = append(v.restatements, r)
		}
	}
	src.outdated = true
	return true
}

// restate delivers the restatements at the end of a command.
func (v *versions) restate() {
	t := v.table
	for _, r := range v.restatements {
		to := []byte(r.value.Subject)
		if t.retained.Latest(to) != r.value {
			continue // a later message of the command has replaced the value, and the subscribers have ended on that message
		}
		for _, route := range t.routes.match(to) {
			for _, sub := range route.members {
				// A shared subscription is never sent retained values.
				if route.filter.Group == "" && (!r.onlyPersistent || sub.session.lasts()) {
					sub.forward(Queued{Seq: r.value.Seq, Expires: r.value.Deadline(), QoS: r.value.QoS, Retain: true})
				}
			}
		}
	}
	v.restatements = nil
}
