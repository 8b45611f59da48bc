//go:build unix && !linux

package tcp

import (
	"syscall"

	"golang.org/x/sys/unix"
)

func rawRead(fd uintptr, p []byte) (int, error) { return unix.Read(int(fd), p) }

func rawWrite(fd uintptr, p []byte) (int, error) { return unix.Write(int(fd), p) }

// rawWritev writes the buffers one by one, because writev is not available everywhere.
func rawWritev(fd uintptr, _ []syscall.Iovec, buffers [][]byte) (written int, err error) {
	for _, b := range buffers {
		n, err := unix.Write(int(fd), b)
		if err != nil && written > 0 {
			return written, nil // the next call repeats the error
		}
		if err != nil {
			return 0, err
		}
		if written += n; n < len(b) {
			break
		}
	}
	return written, nil
}

// hungUp cannot be determined on this system; the reader notices instead.
func hungUp(uintptr) bool { return false }

// sendStateOf cannot be determined on this system; pings notice a dead client instead.
func sendStateOf(uintptr) sendState { return sendState{} }
