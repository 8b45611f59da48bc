//go:build unix

package bench

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"strconv"
)

// rawConn speaks just enough of the NATS protocol to load a server. nats.go spends about as much processor time on a message as a server
// does, so it would limit a server that has several processors. A rawConn allocates nothing for a message.
//
// One goroutine may receive while others write to the socket.
type rawConn struct {
	net.Conn
	in *bufio.Reader
	// replies is what the receiving goroutine has to send. It is written when all input has been handled, and then caughtUp is called.
	replies  []byte
	caughtUp func()
}

// rawMessage is a received message. Its slices are valid until the next one is received.
type rawMessage struct {
	sid         int
	reply, body []byte // the body begins with the headers
	headers     bool
}

// rawBufferBytes is the size of the read buffer, which must hold the largest message.
const rawBufferBytes = 128 << 10

// newRawConn logs in on a socket, and subscribes to the subjects. The sid of each is its index.
func newRawConn(socket net.Conn, subjects ...string) *rawConn {
	c := &rawConn{Conn: socket, caughtUp: func() {}}
	c.in = bufio.NewReaderSize(c, rawBufferBytes)
	c.replies = []byte(`CONNECT {"verbose":false,"protocol":1,"headers":true,"no_responders":true}` + "\r\n")
	for sid, subject := range subjects {
		c.replies = fmt.Appendf(c.replies, "SUB %s %d\r\n", subject, sid)
	}
	return c
}

func appendPublish(dst []byte, subject, reply string, body []byte) []byte {
	return fmt.Appendf(dst, "PUB %s %s %d\r\n%s\r\n", subject, reply, len(body), body)
}

// Read fills the buffer c.in, which calls it only when it has no complete message left.
func (c *rawConn) Read(p []byte) (int, error) {
	if err := c.flush(); err != nil {
		return 0, err
	}
	c.caughtUp()
	return c.Conn.Read(p)
}

func (c *rawConn) flush() (err error) {
	if len(c.replies) > 0 {
		_, err = c.Write(c.replies)
		c.replies = c.replies[:0]
	}
	return err
}

// ack acknowledges a message of a consumer.
func (c *rawConn) ack(m *rawMessage) {
	c.replies = append(c.replies, "PUB "...)
	c.replies = append(c.replies, m.reply...)
	c.replies = append(c.replies, " 4\r\n+ACK\r\n"...)
}

// receive reads the next message into m. A status or an error of JetStream is an error, so that a server gains nothing by refusing work.
func (c *rawConn) receive(m *rawMessage) error {
	for {
		line, err := c.in.ReadSlice('\n')
		switch {
		case err != nil:
			return err
		case bytes.HasPrefix(line, []byte("MSG ")), bytes.HasPrefix(line, []byte("HMSG ")):
			return c.readMessage(line, m)
		case bytes.HasPrefix(line, []byte("PING")):
			c.replies = append(c.replies, "PONG\r\n"...)
		case bytes.HasPrefix(line, []byte("-ERR")):
			return fmt.Errorf("the server says %q", line)
		}
	}
}

// readMessage reads the body that follows "MSG subject sid [reply] size" or "HMSG subject sid [reply] header-size size".
func (c *rawConn) readMessage(line []byte, m *rawMessage) error {
	var storage [6][]byte
	fields := storage[:0]
	for rest := bytes.TrimSpace(line); len(rest) > 0; {
		var field []byte
		if field, rest, _ = bytes.Cut(rest, []byte(" ")); len(field) > 0 {
			fields = append(fields, field)
		}
	}

	withoutReply := 4
	if m.headers = line[0] == 'H'; m.headers {
		withoutReply++
	}
	size, err := strconv.Atoi(string(fields[len(fields)-1]))
	if err == nil && len(fields) >= withoutReply {
		m.sid, err = strconv.Atoi(string(fields[2]))
	}
	if err != nil || len(fields) < withoutReply || size < 0 {
		return fmt.Errorf("the server has sent the malformed line %q", line)
	}
	m.reply = m.reply[:0]
	if len(fields) > withoutReply {
		m.reply = append(m.reply, fields[3]...) // reading the body may overwrite the line
	}

	body, err := c.in.Peek(size + len("\r\n"))
	if err != nil {
		return err
	}
	_, _ = c.in.Discard(len(body)) // it is in the buffer
	m.body = body[:size]
	if m.headers && bytes.HasPrefix(m.body, []byte("NATS/1.0 ")) || bytes.HasPrefix(m.body, []byte(`{"error"`)) {
		return fmt.Errorf("the server answers %q", m.body)
	}
	return nil
}
