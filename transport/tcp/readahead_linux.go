package tcp

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// shortestRoundTrip returns the shortest round trip that the kernel has measured on a socket.
func shortestRoundTrip(sock *net.TCPConn) (roundTrip time.Duration, known bool) {
	raw, err := sock.SyscallConn()
	if err != nil {
		return 0, false
	}

	err = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			roundTrip = time.Duration(info.Min_rtt) * time.Microsecond
		}
	})
	return roundTrip, err == nil && roundTrip > 0
}
