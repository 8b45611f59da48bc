package testbed

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A seccomp filter makes the kernel ask this process before each sync of a server; see seccomp_unotify(2). That works with any binary on
// any file system, and needs no privileges.

// notification is struct seccomp_notif, and response is struct seccomp_notif_resp.
type (
	notification struct {
		id uint64
		_  [72]byte
	}
	response struct {
		id    uint64
		_     [12]byte
		flags uint32
	}
)

// exitPollMillis is how often the supervisor of an idle process looks whether that has exited.
const exitPollMillis = 200

// start starts a process whose syncs go through the disk until exited is closed. If the kernel cannot do that, the process starts anyway,
// unless its syncs are to be delayed.
func (d *disk) start(cmd *exec.Cmd, exited <-chan struct{}) error {
	started := make(chan error)
	go func() {
		// The child inherits the filter from this thread. A filter cannot be removed, so the thread stays locked and ends with the goroutine.
		runtime.LockOSThread()
		listener, err := interceptSyncs()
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
			d.supervise(listener, exited)
		}
		<-exited // The end of its parent thread would kill the process.
	}()
	return <-started
}

// interceptSyncs installs the filter on the calling thread, and returns the file that reports syncs.
func interceptSyncs() (*os.File, error) {
	// Linux 5.0 to 5.4 report system calls, but cannot let them go on.
	var major, minor int
	release, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	if _, err := fmt.Sscanf(string(release), "%d.%d", &major, &minor); err == nil && major == 5 && minor < 5 {
		return nil, fmt.Errorf("this is Linux %d.%d", major, minor)
	}

	const jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: jumpIfEqual, K: unix.SYS_FSYNC, Jt: 2},
		{Code: jumpIfEqual, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return nil, err
	}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return nil, errno
	}
	return os.NewFile(fd, "seccomp"), nil
}

// supervise answers the kernel until the process has exited.
func (d *disk) supervise(listener *os.File, exited <-chan struct{}) {
	fd := listener.Fd()
	for {
		select {
		case <-exited:
			return
		default:
		}

		if ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, exitPollMillis); ready <= 0 {
			continue
		}
		// This fails if a signal has interrupted the sync, which is then reported anew.
		var n notification
		if ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n)) {
			d.admit(func() {
				ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}))
			})
		}
	}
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

// ioctl reports whether a request has succeeded. The file may have been closed.
func ioctl(file *os.File, request uintptr, argument unsafe.Pointer) bool {
	raw, err := file.SyscallConn()
	if err != nil {
		return false
	}

	errno := unix.EINTR
	err = raw.Control(func(fd uintptr) {
		for errno == unix.EINTR {
			_, _, errno = unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(argument))
		}
	})
	return err == nil && errno == 0
}
