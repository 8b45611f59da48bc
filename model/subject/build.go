package subject

import (
	"encoding/binary"
	"slices"
	"strings"

	"weir/spec/assert"
)

// BuildTree returns a tree in which each of the values belongs to the subject that text returns for it. That is faster than a Put for each,
// and leaves the pages full. No subject may be empty. ok is false if two values have the same subject.
func BuildTree(values []uint32, text func(value uint32) string) (t Tree, ok bool) {
	sorted := make([]uint64, len(values))
	for i, value := range values {
		sorted[i] = uint64(value)
	}
	sortByText(sorted, 0, text)

	var leaf page // scratch space
	var key []byte
	for _, entry := range sorted {
		subject := text(uint32(entry))
		assert.True(subject != "", "subject of a tree is not empty")
		if subject == string(key) {
			return Tree{}, false
		}
		key = append(key[:0], subject...)

		// The bound on the text must hold even if this key ends the common prefix.
		if n := leaf.len(); n == pageMax || n > 0 && len(leaf.text)+n*len(leaf.prefix)+len(key) > pageTextMax {
			t.appendLeaf(new(leaf.part(0, n)))
			leaf.text, leaf.ends, leaf.values = leaf.text[:0], leaf.ends[:0], leaf.values[:0]
		}
		leaf.insertValue(leaf.len(), key, uint32(entry))
	}
	if leaf.len() > 0 {
		t.appendLeaf(new(leaf.part(0, leaf.len())))
	}
	return t, true
}

// appendLeaf adds a leaf whose subjects follow all those of the tree.
func (t *Tree) appendLeaf(leaf *page) {
	t.count += leaf.len()
	if t.root == nil {
		t.root = &page{}
		t.root.insertChild(0, nil, leaf)
		return
	}
	first := leaf.appendKey(nil, 0)
	t.attach(leaf, t.descend(first).shortest(first))
}

// fewTexts is the number of texts up to which comparing them is as fast as extracting their next bytes.
const fewTexts = 4

// sortByText sorts entries by the texts of the values in their lower halves. The texts agree in their first depth bytes.
//
// A comparison of two texts would miss the processor's cache twice. So this sorts numbers, with the next four bytes of each text in the
// upper half, and then goes on within each run of equal bytes.
func sortByText(entries []uint64, depth int, text func(uint32) string) {
	longest := 0
	for i, entry := range entries {
		s := text(uint32(entry))
		longest = max(longest, len(s))
		var next [4]byte
		copy(next[:], s[min(depth, len(s)):])
		entries[i] = uint64(binary.BigEndian.Uint32(next[:]))<<32 | uint64(uint32(entry))
	}
	if len(entries) <= fewTexts || longest <= depth {
		slices.SortFunc(entries, func(a, b uint64) int { return strings.Compare(text(uint32(a)), text(uint32(b))) })
		return
	}

	slices.Sort(entries)
	for len(entries) > 0 {
		run := 1
		for run < len(entries) && entries[run]>>32 == entries[0]>>32 {
			run++
		}
		if run > 1 {
			sortByText(entries[:run], depth+4, text)
		}
		entries = entries[run:]
	}
}
