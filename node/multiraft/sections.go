package multiraft

import (
	"slices"

	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/replica"
)

// This file separates the checkpoint sections of a state machine from those of its message index.

// appendIndexSections appends the changed and deleted sections of the message index.
func appendIndexSections(x *msgstore.Index, put []checkpoint.Section, gone []uint64) ([]checkpoint.Section, []uint64) {
	for _, s := range x.TakeState() {
		id := event.IndexSections + s.ID
		if s.Data == nil {
			gone = append(gone, id)
			continue
		}
		put = append(put, checkpoint.Section{ID: id, Data: s.Data})
	}
	return put, gone
}

// sectionsFailed takes back an update that could not be saved, so that the next one includes its sections again. x is nil for the catalog.
func sectionsFailed(c *replica.Checkpoints, x *msgstore.Index, u checkpoint.Update) {
	c.Failed(machineSections(u))
	if x != nil {
		x.StateFailed(sectionsGone(u))
	}
}

// renewSections makes the next checkpoint of a replica independent of the previous one. x is nil for the catalog.
func renewSections(r *replica.Replica, x *msgstore.Index) {
	switch m := r.Machine().(type) {
	case *meta.Machine:
		r.Checkpoints.Renew(m.AllSections())
	case *stream.Machine:
		r.Checkpoints.Renew(m.Sections(nil))
		x.RenewState()
	}
}

// machineSections returns the state machine's part of an update.
func machineSections(u checkpoint.Update) checkpoint.Update {
	u.Put = slices.DeleteFunc(slices.Clone(u.Put), func(s checkpoint.Section) bool { return s.ID >= event.IndexSections })
	u.Delete = slices.DeleteFunc(slices.Clone(u.Delete), func(id uint64) bool { return id >= event.IndexSections })
	return u
}

// sectionsGone lists the blocks that an update takes out of the index of messages.
func sectionsGone(u checkpoint.Update) []uint64 {
	var gone []uint64
	for _, id := range u.Delete {
		if id >= event.IndexSections {
			gone = append(gone, id-event.IndexSections)
		}
	}
	return gone
}
