package mqtt

import (
	"maps"
	"slices"

	"weir/model/fields"
	"weir/model/mqtt/internal/codec"
	"weir/model/mqtt/internal/queue"
	"weir/model/rules"
)

// A checkpoint of a table consists of sections, whose kinds package codec lists. This file has the head and the sections of the mailboxes.
// From rules.MQTTPackedQueues on, all sections are in the packed layout: it has sections for the lifetimes of messages, and more fields.

const mailboxesPerSection = 64

func (box *mailbox) section() uint64 {
	return codec.SessionSections | uint64(box.slot/mailboxesPerSection)
}

// Sections appends the numbers of all sections, each added to base.
func (t *Table) Sections(dst []uint64, base uint64) []uint64 {
	dst = t.mailboxes.AppendSections(append(dst, base+codec.HeadSection), base+codec.SessionSections, mailboxesPerSection)
	dst = t.held.Sections(t.retained.Sections(dst, base), base)
	for _, box := range t.mailboxes.Items() {
		if box != nil {
			dst = box.queue.Sections(dst, base)
		}
	}
	return dst
}

// AppendSection appends the content of a section, and reports whether it exists.
func (t *Table) AppendSection(dst []byte, section uint64) (_ []byte, exists bool) {
	switch section &^ codec.SectionNumberMask {
	case codec.SessionSections:
		return t.mailboxes.AppendChunk(dst, int(section&codec.SectionNumberMask), mailboxesPerSection, (*mailbox).append)
	case codec.RetainedSections:
		return t.retained.AppendSection(dst, section)
	case codec.LifetimeSections, codec.KeySections:
		return t.held.AppendSection(dst, section)
	case codec.QueueSections:
		if slot, boxes := queue.SlotOf(section), t.mailboxes.Items(); slot < len(boxes) && boxes[slot] != nil {
			return boxes[slot].queue.AppendSection(dst, section)
		}
		return dst, false
	}

	dst = codec.AppendUvarints(dst, t.serial, uint64(t.lastShared), uint64(len(t.gateways)))
	for _, g := range t.gateways {
		dst = fields.AppendBool(codec.AppendUvarints(dst, g.encoded(), g.Epoch, g.Applied, g.Noticed), g.Expelled)
		dst = codec.AppendUvarints(dst, uint64(len(g.Notices)))
		for i := range g.Notices {
			dst = g.Notices[i].Append(dst)
		}
	}
	if t.has(rules.MQTTPackedQueues) {
		dst = codec.AppendUvarints(t.limits.append(dst), t.restorer.records)
	}
	return dst, true
}

// append appends the encoding of the mailbox with its owner. loader.readMailbox decodes it.
func (box *mailbox) append(dst []byte) []byte {
	packed := box.table.has(rules.MQTTPackedQueues)
	s, shared := box.owner.layout()
	dst = appendWill(box.appendScalars(dst, s), s.will, s.willAuthor)
	dst = codec.AppendUvarints(dst, uint64(len(s.subscriptions)))
	for _, sub := range s.subscriptions {
		dst = sub.append(dst, packed)
	}
	dst = codec.AppendUvarints(dst, uint64(len(s.unreleased)))
	for _, id := range slices.Sorted(maps.Keys(s.unreleased)) {
		r := s.unreleased[id]
		dst = codec.AppendUvarints(dst, uint64(id), r.token, r.connection, uint64(r.checksum))
	}

	dst = box.queue.AppendEnds(box.window.AppendDeliveries(dst, packed))
	if packed {
		dst = box.appendUpkeep(dst, s, shared)
	}
	return dst
}

// appendScalars appends the fields that are no collections, and that each version has.
func (box *mailbox) appendScalars(dst []byte, s *sessionState) []byte {
	dst = fields.AppendBool(fields.AppendBool(fields.AppendText(dst, box.id), box.ended), s.gateway != nil)
	if s.gateway != nil {
		dst = codec.AppendUvarints(dst, s.gateway.encoded(), uint64(s.conn))
	}
	w := box.window.Counters()
	return codec.AppendUvarints(dst, box.serial, uint64(s.expiry), uint64(box.endAt), uint64(s.willDelay), uint64(s.willAt), s.connections,
		uint64(box.queueMax), w.Bounds, w.LastNumber, w.ResumedAt, box.queue.Counters().Dequeued, uint64(box.advanceAt), w.Offered)
}

// These are set in the encoded number of the shared subscription, for a mailbox that has a charge, and for a leaf queue.
const (
	chargeFollows = 1 << 32
	leafFollows   = 1 << 33
)

// appendUpkeep appends the fields that are zero before version 7.
func (box *mailbox) appendUpkeep(dst []byte, s *sessionState, shared uint32) []byte {
	counters := box.queue.Counters()
	charged := counters.Charge != 0 || box.refusing != refusing{}
	first := uint64(shared) | codec.Bit(charged)*chargeFollows | codec.Bit(s.leaf != nil)*leafFollows
	dst = codec.AppendUvarints(dst, first, uint64(s.leftAt), uint64(s.handOverAt), box.droppedEver, counters.Swept)
	if charged {
		dst = codec.AppendUvarints(dst, uint64(counters.Charge), uint64(box.refusing.since), uint64(box.refusing.charged))
	}
	if s.leaf != nil {
		dst = s.leaf.leafState.append(dst)
	}
	return dst
}

// hasUpkeep reports whether any field of appendUpkeep is set.
func (box *mailbox) hasUpkeep(s *sessionState, shared uint32) bool {
	counters := box.queue.Counters()
	return shared != 0 || s.leaf != nil || s.leftAt != 0 || s.handOverAt != 0 || box.droppedEver != 0 ||
		counters.Swept != 0 || counters.Charge != 0 || box.refusing != refusing{}
}

func (sub *Subscription) append(dst []byte, packed bool) []byte {
	dst = codec.AppendUvarints(sub.EncodedOptions().Append(sub.Filter.Append(dst)), uint64(sub.shared), sub.chosen)
	if packed {
		dst = fields.AppendBool(sub.Reader.Append(dst), sub.suspended)
	}
	return dst
}

// EncodedOptions returns the options as checkpoints and the frames between servers have them. The filter of a leaf queue has no identifier,
// so its want is encoded in that place.
func (sub *Subscription) EncodedOptions() Options {
	options := sub.Options
	options.Identifier |= uint32(sub.want)
	return options
}

// assign gives a subscription that has just been decoded to its session, and undoes EncodedOptions.
func (sub *Subscription) assign(s *Session) {
	sub.session = s
	if s.leaf != nil {
		sub.want = Want(sub.Options.Identifier)
		sub.Options.Identifier -= uint32(sub.want)
	}
}

// Digest returns a hash of the state, in a time that depends only on the number of gateways. Checkpoints store it, so it must never change.
func (t *Table) Digest() uint64 {
	h := codec.Hash(t.serial, uint64(t.lastShared), t.sum+t.held.Sum()+t.retained.Sum())
	for _, g := range t.gateways {
		h = codec.Hash(h, g.encoded(), g.Epoch, g.Applied, g.Noticed, uint64(len(g.Notices)), codec.Bit(g.Expelled))
	}
	if t.limits != (Limits{}) || t.restorer.records != 0 {
		h = codec.Hash(h, uint64(t.limits.Queued), uint64(t.limits.Expiry), t.restorer.records)
	}
	return h
}

// rehash renews the share of the mailbox in the digest.
func (box *mailbox) rehash() {
	t := box.table
	t.sum -= box.hash
	box.hash = 0
	if !box.removed {
		s, shared := box.owner.layout()
		t.scratch = box.appendScalars(t.scratch[:0], s)
		if box.hasUpkeep(s, shared) { // otherwise the digest is that of the releases before version 7
			t.scratch = box.appendUpkeep(t.scratch, s, shared)
		}
		box.hash = codec.Hash(codec.HashBytes(t.scratch), s.parts+box.queue.Sum()+box.window.Sum())
	}
	t.sum += box.hash
}

func (t *Table) hashWill(will *Message, author string) uint64 {
	if will == nil {
		return 0
	}
	t.scratch = append(will.append(t.scratch[:0]), author...)
	return codec.HashBytes(t.scratch)
}

func (sub *Subscription) hash() uint64 {
	t := sub.session.table
	t.scratch = sub.append(t.scratch[:0], sub.Reader != Reader{} || sub.suspended)
	return codec.HashBytes(t.scratch)
}
