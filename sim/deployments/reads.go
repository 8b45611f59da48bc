package deployments

import (
	"bytes"
	"net"
	"time"

	"github.com/nats-io/nats.go"
)

// A library keeps deliveries in a buffer until a slow worker takes them. The rules need to know when each has come over the connection,
// because no later outage can lose it.

// noteReads is an option that notes when the connection of a worker gets each delivery.
func (w *worker) noteReads(o *nats.Options) error {
	o.CustomDialer = readingDialer{o.CustomDialer, func(line []byte) {
		if at := bytes.Index(line, []byte(" $JS.ACK.")); at >= 0 {
			reply, _, _ := bytes.Cut(line[at+1:], []byte(" "))
			w.run.record(func() { w.reads[string(reply)] = time.Now() })
		}
	}}
	return nil
}

// readingDialer calls read with each line that its connections get.
type readingDialer struct {
	nats.CustomDialer
	read func(line []byte)
}

// Dial implements nats.CustomDialer.
func (d readingDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := d.CustomDialer.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &readingConn{Conn: conn, read: d.read}, nil
}

type readingConn struct {
	net.Conn
	read func(line []byte)
	// begun is the line whose end has yet to come.
	begun []byte
}

// Read implements net.Conn.
func (c *readingConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	for part := range bytes.Lines(buffer[:n]) {
		if c.begun = append(c.begun, part...); part[len(part)-1] == '\n' {
			c.read(c.begun)
			c.begun = c.begun[:0]
		}
	}
	return n, err
}
