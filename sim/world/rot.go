package world

import (
	"strings"

	"weir/disk/memfs"
	"weir/sim/internal/plan"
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
	if m.w.mesh != nil && f.Disk == "log" {
		image := m.Disk.Crash(memfs.KeepAll, 0)
		if err := image.Damage(names[at], kind, off); err != nil || !m.monitor.MayForget(image) {
			return
		}
		m.monitor.Forgot = true
	}
	_ = m.w.Rot(m.Index, names[at], kind, off) // a fault that misses its file is left out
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
	w.trace.Note("rot of " + file)
	return nil
}
