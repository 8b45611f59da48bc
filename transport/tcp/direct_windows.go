package tcp

import (
	"io"
	"math"
	"net"
	"syscall"
)

// direct is not available on Windows, where every write blocks on a goroutine of the connection.
type direct struct{ raw syscall.RawConn }

func (*direct) open(*net.TCPConn) error { return nil }

func (*direct) write([][]byte) (int, error) { return 0, syscall.EAGAIN }

func newDirectReader(sock net.Conn) (io.Reader, error) { return sock, nil }

// hungUp cannot be determined on this system; the reader notices instead.
func hungUp(uintptr) bool { return false }

// descriptorLimit is unlimited: sockets and files do not compete for handles on this system.
func descriptorLimit() uint64 { return math.MaxInt64 }

// sendStateOf cannot be determined on this system; pings notice a dead client instead.
func sendStateOf(uintptr) sendState { return sendState{} }
