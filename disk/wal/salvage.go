package wal

import (
	"bytes"
	"sort"
	"strings"

	"weir/disk/record"
	"weir/disk/vfs"
	"weir/spec/ident"
)

// Salvage returns what the intact records of a log say about each group, also in the segments that were kept for damaged groups. Unlike
// those of Open, the entries may have gaps, and may begin below the compaction mark. Hard states are left out. It writes nothing.
func Salvage(fs vfs.FS, dir string) (map[ident.Group]*Group, error) {
	r := recovery{fs: withKept{fs}, dir: dir, sizes: map[uint64]int64{}}
	if err := r.list(); err != nil {
		return nil, err
	}
	files := map[uint64]*segmentFile{}
	for _, id := range r.ids {
		file, err := r.readHeader(id)
		if err != nil {
			return nil, err
		}
		files[id] = file
	}
	r.findSecrets(files)

	groups := salvaged{}
	for _, id := range r.ids {
		// Without its secret a file would be read as version 1, whose frames a payload can imitate.
		if file := files[id]; !file.sound && file.key.Old() {
			continue
		}
		s, err := r.load(files[id])
		if err != nil {
			return nil, err
		}
		for frame := range s.file.key.Intact(s.data, s.off) {
			groups.take(frame)
		}
	}
	return groups, nil
}

type salvaged map[ident.Group]*Group

func (s salvaged) take(frame record.Frame) {
	switch frame.Type {
	case frameTable:
		if table, err := decodeTable(nil, frame.Payload); err == nil {
			for _, g := range table {
				s.apply(&Write{Group: g.id, Meta: g.meta, Compact: g.compact})
			}
		}
	case frameGroup:
		if w, _, err := decodeGroup(frame.Payload, nil); err == nil {
			s.apply(&w)
		}
	}
}

func (s salvaged) apply(w *Write) {
	if w.Drop {
		delete(s, w.Group)
		return
	}
	if w.Reset || s[w.Group] == nil {
		s[w.Group] = &Group{ID: w.Group}
	}

	g := s[w.Group]
	g.Compact = max(g.Compact, w.Compact)
	if len(w.Meta) > 0 {
		g.Meta = bytes.Clone(w.Meta)
	}
	if len(w.Entries) == 0 {
		return
	}

	superseded := sort.Search(len(g.Entries), func(i int) bool { return g.Entries[i].Index >= w.Entries[0].Index })
	g.Entries = g.Entries[:superseded]
	for _, e := range w.Entries {
		e.Data = bytes.Clone(e.Data)
		g.Entries = append(g.Entries, e)
	}
}

// withKept shows the segments that were kept for damaged groups under their former names.
type withKept struct{ vfs.FS }

func (k withKept) List(dir string) ([]string, error) {
	names, err := k.FS.List(dir)
	for i, name := range names {
		if id, ok := strings.CutSuffix(name, keptSuffix); ok {
			names[i] = id + segmentSuffix
		}
	}
	return names, err
}

func (k withKept) Open(name string) (vfs.File, error) {
	if f, err := k.FS.Open(strings.TrimSuffix(name, segmentSuffix) + keptSuffix); err == nil {
		return f, nil
	}
	return k.FS.Open(name)
}
