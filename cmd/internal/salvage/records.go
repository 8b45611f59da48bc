package salvage

import (
	"slices"

	"weir/disk/checkpoint"
	"weir/disk/wal"
	"weir/node/storage"
	"weir/spec/ident"
)

// records is what is intact of the checkpoint and the log of a group.
type records struct {
	// whole and newest are as checkpoint.Salvage returns them.
	whole, newest checkpoint.State
	// log may have gaps.
	log wal.Group
	// end is the last index of the log, if it is complete.
	end      uint64
	complete bool
}

func (d *Directory) recordsOf(group ident.Group) (*records, error) {
	r := &records{log: wal.Group{ID: group}}
	r.end, r.complete = d.ends[group]
	if log := d.logs[group]; log != nil {
		d.resolveReferences(log)
		d.old.Stamp(log)
		r.log = *log
	}

	var err error
	r.whole, r.newest, err = checkpoint.Salvage(d.fs, storage.GroupDir(group)+"/checkpoint", group)
	return r, err
}

// resolveReferences gives entries their payloads that lie in blocks, and removes the entries for which that fails.
func (d *Directory) resolveReferences(log *wal.Group) {
	refers := map[uint64]bool{}
	for _, e := range log.Entries {
		if e.Type == storage.EntryReference {
			refers[e.Index] = true
		}
	}

	// Each failure leaves one entry empty, and the next call goes on behind it.
	for range len(refers) {
		if _, err := storage.ResolveReferences(d.fs, ".", log, 0); err == nil {
			break
		}
	}
	log.Entries = slices.DeleteFunc(log.Entries, func(e wal.Entry) bool { return refers[e.Index] && e.Data == nil })
}

// after returns all entries after an index.
func (r *records) after(index uint64) []wal.Entry {
	if first := slices.IndexFunc(r.log.Entries, func(e wal.Entry) bool { return e.Index > index }); first >= 0 {
		return r.log.Entries[first:]
	}
	return nil
}

// consecutive returns the entries after an index up to the first gap.
func (r *records) consecutive(index uint64) []wal.Entry {
	entries := r.after(index)
	for i, e := range entries {
		if e.Index != index+1+uint64(i) {
			return entries[:i]
		}
	}
	return entries
}

// endAt reports whether a machine that has applied up to an index lacks nothing.
func (r *records) endAt(applied uint64) bool {
	return r.complete && applied >= max(r.end, r.newest.Index)
}

// sections yields the newest intact version of each section.
func (r *records) sections(yield func(id uint64, data []byte) bool) {
	for _, s := range r.newest.Sections {
		if !yield(s.ID, s.Data) {
			return
		}
	}
}
