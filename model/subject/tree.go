package subject

import (
	"slices"

	"weir/spec/assert"
)

const (
	// pageMax is the number of entries at which a page splits, mergeMax the number up to which neighbours merge.
	pageMax  = 64
	mergeMax = 40
	// pageTextMax bounds the bytes of a page's keys, so that long keys do not make changes slow.
	pageTextMax = 16 << 10
)

// Tree is an ordered map from literal subjects to numbers: a B+ tree whose pages share key prefixes, so that millions of
// subjects cost few bytes each and no pointer. The order is that of bytes. The zero value is an empty tree. A Tree is
// not safe for concurrent use.
//
// Pointers to values are valid until the next Put or Delete. Subjects passed to visits are valid during the visit only.
// The tree must not be changed during a visit: stop, change, and resume from the subject after the last one seen.
//
// To store more than a number, store an index into a table. Tree is not generic, because Go compiles all methods of a generic type again
// in every package that can reach the type through fields, which for this one is most of the server and the simulator.
type Tree struct {
	root  *page // a branch, or nil if the tree is empty
	count int
	// path is scratch space for updates: the branches from the root to a leaf.
	path []step
}

// step is a branch on a path, with the position of the child taken.
type step struct {
	at    *page
	child int
}

// Len returns the number of subjects.
func (t *Tree) Len() int { return t.count }

// Get returns the value of the subject, nil when it has none.
func (t *Tree) Get(subject []byte) *uint32 {
	if t.root == nil {
		return nil
	}
	at := t.root
	for at.isBranch() {
		at = at.children[at.childOf(subject)]
	}
	i, ok := at.search(subject)
	if !ok {
		return nil
	}
	return &at.values[i]
}

// Put sets the value of the subject, which must not be empty, and returns where the tree keeps it.
func (t *Tree) Put(subject []byte, value uint32) *uint32 {
	assert.True(len(subject) > 0, "subject of a tree is not empty")
	if t.root == nil {
		t.root = &page{}
		t.root.insertChild(0, nil, &page{})
	}
	leaf := t.descend(subject)
	i, ok := leaf.search(subject)
	if ok {
		leaf.values[i] = value
		return &leaf.values[i]
	}
	leaf.insertValue(i, subject, value)
	t.count++
	if leaf.overfull() {
		t.split(leaf, i)
		return t.Get(subject)
	}
	return &leaf.values[i]
}

// Delete removes the subject and reports whether it was there.
func (t *Tree) Delete(subject []byte) bool {
	if t.root == nil {
		return false
	}
	leaf := t.descend(subject)
	i, ok := leaf.search(subject)
	if !ok {
		return false
	}
	leaf.remove(i)
	t.count--
	assert.True(t.count >= 0, "tree count >= 0")
	if t.count == 0 {
		t.root = nil
		return true
	}
	t.rebalance()
	return true
}

// descend returns the leaf whose range covers the subject, and records the path to it.
func (t *Tree) descend(subject []byte) *page {
	t.path = t.path[:0]
	at := t.root
	for at.isBranch() {
		i := at.childOf(subject)
		t.path = append(t.path, step{at, i})
		at = at.children[i]
	}
	return at
}

// childOf returns the position of the child that covers the subject.
func (p *page) childOf(subject []byte) int {
	i, ok := p.search(subject)
	if ok || i == 0 {
		return i
	}
	return i - 1
}

func (p *page) overfull() bool {
	return p.len() > 1 && (p.len() > pageMax || len(p.text) > pageTextMax)
}

// cutAt returns where to split an overfull page after an insertion at i. Subjects that arrive in ascending order leave
// full pages behind.
func (p *page) cutAt(i int) int {
	if i == p.len()-1 {
		return i
	}
	return p.len() / 2
}

// split divides the leaf at the end of path, in which position i was filled last.
func (t *Tree) split(leaf *page, i int) {
	right, separator := leaf.split(i)
	t.attach(right, leaf.shortest(separator))
}

// attach inserts a leaf to the right of the one at the end of path, and splits every branch that becomes overfull.
func (t *Tree) attach(right *page, separator []byte) {
	for _, s := range slices.Backward(t.path) {
		s.at.insertChild(s.child+1, separator, right)
		if !s.at.overfull() {
			return
		}
		right, separator = s.at.split(s.child + 1)
	}

	// The root has split, so the tree grows by a level.
	left := t.root
	t.root = &page{}
	t.root.insertChild(0, nil, left)
	t.root.insertChild(1, separator, right)
}

// split moves the upper entries of p to a new page and returns it with its first key.
func (p *page) split(inserted int) (right *page, first []byte) {
	cut := p.cutAt(inserted)
	assert.True(cut > 0, "a split leaves something on the left", uint64(p.len()))
	upper := p.part(cut, p.len())
	*p = p.part(0, cut)
	return &upper, upper.appendKey(nil, 0)
}

// shortest returns the shortest prefix of the key that is above all keys of the page, which are below the key.
func (p *page) shortest(key []byte) []byte {
	shared := commonPrefix(p.appendKey(nil, p.len()-1), key)
	return slices.Clip(key[:shared+1])
}

// rebalance restores the tree after a removal from the leaf at the end of path. It deletes empty pages and merges small siblings.
func (t *Tree) rebalance() {
	depth := len(t.path) - 1
	if last := t.path[depth]; last.at.children[last.child].len() == 0 {
		for t.path[depth].at.len() == 1 {
			depth--
			assert.True(depth >= 0, "a tree with subjects has a leaf that is not empty", uint64(t.count))
		}
		t.path[depth].at.drop(t.path[depth].child)
		depth--
	}

	// A merge takes a child from a branch, which may then be small enough to merge in turn.
	for depth >= 0 && t.path[depth].at.merge(t.path[depth].child) {
		depth--
	}

	for t.root.len() == 1 && t.root.children[0].isBranch() {
		t.root = t.root.children[0]
	}
}

// drop removes child i. A child that becomes the first takes over the lower bound, and so does its own first child on every level.
func (p *page) drop(i int) {
	bound := p.appendKey(nil, i)
	p.remove(i)
	if i > 0 {
		return
	}
	for at := p; at.isBranch(); at = at.children[0] {
		first := at.children[0]
		at.remove(0)
		at.insertChild(0, bound, first)
	}
}

// merge joins child i with a neighbour when both are small, and reports whether it did. Branches keep their keys, as the first key of
// the right one is its lower bound.
func (p *page) merge(i int) bool {
	for left := max(i-1, 0); left <= i && left+1 < p.len(); left++ {
		a, b := p.children[left], p.children[left+1]
		fewKeys := a.len()+b.len() <= mergeMax
		littleText := a.isBranch() || len(a.text)+len(b.text) <= pageTextMax/2
		if fewKeys && littleText {
			a.join(b)
			p.remove(left + 1)
			return true
		}
	}
	return false
}

// seek returns the leaf with the smallest subject >= from and its position there, nil when there is none. The result is
// valid until the tree changes.
func (t *Tree) seek(from []byte) (*page, int) {
	if t.root == nil {
		return nil, 0
	}
	at := t.root
	// next is the nearest page to the right of the path.
	var next *page
	for at.isBranch() {
		i := at.childOf(from)
		if i+1 < at.len() {
			next = at.children[i+1]
		}
		at = at.children[i]
	}
	if i, _ := at.search(from); i < at.len() {
		return at, i
	}

	// Everything in this leaf is smaller, so the answer is the first subject of the next leaf.
	for next != nil && next.isBranch() {
		next = next.children[0]
	}
	return next, 0
}
