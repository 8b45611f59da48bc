package meta

// branches maps tokens to the children of a claim. Most claims have one child, which needs no allocation. The zero value is empty.
type branches struct {
	token string
	first *claim // the child for token, or nil
	rest  map[string]*claim
}

// len returns the number of children.
func (b *branches) len() int {
	if b.first == nil {
		return len(b.rest)
	}
	return len(b.rest) + 1
}

// get returns the child for a token, or nil.
func (b *branches) get(token string) *claim {
	if b.first != nil && b.token == token {
		return b.first
	}
	return b.rest[token]
}

// add adds the child for a token that has none.
func (b *branches) add(token string, child *claim) {
	switch {
	case b.first == nil:
		b.token, b.first = token, child
	case b.rest == nil:
		b.rest = map[string]*claim{token: child}
	default:
		b.rest[token] = child
	}
}

// delete removes the child for a token, if there is one.
func (b *branches) delete(token string) {
	if b.token == token {
		b.token, b.first = "", nil
	}
	delete(b.rest, token)
}

// any reports whether f is true for a child. The children are visited in no particular order.
func (b *branches) any(f func(token string, child *claim) bool) bool {
	if b.first != nil && f(b.token, b.first) {
		return true
	}
	for token, child := range b.rest { // order-free: one find is as good as another
		if f(token, child) {
			return true
		}
	}
	return false
}
