package testbed

import (
	"os/exec"
	"runtime"

	"golang.org/x/sys/unix"

	"weir/cmd/internal/servertest/intercept"
)

// start starts a process whose syncs go through the disk until exited is closed. If the kernel cannot do that, the process starts anyway,
// unless its syncs are to be delayed.
func (d *disk) start(cmd *exec.Cmd, exited <-chan struct{}) error {
	started := make(chan error)
	go func() {
		// The child inherits the filter from this thread. A filter cannot be removed, so the thread stays locked and ends with the goroutine.
		runtime.LockOSThread()
		listener, err := intercept.Install(unix.SYS_FSYNC, unix.SYS_FDATASYNC)
		if err := d.setUnsupported(err); err != nil {
			started <- err
			return
		}
		if listener != nil {
			defer listener.Close()
		}

		err = cmd.Start()
		started <- err
		if err != nil {
			return
		}
		if listener != nil {
			intercept.Serve(listener, exited, func(call intercept.Call) {
				d.admit(func() { call.Resume() })
			})
		}
		<-exited // The end of its parent thread would kill the process.
	}()
	return <-started
}

// admit lets a sync go on: after the delay, or when the disk no longer hangs.
func (d *disk) admit(resume func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.hung:
		d.held = append(d.held, resume)
	case d.delay > 0:
		go d.resumeLater(resume) // syncs overlap, as on a network volume
	default:
		resume()
	}
}

// resumeLater sleeps in the kernel, because the timers of an idle Go process are up to a millisecond late.
func (d *disk) resumeLater(resume func()) {
	remaining := unix.NsecToTimespec(int64(d.delay))
	for unix.Nanosleep(&remaining, &remaining) == unix.EINTR {
	}
	resume()
}
