package msgstore

import "slices"

// Abandon discards the writes that a full disk refused for blocks that are not in keep, like RemoveExcept. It returns the number of bytes
// still pending.
func (f *Files) Abandon(keep []BlockID) (bytes int64) {
	f.unwritten = slices.DeleteFunc(f.unwritten, func(w BlockWrite) bool {
		return !slices.Contains(keep, w.Block) && !slices.Contains(f.copies, w.Block)
	})
	for i := range f.unwritten {
		bytes += int64(f.unwritten[i].Len())
	}
	return bytes
}

// Removable is how many bytes RemoveExcept would remove.
func (f *Files) Removable(keep []BlockID) (bytes int64, err error) {
	ids, err := f.List()
	if err != nil {
		return 0, err
	}
	keep = slices.Sorted(slices.Values(keep))
	for _, id := range ids {
		if _, kept := slices.BinarySearch(keep, id); kept || slices.Contains(f.copies, id) || f.pinned[id] > 0 {
			continue
		}
		file, err := f.file(id)
		if err != nil {
			return bytes, err
		}
		size, err := file.Size()
		if err != nil {
			return bytes, err
		}
		bytes += size
	}
	return bytes, nil
}
