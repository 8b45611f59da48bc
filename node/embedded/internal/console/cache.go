package console

import (
	"sync"
	"time"
)

// A value serves all viewers for a second. One that was slow to collect serves for longer, so that viewers cost a bounded share of a processor.
const (
	shortestReuse = time.Second
	longestReuse  = 10 * time.Second
	reuseFactor   = 20
)

// cache holds a value that is expensive to collect. The zero value is empty.
type cache[T any] struct {
	mu      sync.Mutex
	value   T
	expires time.Time
}

// get returns the value, which the caller must not modify.
func (c *cache[T]) get(now func() time.Time, collect func() T) T {
	c.mu.Lock()
	defer c.mu.Unlock()

	if begin := now(); !begin.Before(c.expires) {
		c.value = collect()
		end := now()
		c.expires = end.Add(min(max(reuseFactor*end.Sub(begin), shortestReuse), longestReuse))
	}
	return c.value
}

// expire has the next call of get collect a new value.
func (c *cache[T]) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expires = time.Time{}
}

// release frees an expired value.
func (c *cache[T]) release(now time.Time) {
	if !c.mu.TryLock() {
		return // it is in use
	}
	defer c.mu.Unlock()

	if !now.Before(c.expires) {
		var none T
		c.value, c.expires = none, time.Time{}
	}
}
