package msgstore

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/spec/gate"
)

// TestSharedPayloadsAreLaidOutAlike compares the bytes written for messages with shared and with copied payloads.
func TestSharedPayloadsAreLaidOutAlike(t *testing.T) {
	const blockBytes = 4096
	written := map[bool]map[BlockID][]byte{}
	for _, shared := range []bool{false, true} {
		x := NewIndex(IndexOptions{BlockBytes: blockBytes, LargeBytes: 150})
		rng := rand.New(rand.NewPCG(1, 2))
		blocks := map[BlockID][]byte{}
		for seq := range uint64(300) {
			if m := message(rng, seq+1); shared {
				x.AppendShared(m, false)
			} else {
				x.Append(m)
			}
			if rng.IntN(4) > 0 {
				continue
			}
			writes := x.TakeWrites(nil)
			room := roomToSum(writes)
			for _, w := range writes {
				w = w.summed(&room)
				if int(w.Offset) != len(blocks[w.Block]) {
					t.Fatalf("block %d has %d bytes, a range begins at %d", w.Block, len(blocks[w.Block]), w.Offset)
				}
				blocks[w.Block] = append(append(blocks[w.Block], w.Bytes...), w.Payload...)
			}
		}
		written[shared] = blocks
	}
	if !maps.EqualFunc(written[false], written[true], bytes.Equal) {
		t.Error("blocks differ")
	}
}

// TestTablesOfSparseStreamsAreSmall lays out a stream that keeps one message of a thousand, as one with interest retention may.
func TestTablesOfSparseStreamsAreSmall(t *testing.T) {
	const messages, gap = 5000, 1000
	x := NewIndex(IndexOptions{})
	m := Msg{Subject: []byte("s"), Payload: make([]byte, 128)}
	for i := range uint64(messages) {
		m.Seq = 1 + i*gap
		x.Append(m)
	}
	entries := 0
	for _, b := range x.blocks {
		entries += len(b.table.places) + len(b.table.seqs)
	}
	if most := spanMax + 2*messages; entries > most {
		t.Errorf("the tables of %d messages have %d entries, want at most %d", messages, entries, most)
	}
	for i := range uint64(messages) {
		if _, ok := x.Lookup(1 + i*gap); !ok {
			t.Fatalf("message %d is not found", 1+i*gap)
		}
	}
}

func TestAppendToAFullCacheDoesNotCopyTheTail(t *testing.T) {
	x := NewIndex(IndexOptions{})
	m := Msg{Subject: []byte("s"), Payload: make([]byte, 128)}
	allocs := testing.AllocsPerRun(1000, func() {
		m.Seq++
		x.Append(m)
		x.Evict(0)
	})
	if allocs > 0 {
		t.Errorf("%v allocations per message, want none", allocs)
	}
}

func TestSparseBlocksAreMerged(t *testing.T) {
	s := newStore(IndexOptions{BlockBytes: 8192})
	rng := rand.New(rand.NewPCG(1, 1))
	for range 4000 {
		s.last++
		m := message(rng, s.last)
		s.index.Append(m)
		if s.last%100 != 0 {
			s.index.Forget(m.Seq)
		} else {
			s.twin[m.Seq] = m
		}
	}
	must(t, s.save())
	before := len(s.index.blocks)
	must(t, s.settle())
	must(t, s.check())
	if after := len(s.index.blocks); after > 8 || before < 30 {
		t.Fatalf("%d blocks, %d before", after, before)
	}
	if files := s.fs.Files("g/msgs"); len(files) != len(s.index.blocks) {
		t.Fatalf("files %v for %d blocks", files, len(s.index.blocks))
	}
	must(t, s.reopen())
	must(t, s.check())
}

// TestCopyOutlivesAnOlderList covers a checkpoint whose list was made before the outcome of a Rewrite was known.
func TestCopyOutlivesAnOlderList(t *testing.T) {
	s := newStore(IndexOptions{BlockBytes: 2048})
	rng := rand.New(rand.NewPCG(1, 1))
	for range 40 {
		s.last++
		m := message(rng, s.last)
		s.index.Append(m)
		s.twin[m.Seq] = m
	}
	s.index.ForgetRange(1, 5)
	s.index.ForgetRange(7, 20)
	for seq := range uint64(21) {
		if seq != 6 {
			delete(s.twin, seq)
		}
	}
	must(t, s.write())
	order, ok := s.index.TakeRewrite()
	if !ok {
		t.Fatal("no block to copy")
	}
	list := s.index.Blocks(nil)
	done, err := s.files.Rewrite(&order)
	must(t, err)
	must(t, s.files.Sync())
	must(t, s.files.RemoveExcept(list))
	s.index.Rewritten(done)
	s.index.Evict(0)
	must(t, s.check())
}

func TestDamagedMessageIsCorruptNotAbsent(t *testing.T) {
	gate.Only(t, "repeats its fault in many places")

	s := newStore(IndexOptions{BlockBytes: 4096})
	rng := rand.New(rand.NewPCG(2, 2))
	for range 60 {
		s.last++
		m := message(rng, s.last)
		s.index.Append(m)
		s.twin[m.Seq] = m
	}
	must(t, s.save())
	damageEverywhere(t, s)
}

func TestDamagedRunIsCorruptNotAbsent(t *testing.T) {
	gate.Only(t, "repeats its fault in many places")

	damageEverywhere(t, packedStore(t, 60))
}

func damageEverywhere(t *testing.T, s *store) {
	clean := s.fs
	damaged := 0
	for _, name := range clean.Files("g/msgs") {
		for off := int64(0); off < clean.Size(name); off += 7 {
			for _, kind := range []memfs.Rot{memfs.RotBit, memfs.RotUnreadable} {
				s.fs = clean.Crash(memfs.KeepAll, 0)
				must(t, s.fs.Damage(name, kind, off))
				err := s.reopen()
				if err != nil {
					if !errors.Is(err, ErrCorrupt) && !strings.Contains(err.Error(), "version") {
						t.Fatalf("%s at %d: %v", name, off, err)
					}
					damaged++
					continue
				}
				for seq, want := range s.twin {
					got, err := s.read(seq)
					if err != nil {
						damaged++
						if !errors.Is(err, ErrCorrupt) {
							t.Fatalf("%s at %d: message %d: %v", name, off, seq, err)
						}
					} else if !same(got, want) {
						t.Fatalf("%s at %d: message %d reads as another", name, off, seq)
					}
				}
			}
		}
	}
	if damaged == 0 {
		t.Fatal("no damage was noticed")
	}
}

// TestMessageAtThePlaceOfAnotherIsCorrupt reads intact messages under the wrong sequences: a misdirected write or a wrong index must not
// pass one message off as another.
func TestMessageAtThePlaceOfAnotherIsCorrupt(t *testing.T) {
	s := newStore(IndexOptions{BlockBytes: 4096})
	rng := rand.New(rand.NewPCG(3, 3))
	for range 3 {
		s.last++
		s.index.Append(message(rng, s.last))
	}
	must(t, s.save())
	for seq := uint64(1); seq <= s.last; seq++ {
		loc, ok := s.index.Lookup(seq)
		if !ok {
			t.Fatalf("message %d has no place", seq)
		}
		if _, err := s.files.Read(loc); err != nil {
			t.Fatal(err)
		}
		loc.Seq++
		if _, err := s.files.Read(loc); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("message %d is read as message %d: %v", seq, loc.Seq, err)
		}
	}
}

func TestFailedWriteFailsEverySyncAfterwards(t *testing.T) {
	for _, on := range []memfs.OpKind{memfs.OpWrite, memfs.OpSync, memfs.OpSyncDir} {
		s := newStore(IndexOptions{BlockBytes: 4096})
		s.index.Append(message(rand.New(rand.NewPCG(1, 1)), 1))
		s.fs.Inject(memfs.Fault{On: on, Times: 1, Err: vfs.ErrIO})
		writes := s.index.TakeWrites(nil)
		err := errors.Join(s.files.Write(writes), s.files.Sync())
		if !errors.Is(err, vfs.ErrIO) {
			t.Fatalf("%s failed: got %v", on, err)
		}
		if err := errors.Join(s.files.Write(nil), s.files.Sync()); !errors.Is(err, vfs.ErrIO) {
			t.Fatalf("%s failed, and a later sync says %v", on, err)
		}
	}
}

// TestFilesAreSyncedBeforeTheyAreClosed checks that no file is closed with unsynced bytes, since an error in writing them back would go
// unnoticed.
func TestFilesAreSyncedBeforeTheyAreClosed(t *testing.T) {
	for _, blocks := range []int{1, 2 * FilesOpenMax} {
		s := newStore(IndexOptions{BlockBytes: 4096})
		rng := rand.New(rand.NewPCG(2, 2))
		for len(s.files.dirty) < blocks {
			s.last++
			s.index.Append(message(rng, s.last))
			must(t, s.write())
		}
		for _, id := range s.files.dirty {
			if !slices.ContainsFunc(s.files.open, func(o openFile) bool { return o.id == id }) {
				t.Fatalf("block %d was closed before it was synced", id)
			}
		}
		must(t, s.files.Release())
		if sectors, names := s.fs.Unsynced(); sectors+names > 0 || len(s.files.open) > 0 {
			t.Fatalf("released with %d sectors and %d names to be synced, %d files open", sectors, names, len(s.files.open))
		}
	}
}

func TestFullDiskKeepsWhatItRefused(t *testing.T) {
	s := newStore(IndexOptions{BlockBytes: 4096, LargeBytes: 150})
	rng := rand.New(rand.NewPCG(3, 3))
	refused := false
	s.fs.SetCapacity(6000)
	for range 100 {
		s.last++
		m := message(rng, s.last)
		s.index.AppendShared(m, false)
		s.twin[m.Seq] = m
		if err := s.write(); err != nil {
			refused = true
			if !errors.Is(err, vfs.ErrNoSpace) {
				t.Fatal(err)
			}
		}
		s.index.Evict(0)
	}
	if _, err := s.read(s.last); !errors.Is(err, vfs.ErrNoSpace) || !refused {
		t.Fatalf("got %v, want ErrNoSpace", err)
	}
	if err := s.files.Sync(); !errors.Is(err, vfs.ErrNoSpace) {
		t.Fatalf("sync: got %v, want ErrNoSpace", err)
	}
	for seq, want := range s.twin { // while the disk is full as well
		loc, _ := s.index.Lookup(seq)
		if got, err := s.files.Read(loc); err != nil || !same(got, want) {
			t.Fatalf("message %d: got %v, %v", seq, got, err)
		}
	}
	s.fs.SetCapacity(0)
	must(t, s.check())
	must(t, s.save())
	must(t, s.reopen())
	must(t, s.check())
}

func TestAppendAllocatesByBlockOnly(t *testing.T) {
	x := NewIndex(IndexOptions{})
	m := Msg{Seq: 1, Subject: []byte("s"), Payload: make([]byte, 128)}
	writes := make([]BlockWrite, 0, 8)
	n := testing.AllocsPerRun(20_000, func() {
		x.Append(m)
		m.Seq++
		writes = x.TakeWrites(writes[:0])
	})
	if n > 0.1 {
		t.Fatalf("%v allocations per message", n)
	}
}

func BenchmarkAppend(b *testing.B) {
	x := NewIndex(IndexOptions{})
	m := Msg{Subject: []byte("orders.new"), Payload: make([]byte, 128)}
	var writes []BlockWrite
	b.ReportAllocs()
	for b.Loop() {
		m.Seq++
		x.Append(m)
		if m.Seq%1000 == 0 {
			writes = x.TakeWrites(writes[:0])
			x.Evict(64 << 20)
		}
	}
}

func BenchmarkLoadMillion(b *testing.B) {
	s := newStore(IndexOptions{})
	m := Msg{Subject: []byte("orders.new"), Payload: make([]byte, 128)}
	for m.Seq = 1; m.Seq <= 1_000_000; m.Seq++ {
		s.index.Append(m)
		if m.Seq%10_000 == 0 {
			if err := s.write(); err != nil {
				b.Fatal(err)
			}
			s.index.Evict(0)
		}
	}
	if err := s.save(); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if err := s.reopen(); err != nil {
			b.Fatal(err)
		}
	}
}

// TestSequencesBeginAnewInAnEmptyIndex appends lower sequences than before once nothing is left, as the mirror of a stream
// that was created again does.
func TestSequencesBeginAnewInAnEmptyIndex(t *testing.T) {
	x := NewIndex(IndexOptions{})
	for seq := uint64(1); seq <= 9; seq++ {
		x.Append(Msg{Seq: seq, Subject: []byte("old")})
	}
	x.ForgetRange(1, 9)
	x.Append(Msg{Seq: 4, Subject: []byte("new")})
	if m, ok := x.Cached(4); !ok || string(m.Subject) != "new" || x.Live() != 1 {
		t.Fatalf("message 4 is %q, %v, of %d", m.Subject, ok, x.Live())
	}
	if _, ok := x.Lookup(9); ok {
		t.Fatal("message 9 has come back")
	}
}

// TestRefusedCopyIsGivenUp fills the disk with a rewrite. The index never uses the copy, so no checkpoint may have to wait for it.
func TestRefusedCopyIsGivenUp(t *testing.T) {
	s := newStore(IndexOptions{BlockBytes: 4096})
	for s.last = 1; s.last <= 40; s.last++ {
		m := Msg{Seq: s.last, Subject: []byte("s"), Payload: make([]byte, 200)}
		s.index.Append(m)
		if s.twin[m.Seq] = m; m.Seq%3 > 0 {
			s.index.Forget(m.Seq)
			delete(s.twin, m.Seq)
		}
	}
	must(t, s.save())
	used := s.fs.Used()
	s.fs.SetCapacity(used + 600)
	order, ok := s.index.TakeRewrite()
	if !ok {
		t.Fatal("no block to copy")
	}
	if _, err := s.files.Rewrite(&order); !errors.Is(err, vfs.ErrNoSpace) {
		t.Fatalf("got %v, want ErrNoSpace", err)
	}
	if s.fs.Used() != used {
		t.Errorf("the copy keeps %d bytes", s.fs.Used()-used)
	}
	must(t, s.save())
	must(t, s.reopen())
	must(t, s.check())
}

// TestUnpinKeepsABlockThatWasBegunAgain pins a file that an earlier process wrote after its last checkpoint. The index uses that id again.
func TestUnpinKeepsABlockThatWasBegunAgain(t *testing.T) {
	s := newStore(IndexOptions{BlockBytes: 4096})
	m := Msg{Seq: 1, Subject: []byte("s")}
	s.index.Append(m)
	must(t, s.write())
	pinned := s.index.Blocks(nil)
	must(t, s.reopen())
	s.files.Pin(pinned)
	must(t, s.save())

	s.index.Append(m)
	s.last, s.twin[1] = 1, m
	must(t, s.save())
	must(t, s.files.Unpin(pinned))
	must(t, s.reopen())
	must(t, s.check())
}

func TestSharedPayloadsAreWrittenTogether(t *testing.T) {
	s := newStore(IndexOptions{})
	m := Msg{Subject: []byte("s"), Payload: make([]byte, LargeBytesDefault)}
	allocs := testing.AllocsPerRun(99, func() {
		m.Seq++
		s.index.AppendShared(m, false)
	})
	writes := 0
	s.fs.OnOp(func(op memfs.Op) {
		if op.Kind == memfs.OpWrite {
			writes++
		}
	})
	must(t, s.write())
	if got, _ := s.index.Cached(50); writes != 1 || allocs > 0 || &got.Payload[0] != &m.Payload[0] {
		t.Errorf("%d writes for %d messages, %v allocations for each, or a payload was copied", writes, m.Seq, allocs)
	}
}

// The engine reads the memory of a block while a worker writes it.
func TestWritingLeavesTheMemoryOfTheIndexAlone(t *testing.T) {
	s := newStore(IndexOptions{})
	s.index.AppendShared(Msg{Seq: 1, Subject: []byte("s"), Payload: make([]byte, LargeBytesDefault)}, false)
	writes := s.index.TakeWrites(nil)
	before := bytes.Clone(writes[0].Bytes)

	must(t, s.files.Write(writes))
	if !bytes.Equal(writes[0].Bytes, before) {
		t.Error("the checksum was set in the memory of the index")
	}
}

func TestMemoryStreamMakesNoDraft(t *testing.T) {
	messages := []DraftMsg{{Msg: Msg{Seq: 1, Subject: []byte("s"), Payload: []byte("p")}, Entry: 1}}
	if NewIndex(IndexOptions{Volatile: true}).Draft(messages) != nil {
		t.Error("the messages of a memory stream would be written to a file")
	}
}
