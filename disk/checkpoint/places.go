package checkpoint

import (
	"maps"
	"slices"
)

// placeRun is how many consecutive ids share an entry of places. A large state consists of long runs of ids, and an entry for each would
// miss the processor's caches every time.
const placeRun = 8

// places says where the sections of a file lie.
type places map[uint64]*[placeRun]place

// get returns the zero place if there is no such section.
func (p places) get(id uint64) place {
	if run := p[id/placeRun]; run != nil {
		return run[id%placeRun]
	}
	return place{}
}

// swap moves a section, or deletes it if to is the zero place, and returns where it was.
func (p places) swap(id uint64, to place) (from place) {
	run := p[id/placeRun]
	if run == nil {
		run = new([placeRun]place)
		p[id/placeRun] = run
	}
	from = run[id%placeRun]
	run[id%placeRun] = to
	if to.off == 0 && *run == [placeRun]place{} {
		delete(p, id/placeRun)
	}
	return from
}

// ascending returns all sections by id.
func (p places) ascending() []change {
	var all []change
	for _, number := range slices.Sorted(maps.Keys(p)) {
		for i, at := range p[number] {
			if at.off != 0 {
				all = append(all, change{number*placeRun + uint64(i), at})
			}
		}
	}
	return all
}
