package intercept

import (
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// notification is struct seccomp_notif, and response is struct seccomp_notif_resp.
type (
	notification struct {
		id        uint64
		thread, _ uint32
		number, _ uint32
		_         uint64
		args      [6]uint64
	}
	response struct {
		id    uint64
		_     [12]byte
		flags uint32
	}
)

// stopPollMillis is how often Serve looks whether it should stop, while no call arrives.
const stopPollMillis = 200

// Install intercepts the system calls with the given numbers, for the calling thread and for all programs that the thread starts. It returns
// the listener for Serve. The filter cannot be removed, so the caller must have locked its thread, and must never unlock it.
func Install(numbers ...uint32) (listener *os.File, err error) {
	// Linux 5.0 to 5.4 report system calls, but cannot let them go on.
	var major, minor int
	release, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	if _, err := fmt.Sscanf(string(release), "%d.%d", &major, &minor); err == nil && major == 5 && minor < 5 {
		return nil, fmt.Errorf("this is Linux %d.%d", major, minor)
	}

	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // loads the number of the system call
	for i, number := range numbers {
		toLast := uint8(len(numbers) - i)
		filter = append(filter, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: number, Jt: toLast})
	}
	filter = append(filter,
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
	)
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

// Call is a system call that waits for Resume. If a signal interrupts the wait, the call is reported again.
type Call struct {
	// Thread is the id of the calling thread.
	Thread int
	Number uint32
	Args   [6]uint64

	id       uint64
	listener *os.File
}

// Resume lets the kernel carry out the call. It reports false if the caller no longer waits, because it was interrupted or killed. Any
// goroutine may call it, even after the listener has been closed.
func (c Call) Resume() bool {
	return ioctl(c.listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response{id: c.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}))
}

// Serve passes each intercepted call to handle, until stop is closed or the kernel says that no thread has the filter any more.
func Serve(listener *os.File, stop <-chan struct{}, handle func(Call)) {
	poll := []unix.PollFd{{Fd: int32(listener.Fd()), Events: unix.POLLIN}}
	for {
		select {
		case <-stop:
			return
		default:
		}

		if ready, _ := unix.Poll(poll, stopPollMillis); ready <= 0 {
			continue
		}
		if poll[0].Revents&unix.POLLHUP != 0 {
			return
		}
		// This fails if a signal has interrupted the call.
		var n notification
		if ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n)) {
			handle(Call{Thread: int(n.thread), Number: n.number, Args: n.args, id: n.id, listener: listener})
		}
	}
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
