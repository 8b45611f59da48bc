package storage

import (
	"bytes"
	"errors"
	"path"
	"testing"

	"weir/disk/memfs"
	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/model/fields"
	"weir/node/event"
)

// draftedAppend returns an append of one entry whose payload is in a draft.
func draftedAppend() event.Op {
	data := []byte("before PAYLOAD after")
	index := msgstore.NewIndex(msgstore.IndexOptions{Group: 7})
	d := index.Draft([]msgstore.DraftMsg{{Msg: msgstore.Msg{Seq: 1, Payload: data[7:14]}, Entry: 1, EntryOffset: 7}})
	w := wal.Write{Group: 7, Meta: []byte("m"), Entries: []wal.Entry{{Term: 1, Index: 1, Data: data}}}
	return event.Op{Kind: event.Persist, Writes: []wal.Write{w}, Drafts: []*msgstore.Draft{d}}
}

func TestLostPayloadIsDamageNotAbsence(t *testing.T) {
	for _, fault := range []string{"none", "changed", "truncated", "removed"} {
		fs, op := memfs.New(memfs.Options{}), draftedAppend()
		s, _ := open(t, fs)
		must(t, errors.Join(do(t, s, op), s.Close()))
		name, at := op.Drafts[0].Path, int64(op.Drafts[0].Messages[0].FileOffset)
		file, err := fs.Open(name)
		must(t, err)
		switch fault {
		case "changed":
			_, err = file.WriteAt([]byte("x"), at)
		case "truncated":
			err = file.Truncate(at + 1)
		case "removed":
			err = fs.Remove(name)
		}
		must(t, errors.Join(err, file.Close()))
		_, groups := open(t, fs)
		g := &groups[0]
		if errors.Is(g.Damage, wal.ErrCorrupt) != (fault != "none") {
			t.Errorf("%s: damage is %v", fault, g.Damage)
		}
		if got := g.Log.Entries[0].Data; g.Damage == nil && !bytes.Equal(got, op.Writes[0].Entries[0].Data) {
			t.Errorf("%s: the entry is %q", fault, got)
		}
		if _, err := fs.Open(name); err != nil && fault != "removed" {
			t.Errorf("%s: the draft was not kept: %v", fault, err)
		}
	}
}

func TestDraftWithoutAReferenceIsRemovedAtStartup(t *testing.T) {
	fs, d := memfs.New(memfs.Options{}), draftedAppend().Drafts[0]
	s, _ := open(t, fs)
	must(t, errors.Join(s.writeDraft(d), s.Close()))
	open(t, fs)
	if _, err := fs.Open(d.Path); err == nil {
		t.Error("the draft is still there")
	}
}

func FuzzExpandReference(f *testing.F) {
	f.Add([]byte{0, 1, 'a', 1, 2, 0, 0, 0}, []byte("draft"))
	f.Fuzz(func(t *testing.T, reference, draft []byte) {
		r := fields.NewReader(reference)
		data, err := expandReference(&r, draft)
		if err != nil && !errors.Is(err, wal.ErrCorrupt) || len(data) > len(reference)+len(draft) {
			t.Fatalf("%d bytes, %v", len(data), err)
		}
	})
}

func TestDraftStaysExactlyAsLongAsTheLogRefersToIt(t *testing.T) {
	data := []byte("before PAYLOAD after")
	replacement := func(data []byte) wal.Write {
		return wal.Write{Group: 7, Entries: []wal.Entry{{Term: 2, Index: 2, Data: data}}}
	}
	for _, c := range []struct {
		name  string
		next  wal.Write
		stays bool
	}{
		{"a later entry", wal.Write{Group: 7, Entries: []wal.Entry{{Term: 1, Index: 3}}}, true},
		{"replaced", replacement([]byte("other")), false},
		{"replaced by the same payload", replacement(data), true},
		{"a snapshot", wal.Write{Group: 7, Reset: true, HasHardState: true, Meta: []byte("m"), Compact: 1}, false},
	} {
		index := msgstore.NewIndex(msgstore.IndexOptions{Group: 7})
		d := index.Draft([]msgstore.DraftMsg{{Msg: msgstore.Msg{Seq: 1, Payload: data[7:14]}, Entry: 2, EntryOffset: 7}})
		first := wal.Write{Group: 7, Meta: []byte("m"), Entries: []wal.Entry{{Term: 1, Index: 1}, {Term: 1, Index: 2, Data: data}}}

		fs := memfs.New(memfs.Options{})
		s, _ := open(t, fs)
		must(t, do(t, s, event.Op{Kind: event.Persist, Writes: []wal.Write{first, c.next}, Drafts: []*msgstore.Draft{d}}))
		must(t, do(t, s, event.Op{Kind: event.Persist, Writes: []wal.Write{{Group: 7, Compact: 1}}}))
		if _, err := fs.Open(d.Path); (err == nil) != c.stays {
			t.Errorf("%s: opening the draft gives %v", c.name, err)
		}
	}
}

// The engine learns of the failure only when further appends with drafts may be on their way.
func TestNoDraftFollowsAFailedSync(t *testing.T) {
	fs, first, second := memfs.New(memfs.Options{}), draftedAppend(), draftedAppend()
	second.Drafts[0].Nonce++
	s, _ := open(t, fs)
	fs.Inject(memfs.Fault{On: memfs.OpSync, Under: path.Join(s.dir, draftsDir), Times: 1, Err: vfs.ErrIO})

	must(t, errors.Join(do(t, s, first), do(t, s, second)))
	if name := first.Drafts[0].Path + second.Drafts[0].Path; name != "" {
		t.Errorf("the log refers to %s", name)
	}
}

// atWait is a Runner that puts the work off until Wait.
type atWait struct{ work []func() }

func (r *atWait) Go(work func()) { r.work = append(r.work, work) }

func (r *atWait) Wait() {
	for _, work := range r.work {
		work()
	}
	r.work = nil
}

func TestDraftIsUsedOnlyOnceBothOfItsConcurrentSyncsHaveSucceeded(t *testing.T) {
	for name, failing := range map[string]memfs.OpKind{"nothing": 0, "the content": memfs.OpSync, "the name": memfs.OpSyncDir} {
		fs, op, beside := memfs.New(memfs.Options{}), draftedAppend(), new(atWait)
		s, _, err := Open(fs, "data", Options{Beside: beside})
		must(t, err)
		dir := path.Join(s.dir, draftsDir)
		must(t, s.prepareDrafts(dir))
		fs.Inject(memfs.Fault{On: failing, Under: dir, Times: 1, Err: vfs.ErrIO})

		must(t, do(t, s, op))
		if used := op.Drafts[0].Path != ""; used != (failing == 0) || len(beside.work) > 0 {
			t.Errorf("%s fails: the draft is used: %t, and %d syncs still run", name, used, len(beside.work))
		}
		for _, strategy := range memfs.Strategies() {
			_, groups := open(t, fs.Crash(strategy, 0))
			if g := &groups[0]; g.Damage != nil || !bytes.Equal(g.Log.Entries[0].Data, op.Writes[0].Entries[0].Data) {
				t.Errorf("%s fails, %v: recovered %+v: %v", name, strategy, g.Log.Entries, g.Damage)
			}
		}
	}
}
