package checkpoint

import (
	"encoding/binary"
	"maps"
	"slices"

	"weir/disk/record"
	"weir/disk/vfs"
	"weir/spec/ident"
)

// Salvage reads what is intact of a group's checkpoint. whole is the state of the last Write before any damage, if there is one. newest has
// the newest intact version of each section, so its sections may contradict each other, and the index of the last intact commit.
func Salvage(fs vfs.FS, dir string, group ident.Group) (whole, newest State, err error) {
	generations, err := list(fs, dir)
	if err != nil || len(generations) == 0 {
		return State{}, State{}, err
	}
	generation := slices.Max(generations)
	data, err := vfs.ReadFile(fs, dir+"/"+fileName(generation))
	if err != nil {
		return State{}, State{}, readError(generation, err)
	}

	var start int64
	secret, ok := record.ParsePreamble(data)
	if ok {
		start = record.PreambleBytes
	}
	key := keyOf(secret, group, generation)
	frames := slices.Collect(key.Intact(data, start))

	committed, end := 0, start
	for i, frame := range frames {
		if end += int64(key.Size(len(frame.Payload))); end != frame.End {
			break
		}
		if frame.Type == frameCommit {
			committed = i + 1
		}
	}
	return stateAfter(frames[:committed]), stateAfter(frames), nil
}

func stateAfter(frames []record.Frame) (state State) {
	sections := map[uint64][]byte{}
	for _, frame := range frames {
		switch p := frame.Payload; {
		case frame.Type == frameSection && len(p) >= 8:
			sections[binary.LittleEndian.Uint64(p)] = p[8:]
		case frame.Type == frameDelete:
			for ; len(p) >= 8; p = p[8:] {
				delete(sections, binary.LittleEndian.Uint64(p))
			}
		case frame.Type == frameCommit:
			if c, ok := decodeCommit(p); ok {
				state = State{Index: c.index, Term: c.term, Meta: c.meta}
			}
		}
	}

	for _, id := range slices.Sorted(maps.Keys(sections)) {
		state.Sections = append(state.Sections, Section{id, sections[id]})
	}
	return state
}
