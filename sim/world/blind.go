package world

import (
	"strings"

	"weir/disk/memfs"
	"weir/node/storage"
	"weir/sim/internal/invariant"
)

// FaultBlind damages the catalog on more servers than the cluster tolerates. Servers must not mistake the damage for absence: they keep
// their streams and found no new catalog. When the fault ends, the disks are restored and all acknowledged data must be served. Restoring
// is safe because a server with a damaged catalog runs no replica that could acknowledge anything.
//
// A plan that a user has written or that was shrunk may damage only a minority. The other servers then repair those catalogs.

// catalogDamage is a damaged place on a machine's disk.
type catalogDamage struct {
	machine *machine
	name    string
	off     int64
	whole   *memfs.FS // what the disk held before
}

// blindTries bounds the search for a byte whose corruption damages only the catalog.
const blindTries = 16

// damageCatalogs damages the catalogs of all the machines, or of none.
func (w *World) damageCatalogs(fault int, machines []*machine) bool {
	if !w.Invariants.Founded() {
		w.trace.Note("not now: blind")
		return false
	}
	var places []catalogDamage
	for _, m := range machines {
		place, found := m.findCatalogByte(fault)
		if !found || m.Node == nil || m.Paused {
			w.trace.Note("not now: blind")
			return false
		}
		places = append(places, place)
	}
	all := true
	for i := range places {
		p := &places[i]
		p.machine.kill(memfs.KeepAll)
		p.whole = p.machine.Disk.Crash(memfs.KeepAll, 0)
		// Writes in flight at the kill may have moved the data.
		all = p.machine.Disk.Damage(p.name, memfs.RotBit, p.off) == nil && p.machine.lacksCatalog(p.machine.Disk) && all
	}
	for i := range places {
		if !all {
			places[i].putBack()
		}
		places[i].machine.Unreadable = places[i].machine.Unreadable || all
		places[i].machine.restartAfter(1_000_000, 0)
	}
	if all {
		w.damagedCatalogs[fault] = places
	}
	return all
}

// putBack restores the undamaged disk.
func (p *catalogDamage) putBack() {
	p.machine.Disk = p.whole
	p.machine.watchDisk()
	p.machine.applyDiskFaults()
}

// restoreCatalogs restores the disks, after checking that no server has removed a damaged catalog that the cluster needs.
func (w *World) restoreCatalogs(fault int) {
	repairable := 2*len(w.damagedCatalogs[fault]) < w.plan.Nodes
	for i := range w.damagedCatalogs[fault] {
		p := &w.damagedCatalogs[fault][i]
		m := p.machine
		if repairable && !m.lacksCatalog(m.Disk) {
			continue // The old disk would lack what the server has acknowledged since its repair.
		}
		if m.Node != nil {
			m.kill(memfs.KeepAll)
		}
		if !m.lacksCatalog(m.Disk) {
			w.Invariants.Violate("catalog-removed", "what is left of the damaged catalog on node %d is gone, or there is another one", m.Index)
		}
		p.putBack()
		m.restartAfter(1_000_000, 0)
	}
	delete(w.damagedCatalogs, fault)
}

// findCatalogByte searches for a byte whose corruption damages the catalog but no stream.
func (m *machine) findCatalogByte(fault int) (catalogDamage, bool) {
	var names []string
	for _, name := range m.Disk.Files(Dir) {
		catalog := strings.Contains(name, "/"+storage.GroupDir(invariant.CatalogGroup)+"/checkpoint")
		if size := m.Disk.Size(name); size > 0 && (catalog || strings.Contains(name, "/wal/")) {
			names = append(names, name)
		}
	}
	for try := range uint64(blindTries) {
		if len(names) == 0 {
			break
		}
		name := names[m.w.key.Below(uint64(len(names)), "blind file", uint64(fault), m.Life(), try)]
		off := int64(m.w.key.Below(uint64(m.Disk.Size(name)), "blind at", uint64(fault), m.Life(), try))
		image := m.Disk.Crash(memfs.KeepAll, 0)
		if image.Damage(name, memfs.RotBit, off) == nil && m.lacksCatalog(image) {
			return catalogDamage{machine: m, name: name, off: off}, true
		}
	}
	return catalogDamage{}, false
}

// lacksCatalog reports whether recovery of the disk finds the catalog, and nothing else, damaged.
func (m *machine) lacksCatalog(disk *memfs.FS) bool {
	options := m.config().Storage
	options.Patient = false
	options.Buggify = nil
	s, groups, err := storage.Open(disk.Crash(memfs.KeepAll, 0), Dir, options)
	if err != nil {
		return false
	}
	lacks := false
	for i := range groups {
		if groups[i].Damage != nil {
			if groups[i].ID != invariant.CatalogGroup {
				return false
			}
			lacks = true
		}
	}
	return lacks && s.Hidden() == nil
}
