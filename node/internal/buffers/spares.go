package buffers

// SparesMax bounds the objects in a Spares.
const SparesMax = 1024

// Spares keeps the objects of finished requests for later ones. Unlike Boxes, it suits an object that outlasts the call that took it, and
// whose callbacks and buffers are worth keeping. An object need not come back. The zero value is empty.
type Spares[T any] struct{ free []*T }

// Take removes and returns the object that came last, or returns nil if there is none.
func (s *Spares[T]) Take() (object *T) {
	if last := len(s.free) - 1; last >= 0 {
		object, s.free[last] = s.free[last], nil
		s.free = s.free[:last]
	}
	return object
}

// Put gives up an object to which nothing refers any more. The caller clears it first, so that it keeps no other memory alive.
func (s *Spares[T]) Put(object *T) {
	if len(s.free) < SparesMax {
		s.free = append(s.free, object)
	}
}
