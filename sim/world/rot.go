package world

import (
	"fmt"
	"slices"
	"strings"

	"weir/disk/memfs"
	"weir/disk/msgstore"
	"weir/disk/vfs"
	"weir/node/event"
	"weir/node/storage"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
	"weir/spec/ident"
)

// rot corrupts a byte in a file of the kind that the fault names. The last append to the log is spared, because damage there cannot be told
// from a torn write. A fault on "newest" hits exactly that append, provided that the other servers can compensate.
func (m *machine) rot(f *plan.Fault) {
	parts := map[string]string{"log": "/wal/", "blocks": "/msgs", "checkpoint": "/checkpoint"}
	newest := f.On == "newest"
	var names []string
	var sizes []uint64
	for _, name := range m.Disk.Files(Dir) {
		size := m.Disk.Size(name)
		if newest && name != m.lastLogWrite.Name {
			continue
		}
		if name == m.lastLogWrite.Name && !newest {
			size = min(size, m.lastLogWrite.Off)
		}
		if strings.HasSuffix(name, "/mark") && f.N%8 != 0 {
			continue // The file is tiny, so it is chosen less often.
		}
		draft := f.Disk == "blocks" && strings.Contains(name, "/drafts/")
		if (draft || strings.Contains(name, parts[f.Disk])) && size > 0 {
			names, sizes = append(names, name), append(sizes, uint64(size))
		}
	}
	if len(names) == 0 {
		return
	}
	n := uint64(f.N)
	at := n % uint64(len(names))
	kind := memfs.Rot(n / 3 % 4)
	off := int64(n / 7 % sizes[at])
	if newest {
		off = m.lastLogWrite.Off + int64(n/7%uint64(max(m.lastLogWrite.Len, 1)))
	}
	if m.w.mesh == nil && m.looksTorn(names[at], kind, off) {
		kind = memfs.RotBit // which stays in front of the last append
	}
	m.rotIfTolerable(names[at], kind, off)
}

// canRotBefore reports whether a call reads stored data that a fault may corrupt. The newest segment of the log is spared, as in rot.
func (m *machine) canRotBefore(call memfs.Op) bool {
	if call.Kind != memfs.OpRead || call.Len == 0 || call.Off >= m.Disk.Size(call.Name) {
		return false
	}
	olderSegment := strings.HasSuffix(call.Name, ".seg") && call.Name < m.lastLogWrite.Name
	ofGroup := strings.HasPrefix(call.Name, Dir+"/groups/") || strings.HasPrefix(call.Name, Dir+"/drafts/")
	return (olderSegment || ofGroup) && (m.w.mesh == nil || m.monitor.Expendable())
}

// rotBeforeRead corrupts some of the bytes that a call is about to read.
func (m *machine) rotBeforeRead(f *plan.Fault, read memfs.Op) {
	r := m.w.key.Rand("rot before read", uint64(f.N))
	kind := memfs.RotBit // which only a checksum reveals
	if r.Chance(400) {
		kind = keyed.Pick(r, memfs.RotZeros, memfs.RotNoise, memfs.RotUnreadable, memfs.RotUnreadable, memfs.RotTruncated)
	}
	bytes := min(read.Len, int(m.Disk.Size(read.Name)-read.Off))
	if m.calls.beforeRot == nil && len(m.executing) > 0 {
		m.calls.beforeRot = m.Disk.Crash(memfs.KeepAll, 0)
	}
	m.w.countFault(f, m.Index)
	m.rotIfTolerable(read.Name, kind, read.Off+int64(r.Below(bytes)))
}

// rotIfTolerable damages a file, unless that takes entries from the log which the cluster cannot do without.
func (m *machine) rotIfTolerable(file string, kind memfs.Rot, offset int64) {
	if m.w.mesh != nil && strings.Contains(file, "/wal/") {
		image := m.Disk.Crash(memfs.KeepAll, 0)
		if err := image.Damage(file, kind, offset); err != nil || !m.monitor.MayForget(image) {
			return
		}
		m.monitor.Forgot = true
	}
	_ = m.w.Rot(m.Index, file, kind, offset) // a fault that misses its file is left out
}

// looksTorn reports whether damage would overwrite the sector in which the last append to the log begins, before the mark covers that
// append. Nothing on the disk would then say that the sector had been synced.
func (m *machine) looksTorn(file string, kind memfs.Rot, offset int64) bool {
	sector := int64(m.w.plan.Disk.SectorBytes)
	overwritesSector := kind == memfs.RotZeros || kind == memfs.RotNoise
	reachesLastAppend := file == m.lastLogWrite.Name && offset/sector == m.lastLogWrite.Off/sector
	return overwritesSector && reachesLastAppend && !m.logMarked
}

// Rot damages a file of a server at an offset.
func (w *World) Rot(server int, file string, kind memfs.Rot, offset int64) error {
	m := w.machines[server]
	if err := m.Disk.Damage(file, kind, offset); err != nil {
		return err
	}

	m.Rotten = true
	m.damage.files = append(m.damage.files, file)
	m.attributeDamage()
	w.trace.Note(fmt.Sprintf("%v at offset %d of %s", kind, offset, file))
	return nil
}

// checkRewritten checks that the rewrite of a corrupt block has given no corrupt message a valid checksum. Clients seldom read the very
// replica that would show it.
func (m *machine) checkRewritten(done []event.Completion) {
	before := m.calls.beforeRot
	m.calls.beforeRot = nil
	if before == nil {
		return
	}

	for i := range done {
		c := &done[i]
		if c.Kind != event.Rewrite || c.Err != nil || c.Rewritten.To == 0 {
			continue
		}

		// The rewrite may have read a message before the fault struck it, so each copy is compared with the earlier bytes.
		originals := m.intactMessages(before, c.Group, c.Rewritten.From...)
		if originals == nil {
			continue
		}
		for _, copied := range m.intactMessages(m.imageOf(Dir+"/groups", memfs.KeepAll), c.Group, c.Rewritten.To) {
			if !slices.Contains(originals, copied) {
				m.w.Invariants.Violate("corrupt-served", "node %d has copied the corrupt message %d of group %d as an intact one",
					m.Index, copied.seq, c.Group)
			}
		}
	}
}

// storedMessage is a comparable form of msgstore.Msg.
type storedMessage struct {
	seq                      uint64
	time                     int64
	subject, header, payload string
}

// intactMessages returns the messages with a valid checksum in some blocks of an image, or nil if one of the blocks shows none.
func (m *machine) intactMessages(image *memfs.FS, group ident.Group, blocks ...msgstore.BlockID) (messages []storedMessage) {
	files, err := m.Decrypted(image)
	if err != nil {
		return nil
	}

	for _, id := range blocks {
		data, err := vfs.ReadFile(files, Dir+"/"+storage.GroupDir(group)+"/msgs/"+msgstore.FileName(id))
		found := msgstore.Salvage(data, group, id, nil).Messages
		if err != nil || len(found) == 0 {
			return nil // without the secret in its header, nothing can be verified
		}
		for _, f := range found {
			messages = append(messages, storedMessage{f.Seq, f.Time, string(f.Subject), string(f.Header), string(f.Payload)})
		}
	}
	return messages
}
