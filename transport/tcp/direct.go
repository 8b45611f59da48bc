//go:build unix

package tcp

import (
	"errors"
	"io"
	"math"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// direct performs non-blocking writes. It is not safe for concurrent use. Its fields carry the argument and results of one reused closure,
// so that a write does not allocate.
type direct struct {
	raw     syscall.RawConn
	buffers [][]byte
	vector  [VectorMax]syscall.Iovec
	written int
	err     error
	try     func(fd uintptr) bool
}

func (d *direct) open(sock *net.TCPConn) (err error) {
	d.raw, err = sock.SyscallConn()
	d.try = d.writeFD
	return err
}

// write writes up to VectorMax buffers and returns the byte count, or EAGAIN. An expired deadline, left over from a blocking write, is also
// reported as EAGAIN, because the next blocking write resets it.
func (d *direct) write(buffers [][]byte) (int, error) {
	d.buffers, d.written, d.err = buffers[:min(len(buffers), VectorMax)], 0, nil
	if err := d.raw.Write(d.try); err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, unix.EAGAIN
		}
		return 0, err
	}
	return d.written, d.err
}

// writeFD is the callback of write. It always returns true, so the runtime never waits for the socket.
func (d *direct) writeFD(fd uintptr) bool {
	for {
		var n int
		var err error
		if len(d.buffers) == 1 {
			n, err = rawWrite(fd, d.buffers[0])
		} else {
			n, err = rawWritev(fd, d.vector[:], d.buffers)
		}
		if err == unix.EINTR {
			continue
		}
		d.written, d.err = max(n, 0), err
		return true
	}
}

// directReader reads with raw system calls. It is not safe for concurrent use.
type directReader struct {
	raw    syscall.RawConn
	buffer []byte
	read   int
	err    error
	try    func(fd uintptr) bool
}

// newDirectReader returns a directReader for a plain TCP socket, and any other connection unchanged.
func newDirectReader(sock net.Conn) (io.Reader, error) {
	plain, ok := sock.(*net.TCPConn)
	if !ok {
		return sock, nil
	}
	raw, err := plain.SyscallConn()
	if err != nil {
		return nil, err
	}
	d := &directReader{raw: raw}
	d.try = d.readFD
	return d, nil
}

// Read implements io.Reader.
func (d *directReader) Read(p []byte) (int, error) {
	d.buffer, d.read, d.err = p, 0, nil
	err := d.raw.Read(d.try)
	d.buffer = nil
	if err == nil {
		err = d.err
	}
	if err == nil && d.read == 0 && len(p) > 0 {
		err = io.EOF
	}
	return d.read, err
}

// readFD is the callback of Read. Returning false makes the runtime wait for the socket.
func (d *directReader) readFD(fd uintptr) bool {
	for {
		n, err := rawRead(fd, d.buffer)
		switch err {
		case unix.EINTR:
			continue
		case unix.EAGAIN:
			return false
		}
		d.read, d.err = max(n, 0), err
		return true
	}
}

// descriptorLimit returns the number of file descriptors that the process may have.
func descriptorLimit() uint64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt64
	}
	return min(uint64(limit.Cur), math.MaxInt64)
}
