//go:build !linux

package tcp

import (
	"net"
	"time"
)

// shortestRoundTrip is known only on Linux.
func shortestRoundTrip(*net.TCPConn) (roundTrip time.Duration, known bool) { return 0, false }
