// Package immutable has a sorted map whose versions share their memory. A change takes logarithmic time, and readers of earlier versions
// need no lock.
package immutable

import (
	"iter"
	"strings"

	"weir/spec/splitmix"
)

// Map maps strings to values. The zero value is empty.
type Map[V any] struct {
	root *node[V]
	size int
}

// node is a treap: a search tree by key, and a heap by priority, which is a hash of the key.
type node[V any] struct {
	key         string
	value       V
	priority    uint64
	left, right *node[V]
}

// Len returns the number of keys.
func (m Map[V]) Len() int { return m.size }

// Get returns the value of a key, or the zero value.
func (m Map[V]) Get(key string) (value V) {
	if n := m.find(key); n != nil {
		return n.value
	}
	return value
}

func (m Map[V]) find(key string) *node[V] {
	n := m.root
	for n != nil && n.key != key {
		if key < n.key {
			n = n.left
		} else {
			n = n.right
		}
	}
	return n
}

// With returns a map in which the key has the value.
func (m Map[V]) With(key string, value V) Map[V] {
	added := &node[V]{key: key, value: value}
	for i := range len(key) {
		added.priority = splitmix.Mix(added.priority + uint64(key[i]) + 1)
	}

	m = m.Without(key)
	return Map[V]{m.root.insert(added), m.size + 1}
}

// Without returns a map that lacks the key.
func (m Map[V]) Without(key string) Map[V] {
	if m.find(key) == nil {
		return m
	}
	return Map[V]{join(m.root.split(key)), m.size - 1}
}

// All yields the entries in the order of their keys.
func (m Map[V]) All() iter.Seq2[string, V] { return m.Prefixed("") }

// Prefixed is like All for the keys that begin with a prefix.
func (m Map[V]) Prefixed(prefix string) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) { m.root.walk(prefix, yield) }
}

func (n *node[V]) walk(prefix string, yield func(string, V) bool) (more bool) {
	switch {
	case n == nil:
		return true
	case n.key < prefix:
		return n.right.walk(prefix, yield)
	}
	return n.left.walk(prefix, yield) && strings.HasPrefix(n.key, prefix) && yield(n.key, n.value) && n.right.walk(prefix, yield)
}

// insert adds a node that nothing shares yet, and whose key is new.
func (n *node[V]) insert(added *node[V]) *node[V] {
	switch {
	case n == nil || added.priority > n.priority:
		added.left, added.right = n.split(added.key)
		return added
	case added.key < n.key:
		return n.over(n.left.insert(added), n.right)
	}
	return n.over(n.left, n.right.insert(added))
}

// split returns the trees of the keys below and above a key.
func (n *node[V]) split(key string) (below, above *node[V]) {
	switch {
	case n == nil:
		return nil, nil
	case key < n.key:
		below, above = n.left.split(key)
		return below, n.over(above, n.right)
	case key > n.key:
		below, above = n.right.split(key)
		return n.over(n.left, below), above
	}
	return n.left, n.right
}

func join[V any](below, above *node[V]) *node[V] {
	switch {
	case below == nil:
		return above
	case above == nil:
		return below
	case below.priority > above.priority:
		return below.over(below.left, join(below.right, above))
	}
	return above.over(join(below, above.left), above.right)
}

// over returns a copy of n with other children.
func (n *node[V]) over(left, right *node[V]) *node[V] {
	return &node[V]{n.key, n.value, n.priority, left, right}
}
