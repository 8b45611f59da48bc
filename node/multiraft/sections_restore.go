package multiraft

import (
	"fmt"

	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/node/event"
	"weir/node/replica"
	"weir/node/replica/raftwire"
)

// sectionLoader restores an installed snapshot into a fresh state machine and, for a stream, a fresh message index.
type sectionLoader struct {
	Machine replica.Machine
	Index   *msgstore.Index
	// LoadState sets these fields to the results of Restore.
	Mark    checkpoint.Mark
	Members []replica.Member
}

// LoadState implements event.Loader.
func (l *sectionLoader) LoadState(state *checkpoint.State) (err error) {
	l.Mark, l.Members, err = restoreSections(l.Machine, state)
	return err
}

// LoadBlocks implements event.Loader.
func (l *sectionLoader) LoadBlocks(found *event.Group) {
	if l.Index != nil {
		l.Index.Restore(found.NextBlock, found.Blocks)
	}
}

// restoreSections loads a checkpoint into a fresh state machine. It returns the group's members if they have changed since its creation.
func restoreSections(machine replica.Machine, state *checkpoint.State) (checkpoint.Mark, []replica.Member, error) {
	if state.Index == 0 {
		return checkpoint.Mark{}, nil, nil
	}
	var members []replica.Member
	for i := range state.Sections {
		section := &state.Sections[i]
		if section.ID >= event.IndexSections {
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
