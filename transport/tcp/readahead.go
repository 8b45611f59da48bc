package tcp

import (
	"net"
	"time"
)

// A receive buffer of readAheadBytes carries several hundred megabytes a second over a round trip of nearRoundTrip.
const (
	readAheadBytes = 256 << 10
	nearRoundTrip  = 500 * time.Microsecond
)

// limitReadAhead gives the socket of a nearby peer a receive buffer of a fixed size. The kernel would grow it to many megabytes within the
// first burst, before any pause. For a client that outruns the server they are only a queue, in which its publishes use up their timeouts.
func limitReadAhead(sock *net.TCPConn) {
	if roundTrip, known := shortestRoundTrip(sock); known && roundTrip <= nearRoundTrip {
		_ = sock.SetReadBuffer(readAheadBytes) // if the socket is broken, the first read says so
	}
}
