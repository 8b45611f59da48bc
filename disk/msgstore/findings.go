package msgstore

import (
	"cmp"
	"reflect"
	"slices"
)

// A repair takes several passes, since the stream goes on while the blocks are read. The replica stands still during the last pass, so
// that pass must not read everything again. Files therefore remembers what is known of each block, until the block is removed or written
// anew. An install replaces the Files, and so ends all findings but the damage in the blocks that it keeps.

// finding is what is known of the file of a block.
type finding struct {
	// damaged says that the file failed a verification. Otherwise all live messages of basis.own have passed one.
	damaged bool
	basis   basis
	// agreed, if not nil, is the result of comparing the block with a snapshot. It holds for any snapshot that gives the same basis.
	agreed *block
}

// basis is all that the comparison of a block depends on, apart from the files.
type basis struct {
	own    BlockState
	theirs []BlockState // the blocks of the snapshot that reach into its range
}

// basisOf returns the basis of a block in a snapshot, whose blocks ascend by sequence.
func basisOf(own *BlockState, snapshot []BlockState) basis {
	from, _ := slices.BinarySearchFunc(snapshot, own.First, func(s BlockState, seq uint64) int { return cmp.Compare(s.Last, seq) })
	to := from
	for to < len(snapshot) && snapshot[to].First <= own.Last {
		to++
	}
	return basis{own: *own, theirs: slices.Clone(snapshot[from:to])}
}

// Verified reports whether every live message of a sealed block has been read and found intact, and nothing has cast doubt on it since.
func (f *Files) Verified(s *BlockState) bool {
	found, known := f.findings[s.ID]
	sameBlock := found.basis.own.Outline == s.Outline && found.basis.own.secret == s.secret
	return known && !found.damaged && s.Sealed && sameBlock
}

// stillAgreed returns the result of the last comparison of a block if nothing has changed for it since, or else nil.
func (f *Files) stillAgreed(now basis) *block {
	if found := f.findings[now.own.ID]; reflect.DeepEqual(found.basis, now) {
		return found.agreed
	}
	return nil
}

// distrust has a block verified again, because a read of it has failed.
func (f *Files) distrust(id BlockID) {
	if !f.findings[id].damaged {
		delete(f.findings, id)
	}
}

// InheritFindings takes over the findings of the closed Files that had the same directory before. It ignores those of another directory.
func (f *Files) InheritFindings(earlier *Files) {
	if earlier != nil && earlier.dir == f.dir {
		f.findings = earlier.findings
	}
}

// InheritDamage takes over which of the given blocks the earlier Files knew to be damaged. A repair reads through the cache, and might not
// find that out again.
func (f *Files) InheritDamage(earlier *Files, blocks []BlockID) {
	for _, id := range blocks {
		if earlier.findings[id].damaged {
			f.noteDamaged(id)
		}
	}
}

func (f *Files) noteDamaged(id BlockID) { f.noteFinding(id, finding{damaged: true}) }

func (f *Files) noteFinding(id BlockID, found finding) {
	if f.findings == nil {
		f.findings = map[BlockID]finding{}
	}
	f.findings[id] = found
}
