package storage

import (
	"bytes"
	"errors"
	"testing"

	"weir/disk/memfs"
	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/node/event"
)

// TestEraseAfterAFailedCheckpointLosesNoDraft cuts the power while a message of a promoted draft is erased. The checkpoint before has
// failed at one of its calls, so either it or the log may need the file.
func TestEraseAfterAFailedCheckpointLosesNoDraft(t *testing.T) {
	for call := uint64(1); call <= 30; call++ {
		c := newCopy(t, 1)
		first, second := messageAt(1), messageAt(2)
		d := c.index.Draft([]msgstore.DraftMsg{{Msg: first, Entry: 1}, {Msg: second, Entry: 1, EntryOffset: len(first.Payload)}})
		data := append(bytes.Clone(first.Payload), second.Payload...)
		w := wal.Write{Group: theGroup, Entries: []wal.Entry{{Term: 1, Index: 1, Data: data}, {Term: 1, Index: 2, Data: []byte("x")}}}
		must(t, do(t, c.s, event.Op{Kind: event.Persist, Writes: []wal.Write{w}, Drafts: []*msgstore.Draft{d}}))
		c.index.StartEntry(1)
		c.store(2)
		calls := uint64(0)
		c.fs.OnOp(func(op memfs.Op) {
			if calls++; calls == call {
				c.fs.Inject(memfs.Fault{On: memfs.OpSyncDir, Under: "data/groups/10/checkpoint", Times: 1, Err: vfs.ErrNoSpace})
			}
		})
		_ = c.save()
		c.fs.Heal()

		crash := func(memfs.Op) {
			for _, strategy := range []memfs.Strategy{memfs.LoseAll, memfs.KeepAll} {
				s, groups := open(t, c.fs.Crash(strategy, 0))
				g := &groups[0]
				must(t, g.Damage)
				if g.Checkpoint.Index > 0 {
					loc, _ := c.index.Lookup(2)
					must(t, do(t, s, event.Op{Kind: event.Fetch, Group: theGroup, Loc: loc}))
				}
			}
		}
		c.fs.OnOp(crash)
		loc, _ := c.index.Lookup(1)
		c.s.Do([]event.Op{{Kind: event.Erase, Group: theGroup, Loc: loc}}, nil)
		c.fs.OnOp(nil)
		crash(memfs.Op{})
		if block, err := vfs.ReadFile(c.fs, "data/groups/10/msgs/"+msgstore.FileName(loc.Block)); err != nil || bytes.Contains(block, first.Payload) {
			t.Fatalf("call %d: the message is not erased (%v)", call, err)
		}
	}
}

func TestFailedEraseIsReportedByTheNextSave(t *testing.T) {
	for _, on := range []memfs.OpKind{memfs.OpOpen, memfs.OpRead} {
		c := newCopy(t, 1)
		c.store(2)
		must(t, c.save())
		c.restart()
		must(t, c.s.files(theGroup).blocks.Release())
		loc, _ := c.index.Lookup(1)
		c.fs.Inject(memfs.Fault{On: on, Err: vfs.ErrIO})
		c.s.Do([]event.Op{{Kind: event.Erase, Group: theGroup, Loc: loc}}, nil)
		c.fs.Heal()
		op := event.Op{Kind: event.Save, Ticket: 1, Group: theGroup}
		op.Save.Update.Index = c.seq
		done := c.s.Do([]event.Op{op, op}, nil)
		if done[0].Err != nil || !errors.Is(done[0].Unerased, vfs.ErrIO) || done[1].Unerased != nil {
			t.Errorf("%s: the completions are %+v", on, done)
		}
	}
}

func TestFailedEraseIsRepeatedByTheNextSave(t *testing.T) {
	c := newCopy(t, 1)
	c.store(2)
	must(t, c.save())
	c.restart()
	loc, _ := c.index.Lookup(1)
	holds := func() bool {
		block, err := vfs.ReadFile(c.fs, "data/groups/10/msgs/"+msgstore.FileName(loc.Block))
		must(t, err)
		return bytes.Contains(block, messageAt(1).Payload)
	}
	c.fs.Inject(memfs.Fault{On: memfs.OpRead, Err: vfs.ErrIO})
	c.s.Do([]event.Op{{Kind: event.Erase, Group: theGroup, Loc: loc}}, nil)
	c.fs.Heal()
	if !holds() {
		t.Fatal("the erase did not fail")
	}
	if must(t, c.save()); holds() {
		t.Error("the message is still there")
	}
}
