//go:build unix

package drill

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// cell is what some instances of an application have noticed in some rounds.
type cell struct {
	tried, failed int
	errors        map[string]int
	// duplicates counts the deliveries of messages that the instance already had. late counts the messages that first reached the instance
	// after their ack_wait, because they had been on their way to it, or reserved for it, when a server failed.
	duplicates, late int
	// stalls has, for each instance and round, the longest time for which the instance waited without any success.
	stalls []time.Duration
}

func (c *cell) add(other cell) {
	c.tried += other.tried
	c.failed += other.failed
	c.duplicates += other.duplicates
	c.late += other.late
	c.stalls = append(c.stalls, other.stalls...)
	for text, n := range other.errors {
		c.countError(text, n)
	}
}

func (c *cell) countError(text string, n int) {
	if c.errors == nil {
		c.errors = map[string]int{}
	}
	c.errors[text] += n
}

func (c cell) longestStall() time.Duration { return percentile(c.stalls, 100) }

// percentile returns a percentile of some times, or 0 if there are none.
func percentile(times []time.Duration, percent int) time.Duration {
	if len(times) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(times))
	return sorted[(len(sorted)*percent+99)/100-1]
}

// meter observes one instance of an application. It is safe for concurrent use.
type meter struct {
	mu           sync.Mutex
	seen         cell          // since the last take, without stalls
	stall        time.Duration // the longest of the waits that have ended since the last take
	waitingSince time.Time     // zero if nothing was begun after lastSuccess
	lastSuccess  time.Time
	outage       time.Time       // the begin of the first outage since the last take, or zero
	messages     map[uint64]bool // all that were ever delivered
	complete     uint64          // messages is known to have all numbers from 1 to this one
}

// begin notes that the application waits for something. Only a success ends that wait.
func (m *meter) begin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waitingSince.IsZero() {
		m.waitingSince = time.Now()
	}
}

// noteOutage notes that an outage begins. An instance that has not recovered from an earlier one goes on counting from that.
func (m *meter) noteOutage() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.outage.IsZero() {
		m.outage = time.Now()
	}
}

// end counts an operation.
func (m *meter) end(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.seen.tried++
	if err != nil {
		m.seen.failed++
		m.seen.countError(err.Error(), 1)
		return
	}
	m.stall = m.longestStall()
	m.waitingSince, m.lastSuccess = time.Time{}, time.Now()
}

// arrived counts a message of a subscriber, which at once waits for the next.
func (m *meter) arrived() {
	m.end(nil)
	m.begin()
}

// delivered is arrived for a message that has a unique number, and a delivery count from its server.
func (m *meter) delivered(number, deliveries uint64) {
	m.arrived()

	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.messages[number]:
		m.seen.duplicates++
	case deliveries > 1 && time.Since(m.outage) > lateAfter:
		m.seen.late++
	}
	if m.messages == nil {
		m.messages = map[uint64]bool{}
	}
	m.messages[number] = true
}

// firstMissing returns the lowest number, from 1 on, of which no message has been delivered.
func (m *meter) firstMissing() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.messages[m.complete+1] {
		m.complete++
	}
	return m.complete + 1
}

// longestStall includes a wait that has not ended. The caller holds the lock.
func (m *meter) longestStall() time.Duration {
	if m.waitingSince.IsZero() {
		return m.stall
	}
	return max(m.stall, time.Since(m.waitingSince))
}

func (m *meter) succeededAfter(t time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lastSuccess.After(t)
}

// errorsSoFar returns the errors since the last take, with their counts.
func (m *meter) errorsSoFar() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.seen.errors)
}

// take returns the figures since the last call.
func (m *meter) take() cell {
	m.mu.Lock()
	defer m.mu.Unlock()

	taken := m.seen
	taken.stalls = []time.Duration{m.longestStall()}
	m.seen = cell{}
	m.stall = 0
	m.outage = time.Time{}
	return taken
}
