package multiraft

import (
	"slices"
	"testing"

	"weir/disk/checkpoint"
	"weir/disk/msgstore"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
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

// TestSnapshotOfAnotherStateAtTheSameEntryIsRejected is about the loader, which runs before a snapshot replaces any file.
func TestSnapshotOfAnotherStateAtTheSameEntryIsRejected(t *testing.T) {
	options := stream.Options{Account: "A", Name: "S", Config: &jsapi.StreamConfig{Name: "S"}, ConfigVersion: 1}
	sent := stream.New(options)
	sent.Apply(1, nil, &effect.List{})
	sent.Apply(2, nil, &effect.List{})
	state := checkpoint.State{Index: 2, Term: 1}
	for _, id := range sent.Sections(nil) {
		if data, ok := sent.AppendSection(nil, id); ok {
			state.Sections = append(state.Sections, checkpoint.Section{ID: id, Data: data})
		}
	}

	for _, c := range []struct {
		ownIndex, ownDigest uint64
		rejected            bool
	}{
		{ownIndex: 2, ownDigest: sent.Digest()},
		{ownIndex: 2, ownDigest: sent.Digest() + 1, rejected: true},
		{ownIndex: 1, ownDigest: sent.Digest() + 1},
	} {
		loader := snapshotLoader{
			machine: stream.New(options), index: msgstore.NewIndex(msgstore.IndexOptions{}), ownIndex: c.ownIndex, ownDigest: c.ownDigest,
		}
		if err := loader.LoadState(&state); (err != nil) != c.rejected {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
