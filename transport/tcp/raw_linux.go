package tcp

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Calls on non-blocking sockets return immediately, so they bypass the scheduler. After an idle period it would first wake sysmon, which
// costs more than the call.

func rawRead(fd uintptr, p []byte) (int, error) {
	return rawResult(syscall.RawSyscall(syscall.SYS_READ, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p))))
}

func rawWrite(fd uintptr, p []byte) (int, error) {
	return rawResult(syscall.RawSyscall(syscall.SYS_WRITE, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p))))
}

// rawWritev writes buffers with one system call. vector is scratch space with room for all of them.
func rawWritev(fd uintptr, vector []syscall.Iovec, buffers [][]byte) (int, error) {
	for i, b := range buffers {
		vector[i].Base = unsafe.SliceData(b)
		vector[i].SetLen(len(b))
	}
	n, err := rawResult(syscall.RawSyscall(syscall.SYS_WRITEV, fd, uintptr(unsafe.Pointer(unsafe.SliceData(vector))), uintptr(len(buffers))))
	clear(vector[:len(buffers)])
	return n, err
}

func rawResult(n, _ uintptr, errno syscall.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// hungUp reports whether the kernel has seen the peer close the socket. Unread data may remain.
func hungUp(fd uintptr) bool {
	look := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
	n, err := unix.Poll(look[:], 0)
	return err == nil && n > 0
}

// sendStateOf asks the kernel about the output of a socket.
func sendStateOf(fd uintptr) sendState {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return sendState{}
	}
	return sendState{
		waiting:  info.Unacked > 0 || info.Notsent_bytes > 0,
		attempts: int(info.Retransmits) + int(info.Probes),
		sinceAck: time.Duration(info.Last_ack_recv) * time.Millisecond,
	}
}
