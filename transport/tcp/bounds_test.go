package tcp

import (
	"bytes"
	"net"
	"testing"
	"time"

	"weir/transport/wire"
)

// talkative is a socket whose peer has sent input that nothing has read yet.
type talkative struct {
	net.Conn
	input  *bytes.Reader
	output []byte
	// halfClosed is set once the output has ended. unread is what Close found of the input, or -1 before it.
	halfClosed bool
	unread     int
}

func (c *talkative) Read(p []byte) (int, error) { return c.input.Read(p) }
func (c *talkative) Write(p []byte) (int, error) {
	c.output = append(c.output, p...)
	return len(p), nil
}
func (c *talkative) SetReadDeadline(time.Time) error  { return nil }
func (c *talkative) SetWriteDeadline(time.Time) error { return nil }
func (c *talkative) CloseWrite() error                { c.halfClosed = true; return nil }
func (c *talkative) Close() error                     { c.unread = c.input.Len(); return nil }

func TestLingeringAroundItsBound(t *testing.T) {
	for n := lingerBytesMax - 1; n <= lingerBytesMax+1; n++ {
		c := &talkative{input: bytes.NewReader(make([]byte, n)), unread: -1}
		err := newFramed(c, false, true).closeFor(wire.ParseError)
		if err != nil || c.unread != max(n-lingerBytesMax, 0) || !c.halfClosed || !bytes.HasSuffix(c.output, []byte(wire.ParseError.String())) {
			t.Errorf("%d of %d bytes are unread at the close; the peer gets %q, %v", c.unread, n, c.output, err)
		}
	}
}
