package checkpoint

import (
	"bytes"
	"runtime"
	"testing"

	"weir/disk/memfs"
)

// loadMeasured loads a state, and returns how many bytes that has allocated and how many of them the state keeps.
func loadMeasured(t *testing.T, fs *memfs.FS) (state State, allocated, kept int) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	state, err := load(fs, "g")
	must(t, err)
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(fs)
	for _, s := range state.Sections {
		if !bytes.Equal(s.Data, filled(s.ID, len(s.Data)).Data) {
			t.Fatalf("section %d differs", s.ID)
		}
	}
	return state, int(after.TotalAlloc - before.TotalAlloc), int(after.HeapAlloc) - int(before.HeapAlloc)
}

func TestLoadCopiesOnlyWhatWouldKeepGarbage(t *testing.T) {
	const sections, size = 2048, 4000
	fs := memfs.New(memfs.Options{})
	s := newStore(fs, "g")
	var put []Section
	var most []uint64
	for id := range uint64(sections) {
		put = append(put, filled(id, size))
		if id%8 > 0 {
			most = append(most, id)
		}
	}
	must(t, s.Write(Update{Index: 1, Put: put}))
	if state, allocated, _ := loadMeasured(t, fs); len(state.Sections) != sections || allocated > sections*size*3/2 {
		t.Errorf("%d sections of %d bytes have allocated %d", len(state.Sections), size, allocated)
	}
	must(t, s.Write(Update{Index: 2, Delete: most}))
	if state, _, kept := loadMeasured(t, fs); len(state.Sections) != sections/8 || kept > sections*size/4 {
		t.Errorf("%d sections of %d bytes keep %d", len(state.Sections), size, kept)
	}
}
