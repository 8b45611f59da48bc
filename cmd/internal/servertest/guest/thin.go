//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A thin volume takes space from a pool when a place is first written. The file system does not know when the pool runs out, so it accepts
// writes into the page cache, and their writeback fails. Linux then takes those pages for clean. On ext4 under Linux 6.12, even writing and
// syncing them again does not make them durable.

// chunkBytes is the unit in which a pool gives space.
const chunkBytes = 4096

// pool is the space behind a disk. It has enough unless exhausted is set.
type pool struct {
	exhausted atomic.Bool

	mu        sync.Mutex
	allocated [diskBytes / chunkBytes]bool
}

// allocate provides the space for a write, and reports whether it could.
func (p *pool) allocate(e extent) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	chunks := p.allocated[e.start/chunkBytes : (e.end+chunkBytes-1)/chunkBytes]
	if p.exhausted.Load() && slices.Contains(chunks, false) {
		return false
	}
	for i := range chunks {
		chunks[i] = true
	}
	return true
}

// release makes the next write to each chunk that lies wholly in an extent need new space. The data stays readable, as it does in a chunk
// that is shared with a snapshot.
func (p *pool) release(e extent) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for i := (e.start + chunkBytes - 1) / chunkBytes; i < e.end/chunkBytes; i++ {
		p.allocated[i] = false
	}
}

// messagesWithoutSpace is how many messages are acknowledged during a shortage that spares the log.
const messagesWithoutSpace = 100

// shortage is one way to get through a time without space in the pool.
type shortage struct {
	name string
	// failsLog makes the files of the log need new space. Otherwise they have their space, so that messages are still acknowledged.
	failsLog bool
	// reads demands that the newest messages can be read before the pool is extended, unless try_start has reported a failure.
	reads bool
	// during and after are the calls of scripts/servers before and after the pool is extended.
	during, after string
}

var shortages = []shortage{
	{name: "restart after the shortage", during: "stop KILL 1", after: "start"},
	{name: "no restart", reads: true, during: "true", after: "restart_if_log_failed; healthy"},
	{name: "restart during the shortage", reads: true, during: "stop KILL 1; try_start", after: "restart_if_log_failed; start"},
	{name: "failure of the log", failsLog: true, during: "stop TERM 1; try_start", after: "restart_if_log_failed; start"},
}

// exhaustPool lets the thin volume of a single server run out under load, and extends the pool again. After more messages, a kill and an
// unmount show whether the server has relied on pages that only the cache had.
func (t *trial) exhaustPool(round int) (string, error) {
	s, d := shortages[round%len(shortages)], t.machine.disks[0]
	before := d.failed.Load()

	remarks, err := t.endure(s)
	if err != nil {
		return "", fmt.Errorf("%s: %w", s.name, err)
	}
	what := fmt.Sprintf("%s, %d writes refused", s.name, d.failed.Load()-before)
	for remark := range strings.Lines(remarks) {
		what += ", " + strings.TrimSpace(remark)
	}

	_, err = t.servers("stop KILL 1; detach")
	return what, err
}

// endure takes the server through a shortage, and gives it more messages afterwards. It returns what the scripts have printed.
func (t *trial) endure(s shortage) (remarks string, err error) {
	if err := t.preparePool(s); err != nil {
		return "", err
	}

	pool := &t.machine.disks[0].pool
	if err := t.loadWithoutSpace(s); err != nil {
		return "", err
	}
	during, err := t.servers(s.during)
	if err != nil {
		return "", err
	}
	if serves := s.reads && during == ""; serves {
		if err := t.clients.readNewest(2 * messagesWithoutSpace); err != nil {
			return "", fmt.Errorf("without space: %w", err)
		}
	}

	pool.exhausted.Store(false)
	after, err := t.servers(s.after)
	if err != nil {
		return "", err
	}

	// A hole in the log matters only until the next checkpoint, and any other hole only from then on.
	messages := 2000
	if s.failsLog {
		messages = 50
	}
	return strings.TrimSpace(during + "\n" + after), t.clients.load(messages)
}

// preparePool decides which places of the disk have space when the shortage begins.
func (t *trial) preparePool(s shortage) error {
	// The streams get their files first. Trimming returns the space of removed files, which the file system would otherwise use again.
	if err := t.clients.load(100); err != nil {
		return err
	}
	if _, err := t.servers("sleep 1; trim; forget_complaints"); err != nil {
		return err
	}

	segments, err := t.extents(1, "seg")
	pool := &t.machine.disks[0].pool
	for _, e := range segments {
		if s.failsLog {
			pool.release(e)
		} else {
			pool.allocate(e)
		}
	}
	return err
}

// loadWithoutSpace exhausts the pool under load, and waits until the server reports the failure that the shortage aims at.
func (t *trial) loadWithoutSpace(s shortage) error {
	err := t.clients.during(func() error {
		t.machine.disks[0].pool.exhausted.Store(true)
		if s.failsLog {
			_, err := t.servers("await_failed_log")
			return err
		}

		// So few messages usually fit into the files that the log has. If they do not, the log fails too, and no more are acknowledged.
		deadline := time.Now().Add(requestTimeout)
		return t.clients.await(messagesWithoutSpace, func() bool { return time.Now().After(deadline) })
	})
	if err != nil || s.failsLog {
		return err
	}

	_, err = t.servers("await_failed_checkpoint " + unlimited)
	return err
}
