package multiraft

import (
	"slices"
	"testing"

	"weir/disk/checkpoint"
	"weir/model/effect"
	"weir/model/meta"
	"weir/node/event"
)

func TestUpdateIsSplitWithoutBeingModified(t *testing.T) {
	u := checkpoint.Update{Put: []checkpoint.Section{{ID: event.IndexSections}, {ID: 1}}, Delete: []uint64{event.IndexSections + 5, 2}}
	if m := machineSections(u); len(m.Put) != 1 || m.Put[0].ID != 1 || !slices.Equal(m.Delete, []uint64{2}) {
		t.Errorf("the machine's part is %+v", m)
	}
	if gone := deletedBlocks(u); !slices.Equal(gone, []uint64{5}) {
		t.Errorf("deleted blocks are %v", gone)
	}
}

func TestRestoreSkipsTheIndexAndRejectsDamage(t *testing.T) {
	saved := meta.New()
	saved.Apply(1, nil, &effect.List{})
	head, _ := saved.AppendSection(nil, 0)
	for _, id := range []uint64{event.IndexSections, event.MembersSection, uint64(meta.FirstGroup)} {
		state := checkpoint.State{Index: 1, Term: 2, Sections: []checkpoint.Section{{Data: head}, {ID: id, Data: []byte{0xff}}}}
		mark, _, err := restoreMachine(meta.New(), &state)
		if restored := err == nil && mark == (checkpoint.Mark{Index: 1, Term: 2}); restored != (id == event.IndexSections) {
			t.Errorf("garbage in section %d: %v, %v", id, mark, err)
		}
	}
}
