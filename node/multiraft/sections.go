package multiraft

import (
	"fmt"
	"slices"

	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/multiraft/internal/volumes"
	"weir/node/replica"
	"weir/node/replica/raftwire"
)

// A checkpoint holds the sections of the state machine, one with the members of the group, one with the terms of its log, and from
// event.IndexSections on those of the message index.

// addIndexSections adds the changed and deleted sections of the message index to an update.
func addIndexSections(u *checkpoint.Update, index *msgstore.Index) {
	for _, s := range index.TakeState() {
		id := event.IndexSections + s.ID
		if s.Data == nil {
			u.Delete = append(u.Delete, id)
		} else {
			u.Put = append(u.Put, checkpoint.Section{ID: id, Data: s.Data})
		}
	}
}

// addTermsSection adds the terms to an update, in their place among its sections, which ascend by id.
func addTermsSection(u *checkpoint.Update, terms *volumes.Terms) {
	at := len(u.Put)
	for at > 0 && u.Put[at-1].ID > event.TermsSection {
		at--
	}
	u.Put = slices.Insert(u.Put, at, checkpoint.Section{ID: event.TermsSection, Data: terms.Append(nil)})
}

// revertUpdate takes back an update that could not be saved, so that the next one includes its sections again.
func revertUpdate(g *Group, u checkpoint.Update) {
	g.Replica.Checkpoints.Failed(machineSections(u))
	if g.Index != nil {
		g.Index.StateFailed(deletedBlocks(u))
	}
}

// markAllSections makes the next checkpoint of a group independent of the previous one.
func markAllSections(g *Group) {
	switch m := g.Replica.Machine().(type) {
	case *meta.Machine:
		g.Replica.Checkpoints.ForceFull(m.AllSections())
	case *stream.Machine:
		g.Replica.Checkpoints.ForceFull(m.Sections(nil))
		g.Index.RenewState()
	}
}

// machineSections returns the state machine's part of an update.
func machineSections(u checkpoint.Update) checkpoint.Update {
	u.Put = slices.DeleteFunc(slices.Clone(u.Put), func(s checkpoint.Section) bool {
		return s.ID >= event.IndexSections || s.ID == event.TermsSection
	})
	u.Delete = slices.DeleteFunc(slices.Clone(u.Delete), func(id uint64) bool { return id >= event.IndexSections })
	return u
}

// deletedBlocks lists the blocks that an update takes out of the message index.
func deletedBlocks(u checkpoint.Update) []uint64 {
	var blocks []uint64
	for _, id := range u.Delete {
		if id >= event.IndexSections {
			blocks = append(blocks, id-event.IndexSections)
		}
	}
	return blocks
}

// restoreMachine loads a checkpoint into a fresh state machine. It returns the group's members if they have changed since its creation.
// The data of the sections must not be changed afterwards.
func restoreMachine(machine replica.Machine, state *checkpoint.State) (checkpoint.Mark, []replica.Member, error) {
	if state.Index == 0 {
		return checkpoint.Mark{}, nil, nil
	}
	if m, ok := machine.(*stream.Machine); ok {
		m.KeepSections() // a large index would be in memory twice
	}
	var members []replica.Member
	for i := range state.Sections {
		section := &state.Sections[i]
		if section.ID >= event.IndexSections || section.ID == event.TermsSection {
			continue
		}
		var err error
		if section.ID == event.MembersSection {
			members, err = raftwire.ParseMembers(section.Data)
		} else {
			err = machine.RestoreSection(section.ID, section.Data)
		}
		if err != nil {
			return checkpoint.Mark{}, nil, fmt.Errorf("section %d of the checkpoint at index %d: %w", section.ID, state.Index, err)
		}
	}
	if err := machine.Restored(); err != nil {
		return checkpoint.Mark{}, nil, fmt.Errorf("checkpoint at index %d: %w", state.Index, err)
	}
	machine.MarkClean()
	return checkpoint.Mark{Index: state.Index, Term: state.Term}, members, nil
}

// restoreTerms returns the terms in a checkpoint that has been loaded into a machine.
func restoreTerms(machine replica.Machine, state *checkpoint.State) (volumes.Terms, error) {
	var section []byte
	if at := slices.IndexFunc(state.Sections, func(s checkpoint.Section) bool { return s.ID == event.TermsSection }); at >= 0 {
		section = state.Sections[at].Data
	}
	return volumes.RestoreTerms(section, lastApplied(checkpoint.Mark{Index: state.Index, Term: state.Term}, machine))
}
