package subject

import (
	"bytes"
	"slices"
)

// page is a sorted array of keys and values with prefix compression. The common prefix is stored once, and the suffixes are concatenated:
//
//	prefix "orders.eu."   text "1" "17" "2" ...   ends 1 3 4 ...   values v0 v1 v2 ...
type page struct {
	prefix []byte
	text   []byte
	// ends holds the end of each suffix in text.
	ends []uint32
	// A leaf has a value for each key, and a branch has a child. The key of a child is a lower bound of the child's keys. The key of the
	// first child equals the branch's own key in its parent, and is empty at the root.
	values   []uint32
	children []*page
}

func (p *page) len() int { return len(p.ends) }

func (p *page) isBranch() bool { return len(p.children) > 0 }

// suffix returns the key at i without the prefix.
func (p *page) suffix(i int) []byte {
	lo := uint32(0)
	if i > 0 {
		lo = p.ends[i-1]
	}
	return p.text[lo:p.ends[i]]
}

// appendKey appends the key at i to dst.
func (p *page) appendKey(dst []byte, i int) []byte {
	return append(append(dst, p.prefix...), p.suffix(i)...)
}

// search returns the position of a key, or its insertion point.
func (p *page) search(key []byte) (int, bool) {
	if !bytes.HasPrefix(key, p.prefix) {
		if bytes.Compare(key, p.prefix) < 0 {
			return 0, false
		}
		return p.len(), false
	}
	key = key[len(p.prefix):]
	lo, hi := 0, p.len()
	for lo < hi {
		mid := int(uint(lo+hi) / 2)
		if bytes.Compare(p.suffix(mid), key) < 0 {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo, lo < p.len() && bytes.Equal(p.suffix(lo), key)
}

// insertValue adds a new key to a leaf, at the position that search returned.
func (p *page) insertValue(i int, key []byte, value uint32) {
	p.insertKey(i, key)
	p.values = slices.Insert(p.values, i, value)
}

// insertChild is insertValue for a branch.
func (p *page) insertChild(i int, key []byte, child *page) {
	p.insertKey(i, key)
	p.children = slices.Insert(p.children, i, child)
}

func (p *page) insertKey(i int, key []byte) {
	if p.len() == 0 {
		p.prefix = bytes.Clone(key)
	}
	if shared := commonPrefix(p.prefix, key); shared < len(p.prefix) {
		p.shorten(shared)
	}
	rest := key[len(p.prefix):]
	at := uint32(0)
	if i > 0 {
		at = p.ends[i-1]
	}
	p.text = slices.Insert(p.text, int(at), rest...)
	p.ends = slices.Insert(p.ends, i, at)
	for k := i; k < len(p.ends); k++ {
		p.ends[k] += uint32(len(rest))
	}
}

// shorten moves the tail of the prefix into the keys.
func (p *page) shorten(keep int) {
	moved := p.prefix[keep:]
	text := make([]byte, 0, len(p.text)+len(moved)*p.len())
	for i := range p.len() {
		rest := p.suffix(i)
		text = append(append(text, moved...), rest...)
	}
	for i := range p.ends {
		p.ends[i] += uint32(len(moved) * (i + 1))
	}
	p.text, p.prefix = text, bytes.Clone(p.prefix[:keep])
}

// remove deletes the key at i.
func (p *page) remove(i int) {
	rest := len(p.suffix(i))
	hi := int(p.ends[i])
	p.text = slices.Delete(p.text, hi-rest, hi)
	p.ends = slices.Delete(p.ends, i, i+1)
	for k := i; k < len(p.ends); k++ {
		p.ends[k] -= uint32(rest)
	}
	if p.isBranch() {
		p.children = slices.Delete(p.children, i, i+1)
	} else {
		p.values = slices.Delete(p.values, i, i+1)
	}
}

// part returns a new page with copies of the entries [lo, hi) and their longest shared prefix. lo < hi.
func (p *page) part(lo, hi int) page {
	more := commonPrefix(p.suffix(lo), p.suffix(hi-1))
	prefix := append(bytes.Clone(p.prefix), p.suffix(lo)[:more]...)
	size := 0
	for i := lo; i < hi; i++ {
		size += len(p.suffix(i)) - more
	}
	text, ends := make([]byte, 0, size), make([]uint32, 0, hi-lo)
	for i := lo; i < hi; i++ {
		text = append(text, p.suffix(i)[more:]...)
		ends = append(ends, uint32(len(text)))
	}

	q := page{prefix: slices.Clip(prefix), text: text, ends: ends}
	if p.isBranch() {
		q.children = slices.Clone(p.children[lo:hi])
	} else {
		q.values = slices.Clone(p.values[lo:hi])
	}
	return q
}

// join appends the entries of the next page of the same level.
func (p *page) join(next *page) {
	var key []byte
	for i := range next.len() {
		key = next.appendKey(key[:0], i)
		p.insertKey(p.len(), key)
	}
	p.values = append(p.values, next.values...)
	p.children = append(p.children, next.children...)
}

// commonPrefix returns the length of the longest common prefix.
func commonPrefix(a, b []byte) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}
