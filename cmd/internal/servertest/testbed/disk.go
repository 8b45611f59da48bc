//go:build unix

package testbed

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

// disk holds the syncs of a server's processes back while it hangs. It is safe for concurrent use.
type disk struct {
	// delay is added to each sync. It does not change.
	delay time.Duration

	mu sync.Mutex
	// unsupported is why the syncs of the current process cannot be held.
	unsupported error
	hung        bool
	// held has a function for each sync that waits, which lets it go on.
	held []func()
}

// HangDisk makes every fsync and fdatasync of the server wait, or lets them go on. The process keeps running, and can read and write. It
// needs Options.HangingDisks and Linux 5.5.
func (s *Server) HangDisk(on bool) error {
	if on && !s.cluster.options.HangingDisks {
		return errors.ErrUnsupported
	}
	return s.disk.hang(on)
}

func (d *disk) hang(on bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if on && d.unsupported != nil {
		// Not wrapped: ENOSYS counts as errors.ErrUnsupported, for which a fault is skipped in silence.
		return fmt.Errorf("disks cannot hang here; that needs the seccomp notifications of Linux 5.5: %v", d.unsupported)
	}

	d.hung = on
	if !on {
		for _, resume := range d.held {
			resume()
		}
		d.held = nil
	}
	return nil
}

// setUnsupported notes why syncs cannot be held, or nil. It returns an error if the process must not start without that.
func (d *disk) setUnsupported(reason error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unsupported = reason
	if reason != nil && d.delay > 0 {
		return fmt.Errorf("syncs cannot be delayed here; that needs the seccomp notifications of Linux 5.5: %w", reason)
	}
	return nil
}

func (d *disk) hangs() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hung
}
