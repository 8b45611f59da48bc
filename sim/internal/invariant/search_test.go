package invariant

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/node/storage"
	"weir/sim/internal/canary"
	"weir/spec/ident"
)

func TestCompressedMessagesAreSearched(t *testing.T) {
	const group = ident.Group(0x1a)
	disk, dir := memfs.New(memfs.Options{}), Dir+"/"+storage.GroupDir(group)+"/msgs"
	if err := disk.MkdirAll(dir); err != nil {
		t.Fatal(err)
	}

	// The compressor replaces most of the last canary by a reference to an earlier one.
	hidden := []byte(canary.New(canary.Workload, 2))
	payload := append([]byte(strings.Repeat(canary.New(canary.Workload, 1), 50)), hidden...)
	index := msgstore.NewIndex(msgstore.IndexOptions{Group: group, Compress: true})
	index.Append(msgstore.Msg{Seq: 1, Subject: []byte("s"), Payload: payload})
	index.SealTail()
	files := msgstore.NewFiles(disk, dir, group)
	if err := files.Write(index.TakeWrites(nil)); err != nil {
		t.Fatal(err)
	}

	// A small message is compressed when its sealed block is rewritten.
	rewrite, due := index.TakeRewrite()
	if !due {
		t.Fatal("the sealed block is not rewritten")
	}
	if _, err := files.Rewrite(&rewrite); err != nil {
		t.Fatal(err)
	}

	name := slices.Max(disk.Files(dir))
	data, err := vfs.ReadFile(disk, name)
	if err != nil || bytes.Contains(data, hidden) {
		t.Fatalf("the block does not hide the canary (error: %v)", err)
	}
	if !slices.ContainsFunc(contentsOf(name, data), func(content []byte) bool { return bytes.Contains(content, hidden) }) {
		t.Error("the contents of the block lack the canary")
	}
}

func TestOnlyOtherCopiesOfAnErasedMessageMayStay(t *testing.T) {
	const origin, mirror, erasedAt = ident.Group(0x10), ident.Group(0x11), 9
	secret := canary.New(canary.Workload, 1)
	entry := func(machine int, group ident.Group, index uint64) writtenEntry {
		return writtenEntry{ledgerKey{machine: machine, group: group}, index, []byte(secret)}
	}

	for _, c := range []struct {
		name    string
		written writtenEntry
		file    string
		mayHold bool
	}{
		{name: "the publish in the log", written: entry(0, origin, erasedAt-1), file: "wal/1.seg"},
		{name: "a late repetition in the log", written: entry(0, origin, erasedAt+1), file: "wal/1.seg", mayHold: true},
		{name: "a late repetition in a block", written: entry(0, origin, erasedAt+1), file: "groups/10/msgs/1.blk"},
		{name: "a mirror in the log", written: entry(0, mirror, 1), file: "wal/1.seg", mayHold: true},
		{name: "a mirror on another server", written: entry(1, mirror, 1), file: "wal/1.seg"},
		{name: "a block of the mirror", written: entry(1, mirror, 1), file: "groups/11/msgs/1.blk", mayHold: true},
		{name: "a block of the origin of a mirror", written: entry(0, mirror, 1), file: "groups/10/msgs/1.blk"},
	} {
		ch := &Checker{erasures: newErasures()}
		ch.erasures.erased[secret] = erasure{messageKey: messageKey{origin, 1}, index: erasedAt, appliedBy: 1}
		ch.erasures.written = []writtenEntry{c.written}
		if got := ch.Add(&Machine{}).whyHolds(Dir+"/"+c.file, secret) != ""; got != c.mayHold {
			t.Errorf("%s: mayHold is %v, want %v", c.name, got, c.mayHold)
		}
	}
}
