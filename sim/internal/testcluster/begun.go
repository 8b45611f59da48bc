package testcluster

import (
	"slices"
	"sync"
	"time"
)

// instant is more than the virtual time that a few calls of a Cluster take, and less than any message takes to travel.
const instant = int64(time.Microsecond)

// begunFaults counts the faults that have begun. A schedule may have faults that begin together with Play. If Heal or the end of the test
// follows at once, no application has run under them, so they do not count. It is safe for concurrent use.
type begunFaults struct {
	mu sync.Mutex
	// certain counts the faults that the test has injected itself, or that have met a message.
	certain int
	// scheduled has the times at which the other faults began.
	scheduled []int64
}

func (b *begunFaults) addCertain() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.certain++
}

func (b *begunFaults) addScheduled(now int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.scheduled = append(b.scheduled, now)
}

// heal forgets the scheduled faults that have only just begun.
func (b *begunFaults) heal(now int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.scheduled = b.lasted(now)
}

func (b *begunFaults) count(now int64) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.certain + len(b.lasted(now))
}

func (b *begunFaults) lasted(now int64) []int64 {
	n, _ := slices.BinarySearch(b.scheduled, now-instant)
	return b.scheduled[:n]
}

// FaultsBegun implements weirtest.Cluster.FaultsBegun.
func (c *Cluster) FaultsBegun() (n int) {
	for _, site := range c.withSites() {
		n += site.begun.count(c.elapsed())
	}
	return n
}
