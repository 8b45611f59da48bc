package tcp

import (
	"net"
	"sync"
	"sync/atomic"
)

// descriptorReserveMax covers the files that the storage keeps open, and the connections between servers.
const descriptorReserveMax = 10 << 10

// DescriptorReserve returns how many file descriptors to keep from clients: a quarter of the process's limit, or as many as files need.
func DescriptorReserve() int { return int(min(descriptorLimit()/4, descriptorReserveMax)) }

// Listen opens a port whose connections leave the highest reserve file descriptors unused. Without that, anybody who can reach the port
// could keep the log from opening its next file, which stops it. Accept closes an excess connection and returns a temporary error.
func Listen(address string, reserve int) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return &listener{TCPListener: l.(*net.TCPListener), reserve: uint64(reserve)}, nil
}

// ListenPrivileged is Listen for a port that must answer when descriptors are short. The connections of all such ports may together use an
// eighth of DescriptorReserve.
func ListenPrivileged(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return &listener{TCPListener: l.(*net.TCPListener), reserve: uint64(DescriptorReserve()), privileged: true}, nil
}

// privileged counts the open connections that use reserved descriptors. Like those, it belongs to the process. Their numbers would say
// nothing, because files take reserved descriptors too.
var privileged atomic.Int64

// privilegedConn is a connection that privileged counts.
type privilegedConn struct {
	*net.TCPConn
	closed sync.Once
}

func (c *privilegedConn) Close() error {
	c.closed.Do(func() { privileged.Add(-1) })
	return c.TCPConn.Close()
}

type listener struct {
	*net.TCPListener
	reserve    uint64
	privileged bool
}

// Accept implements net.Listener. Unless the port is privileged, the connection is a *net.TCPConn.
func (l *listener) Accept() (net.Conn, error) {
	sock, err := l.AcceptTCP()
	if err != nil {
		return nil, err
	}
	// A new socket gets the lowest free descriptor, so a high one means that all below it are in use.
	var descriptor uint64
	if raw, err := sock.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { descriptor = uint64(fd) }) // it only fails for a closed socket
	}
	if descriptor+l.reserve < descriptorLimit() {
		return sock, nil
	}
	if l.privileged {
		if privileged.Add(1) <= int64(l.reserve/8) {
			return &privilegedConn{TCPConn: sock}, nil
		}
		privileged.Add(-1)
	}
	_ = sock.Close() // nothing was promised to the client
	return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: reserveError{}}
}

// reserveError reports a connection that would have used a reserved descriptor.
type reserveError struct{}

// Error implements error.
func (reserveError) Error() string {
	return "too many open files: the remaining ones are reserved for the storage; raise the limit (ulimit -n)"
}

// Temporary makes an HTTP server keep accepting.
func (reserveError) Temporary() bool { return true }
