package models

// tree is an immutable sorted set of messages; nil is the empty set. It is a treap whose priorities are hashes of the sequences, so equal
// sets have the same shape, and a change copies only one path.
type tree struct {
	message     *message
	left, right *tree
	count       int32
	hash        uint32
}

// sortKey is the place of a message in a tree.
type sortKey struct {
	name string
	seq  uint64
}

func (k sortKey) before(other sortKey) bool {
	if k.name == other.name {
		return k.seq < other.seq
	}
	return k.name < other.name
}

// order says how a tree is sorted. All calls on one tree must pass the same.
type order func(*message) sortKey

func bySeq(m *message) sortKey     { return sortKey{"", m.seq} }
func bySubject(m *message) sortKey { return sortKey{m.Subject, m.seq} }
func byInput(m *message) sortKey   { return sortKey{m.Input, m.seq} }
func byID(m *message) sortKey      { return sortKey{m.MsgID, m.seq} }

func priority(m *message) uint64 { return mix(0, m.seq) }

func node(left *tree, m *message, right *tree) *tree {
	return &tree{
		message: m, left: left, right: right,
		count: int32(left.len() + 1 + right.len()), hash: uint32(left.sum() + mix(m.seq, m.ID) + right.sum()),
	}
}

func (t *tree) len() int {
	if t == nil {
		return 0
	}
	return int(t.count)
}

// sum returns a hash of the set.
func (t *tree) sum() uint64 {
	if t == nil {
		return 0
	}
	return uint64(t.hash)
}

// rank returns the number of messages before a key.
func (t *tree) rank(k sortKey, by order) (n int) {
	for t != nil {
		if by(t.message).before(k) {
			n += t.left.len() + 1
			t = t.right
		} else {
			t = t.left
		}
	}
	return n
}

// nth returns the message with a rank, or nil.
func (t *tree) nth(n int) *message {
	for t != nil {
		switch before := t.left.len(); {
		case n < before:
			t = t.left
		case n > before:
			t, n = t.right, n-before-1
		default:
			return t.message
		}
	}
	return nil
}

// with adds a message that is not in the set.
func (t *tree) with(m *message, by order) *tree {
	switch {
	case t == nil || priority(m) > priority(t.message):
		left, right := t.split(by(m), by)
		return node(left, m, right)
	case by(m).before(by(t.message)):
		return node(t.left.with(m, by), t.message, t.right)
	default:
		return node(t.left, t.message, t.right.with(m, by))
	}
}

// without removes a message that is in the set.
func (t *tree) without(m *message, by order) *tree {
	switch {
	case t.message.seq == m.seq:
		return join(t.left, t.right)
	case by(m).before(by(t.message)):
		return node(t.left.without(m, by), t.message, t.right)
	default:
		return node(t.left, t.message, t.right.without(m, by))
	}
}

// split returns the messages before a key, and the others.
func (t *tree) split(k sortKey, by order) (left, right *tree) {
	if t == nil {
		return nil, nil
	}
	if by(t.message).before(k) {
		left, right = t.right.split(k, by)
		return node(t.left, t.message, left), right
	}
	left, right = t.left.split(k, by)
	return left, node(right, t.message, t.right)
}

// join is the inverse of split.
func join(left, right *tree) *tree {
	switch {
	case left == nil:
		return right
	case right == nil:
		return left
	case priority(left.message) > priority(right.message):
		return node(left.left, left.message, join(left.right, right))
	default:
		return node(join(left, right.left), right.message, right.right)
	}
}

func (t *tree) equal(other *tree) bool {
	if t == other || t == nil || other == nil {
		return t == other
	}
	return t.message.equal(other.message) && t.left.equal(other.left) && t.right.equal(other.right)
}
