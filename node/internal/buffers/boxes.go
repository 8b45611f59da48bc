package buffers

// Boxes lends heap copies of values to calls that may nest. A pointer to a local variable that is passed to an interface method
// would allocate with every call. There are as many boxes as calls have been nested. The zero value is ready to use.
type Boxes[T any] struct{ free []*T }

// Get returns a box that holds v. It is valid until Put.
func (b *Boxes[T]) Get(v T) *T {
	box := b.Zero()
	*box = v
	return box
}

// Zero is Get for the zero value. To set a few fields of the box is cheaper than to copy a large value.
func (b *Boxes[T]) Zero() (box *T) {
	last := len(b.free) - 1
	if last < 0 {
		return new(T)
	}
	box, b.free = b.free[last], b.free[:last]
	return box
}

// Put takes a box back. It clears it, so that the value does not keep memory alive.
func (b *Boxes[T]) Put(box *T) {
	var zero T
	*box = zero
	b.free = append(b.free, box)
}
