//go:build unix

package testbed

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"

	"weir/model/jsapi"
)

// Message is a kind of message that LossyProxies can lose.
type Message string

// The kinds of messages. Each confirms something, so its loss makes the other side repeat what has already been done.
const (
	// PubAck tells a publisher that its message is stored.
	PubAck Message = "PubAck"
	// Ack tells a server that a worker has finished a message.
	Ack Message = "ack"
)

// LossyProxies stand between NATS clients and the servers, one for each server, and lose a message on request.
type LossyProxies struct {
	proxies []*Proxy

	mu      sync.Mutex
	waiting map[Message]*loss
}

// loss is a call of Lose that waits for its message.
type loss struct {
	skip int
	lost chan string // has room for the description of the message
}

// NewLossyProxies listens on free loopback ports. The servers must not advertise their own addresses, or clients would reconnect to those.
func NewLossyProxies(servers []*Server) (*LossyProxies, error) {
	l := &LossyProxies{waiting: map[Message]*loss{}}
	for _, s := range servers {
		proxy, err := newFilteringProxy(Loopback(0), s.Client, func(from io.Reader) io.Reader { return l.filter(from, s.Name) })
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l.proxies = append(l.proxies, proxy)
	}
	return l, nil
}

// URLs returns the URLs for clients, separated by commas.
func (l *LossyProxies) URLs() string {
	var urls []string
	for _, proxy := range l.proxies {
		urls = append(urls, "nats://"+proxy.Address())
	}
	return strings.Join(urls, ",")
}

// Close ends all connections and stops listening.
func (l *LossyProxies) Close() (err error) {
	for _, proxy := range l.proxies {
		err = errors.Join(err, proxy.Close())
	}
	return err
}

// Lose lets skip messages of a kind pass, and breaks the connection of the next one, so that neither that message nor anything behind it
// arrives. It describes the lost message, or returns false if ctx ends first. Calls for the same kind must not overlap.
func (l *LossyProxies) Lose(ctx context.Context, kind Message, skip int) (description string, ok bool) {
	lost := make(chan string, 1)
	l.mu.Lock()
	l.waiting[kind] = &loss{skip: skip, lost: lost}
	l.mu.Unlock()

	select {
	case description = <-lost:
		return description, true
	case <-ctx.Done():
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.waiting, kind)
	// A message may have been lost just as ctx ended.
	close(lost)
	description, ok = <-lost
	return description, ok
}

// loses counts a message, and reports whether a call of Lose has waited for it.
func (l *LossyProxies) loses(m confirmation, server string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := l.waiting[m.kind]
	if next == nil {
		return false
	}
	if next.skip > 0 {
		next.skip--
		return false
	}
	delete(l.waiting, m.kind)
	next.lost <- fmt.Sprintf("%s: the connection breaks, and the %s of %s %d is lost", server, m.kind, m.stream, m.seq)
	return true
}

func (l *LossyProxies) filter(from io.Reader, server string) io.Reader {
	return &lossyReader{from: bufio.NewReaderSize(from, chunkMax), proxies: l, server: server}
}

// lossyReader reads one direction of a NATS connection, and returns io.EOF in place of a lost message. It passes on what it does not
// understand, so that the client gets the server's own error.
type lossyReader struct {
	from    *bufio.Reader
	proxies *LossyProxies
	server  string

	// What has not been returned yet of the current operation: its first part, and the number of bytes that are still in from.
	head []byte
	rest int
}

// Read implements io.Reader.
func (r *lossyReader) Read(data []byte) (int, error) {
	if len(r.head) == 0 && r.rest == 0 {
		if err := r.nextOperation(); err != nil {
			return 0, err
		}
	}
	if len(r.head) > 0 {
		n := copy(data, r.head)
		r.head = r.head[n:]
		return n, nil
	}
	n, err := r.from.Read(data[:min(len(data), r.rest)])
	r.rest -= n
	return n, err
}

// nextOperation reads a control line, and also the body if that is small enough to be a confirmation.
func (r *lossyReader) nextOperation() error {
	line, err := r.from.ReadSlice('\n')
	if len(line) == 0 {
		return err
	}
	r.head = bytes.Clone(line)

	fields := strings.Fields(string(line))
	size := bodySize(fields)
	if size == 0 || size > chunkMax {
		r.rest = size
		return nil
	}

	body := make([]byte, size)
	if _, err := io.ReadFull(r.from, body); err != nil {
		return err
	}
	if r.proxies.loses(parseConfirmation(fields, body), r.server) {
		return io.EOF
	}
	r.head = append(r.head, body...)
	return nil
}

// bodySize returns the number of bytes that follow a control line, including their CRLF.
func bodySize(fields []string) int {
	if len(fields) < 3 {
		return 0
	}
	switch strings.ToUpper(fields[0]) {
	case "PUB", "HPUB", "MSG", "HMSG":
		if size, err := strconv.ParseUint(fields[len(fields)-1], 10, 30); err == nil {
			return int(size) + len("\r\n")
		}
	}
	return 0
}

// confirmation is a PubAck or an ack of a stream's message. It is zero for any other operation.
type confirmation struct {
	kind   Message
	stream string
	seq    uint64
}

func parseConfirmation(fields []string, body []byte) confirmation {
	verb := strings.ToUpper(fields[0])
	if verb == "HPUB" {
		_, body, _ = bytes.Cut(body, []byte("\r\n\r\n"))
	}
	body = bytes.TrimSpace(body)

	switch verb {
	case "PUB", "HPUB":
		reply, toConsumer := jsapi.ParseAckReply(fields[1])
		finishes := len(body) == 0 || bytes.HasPrefix(body, []byte("+ACK")) || bytes.HasPrefix(body, []byte("+NXT"))
		if toConsumer && finishes {
			return confirmation{Ack, reply.Stream, reply.StreamSeq}
		}
	case "MSG":
		var ack struct {
			Stream string
			Seq    uint64
		}
		// The payload of a delivery may look like a PubAck, but a delivery has a reply subject.
		hasReply := len(fields) > 4
		if !hasReply && json.Unmarshal(body, &ack) == nil && ack.Stream != "" && ack.Seq > 0 {
			return confirmation{PubAck, ack.Stream, ack.Seq}
		}
	}
	return confirmation{}
}
