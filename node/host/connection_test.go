package host

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/spec/ident"
	"weir/transport/wire"
)

// talker is a client that speaks the raw protocol.
type talker struct {
	tb    testing.TB
	conn  net.Conn
	lines *bufio.Reader
}

// talk connects a client and sends its first protocol text.
func talk(tb testing.TB, h *Host, first string) *talker {
	tb.Helper()
	return talkAs(tb, h, "", first)
}

// talkAs is talk for a user without a password.
func talkAs(tb testing.TB, h *Host, user, first string) *talker {
	tb.Helper()
	conn, err := net.Dial("tcp", h.Addr().String())
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = conn.Close() })
	c := &talker{tb: tb, conn: conn, lines: bufio.NewReaderSize(conn, 1<<16)}
	c.say("CONNECT {\"user\":\"" + user + "\",\"verbose\":false,\"pedantic\":false,\"headers\":true,\"no_responders\":true}\r\n" + first + "PING\r\n")
	for line := ""; line != "PONG\r\n"; {
		line = c.line()
	}
	return c
}

func (c *talker) say(text string) {
	if _, err := io.WriteString(c.conn, text); err != nil {
		c.tb.Error(err)
	}
}

func (c *talker) line() string {
	line, err := c.lines.ReadString('\n')
	if err != nil {
		c.tb.Errorf("read: %v", err)
		return "PONG\r\n"
	}
	return line
}

// next returns the next message, or no subject for a PONG.
func (c *talker) next() (subject, sid, payload string) {
	for {
		line := c.line()
		if line == "PONG\r\n" {
			return "", "", ""
		}
		words := strings.Fields(line)
		if words[0] != "MSG" && words[0] != "HMSG" {
			continue
		}
		size, err := strconv.Atoi(words[len(words)-1])
		if err != nil {
			c.tb.Error(err)
			return "", "", ""
		}
		body := make([]byte, size+2)
		if _, err := io.ReadFull(c.lines, body); err != nil {
			c.tb.Error(err)
			return "", "", ""
		}
		return words[1], words[2], string(body[:size])
	}
}

// The publishers of the test below, and what each of them sends.
const (
	talkers  = 4
	messages = 4000
)

// publishMixed publishes numbered messages of all kinds, some together and some alone: for clients only, for a stream too, and with headers.
// It returns once the server has dealt with all of them.
func publishMixed(c *talker, number int) {
	var text bytes.Buffer
	pings := 1
	for i := range messages {
		body := fmt.Sprintf("%d %d", number, i)
		switch {
		case i%37 == 0:
			fmt.Fprintf(&text, "PUB kept.%d %d\r\n%s\r\n", number, len(body), body)
		case i%11 == 0:
			const header = "NATS/1.0\r\nA: b\r\n\r\n"
			fmt.Fprintf(&text, "HPUB plain.%d.%d %d %d\r\n%s%s\r\n", number, i, len(header), len(header)+len(body), header, body)
		case i%101 == 0:
			text.WriteString("PING\r\n")
			pings++
			fallthrough
		default:
			fmt.Fprintf(&text, "PUB plain.%d %d\r\n%s\r\n", number, len(body), body)
		}
		if i%(1+number*7) == 0 || i == messages-1 {
			c.say(text.String())
			text.Reset()
		}
	}
	c.say("PING\r\n")
	for range pings {
		if subject, _, _ := c.next(); subject != "" {
			c.tb.Errorf("a publisher gets a message on %s", subject)
		}
	}
}

// order checks that the messages of each publisher come in their order.
type order [talkers]int

func (o *order) take(tb testing.TB, payload string) {
	number, i := 0, 0
	if _, err := fmt.Sscanf(payload, "%d %d", &number, &i); err != nil {
		tb.Errorf("payload %q: %v", payload, err)
		return
	}
	if i < o[number] {
		tb.Errorf("message %d of publisher %d comes after %d", i, number, o[number]-1)
	}
	o[number] = i + 1
}

// readBody takes HMSG and MSG alike: what follows a header is the payload.
func readBody(payload string) string {
	if _, body, headed := strings.Cut(payload, "\r\n\r\n"); headed {
		return body
	}
	return payload
}

// TestReadersRouteSideBySide has several clients publish at once, while others subscribe, unsubscribe, connect and disconnect, and the
// server is reloaded and monitored. Each subscriber gets every message once, in order, and the counters agree.
func TestReadersRouteSideBySide(t *testing.T) {
	h := newHost(t, t.TempDir())
	defer func() { _ = h.Shutdown() }()
	config := `{"name":"S","subjects":["kept.>"],"storage":"memory"}`
	stream := talk(t, h, fmt.Sprintf("SUB answer 1\r\nPUB $JS.API.STREAM.CREATE.S answer %d\r\n%s\r\n", len(config), config))
	if _, _, answer := stream.next(); !strings.Contains(answer, "did_create") {
		t.Fatal(answer)
	}
	var done atomic.Bool
	var readers, publishers, others sync.WaitGroup
	for range 3 {
		c := talk(t, h, "SUB > 1\r\n")
		readers.Go(func() {
			var seen order
			for range talkers * messages {
				_, _, payload := c.next()
				seen.take(t, readBody(payload))
			}
		})
	}
	var shared atomic.Int64
	members := make([]*talker, 3)
	for i := range members {
		members[i] = talk(t, h, "SUB plain.> group 1\r\n")
		readers.Go(func() {
			var seen order
			for {
				subject, _, payload := members[i].next()
				if subject == "" {
					return
				}
				seen.take(t, readBody(payload))
				shared.Add(1)
			}
		})
	}
	others.Go(func() { subscribeOftenUntil(t, h, &done) })
	others.Go(func() {
		for !done.Load() {
			c := talk(t, h, "SUB plain.> 1\r\nSUB plain.* 2\r\n")
			c.say("PING\r\n")
			c.next()
			_ = c.conn.Close()
		}
	})
	others.Go(func() {
		for !done.Load() {
			h.Reload(Change{WriteDeadline: patience, Clients: event.Reload{
				ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 64 << 20, Connections: 100, PingIntervalNanos: 120e9, PingsOut: 2,
			}})
			h.View(func(e *engine.Engine, _ event.Time) { _ = e.Broker().Sessions() })
		}
	})
	for number := range talkers {
		c := talk(t, h, "")
		publishers.Go(func() { publishMixed(c, number) })
	}
	publishers.Wait()
	for _, c := range members {
		c.say("PING\r\n")
	}
	readers.Wait()
	done.Store(true)
	others.Wait()
	kept := (messages + 36) / 37
	if got, want := shared.Load(), int64(talkers*(messages-kept)); got != want {
		t.Errorf("the group got %d messages, want %d", got, want)
	}
	h.View(func(e *engine.Engine, now event.Time) {
		if got, want := e.Snapshot(now, monitor.Want{}).Traffic.InMsgs, uint64(talkers*messages+1); got != want {
			t.Errorf("%d messages of clients are counted, want %d", got, want)
		}
	})
}

// subscribeOftenUntil subscribes and unsubscribes, and checks that no message arrives after an unsubscribe was confirmed.
func subscribeOftenUntil(t *testing.T, h *Host, done *atomic.Bool) {
	c := talk(t, h, "")
	for sid := 1; !done.Load(); sid++ {
		c.say(fmt.Sprintf("SUB plain.> %d\r\nPING\r\n", sid))
		var seen order
		ended := false
		for {
			subject, of, payload := c.next()
			if subject == "" && ended {
				break
			}
			if subject == "" {
				c.say(fmt.Sprintf("UNSUB %d\r\nPING\r\n", sid))
				ended = true
				continue
			}
			if of != strconv.Itoa(sid) {
				t.Errorf("a message for subscription %s comes after its end", of)
			}
			seen.take(t, readBody(payload))
		}
	}
}

// TestMonitoringSeesWhatWasRead sends a client messages that bypass the engine. Once it has read them, its pending bytes must drop to zero,
// although the engine is idle.
func TestMonitoringSeesWhatWasRead(t *testing.T) {
	h := newHost(t, t.TempDir(), func(o *Options) { o.Node.Engine.JetStream.Enabled = false })
	defer func() { _ = h.Shutdown() }()
	reader := talk(t, h, "SUB plain 1\r\n")
	c := talk(t, h, "")
	for range 10 {
		c.say("PUB plain 5\r\nhello\r\n")
		if subject, _, _ := reader.next(); subject != "plain" {
			t.Fatal(subject)
		}
	}

	// A client can read bytes before the host is told that they were written.
	for !knowsAllWritten(h, 1) {
		runtime.Gosched()
	}
	h.View(func(e *engine.Engine, _ event.Time) {
		if pending := e.Broker().Session(1).PendingBytes(); pending > 0 {
			t.Errorf("%d bytes wait for a client that has read everything", pending)
		}
	})
}

// knowsAllWritten reports whether the next step would take all pending bytes of a connection as written. It does not step the engine.
func knowsAllWritten(h *Host, id ident.Conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writtenMu.Lock()
	defer h.writtenMu.Unlock()

	c, pending := h.conns[id], h.node.Engine().Broker().Session(id).PendingBytes()
	return pending == 0 || slices.Contains(h.written, c) && int(c.written.Load()) == pending
}

// TestClientThatDoesNotReadIsClosed makes a client a slow consumer with messages that bypass the engine.
func TestClientThatDoesNotReadIsClosed(t *testing.T) {
	h := newHost(t, t.TempDir(), func(o *Options) { o.Node.Engine.Limits.PendingBytes = 1 << 20 })
	defer func() { _ = h.Shutdown() }()
	idle := talk(t, h, "SUB plain 1\r\n")
	c := talk(t, h, "")
	message := "PUB plain 65536\r\n" + strings.Repeat("m", 65536) + "\r\n"
	gone := func() (gone bool) {
		h.View(func(e *engine.Engine, _ event.Time) { gone = e.Broker().Session(1) == nil })
		return gone
	}
	for !gone() {
		c.say(message)
	}
	if _, err := io.Copy(io.Discard, idle.conn); err != nil && !errors.Is(err, net.ErrClosed) {
		t.Log(err) // it may be reset
	}
	c.say("PING\r\n")
	if subject, _, _ := c.next(); subject != "" {
		t.Error("the publisher gets a message")
	}
}

// BenchmarkRoute measures what the readers of connections do with messages between clients, without sockets: each publisher has eight
// subscribers. With more processors more readers work at the same time.
func BenchmarkRoute(b *testing.B) {
	const batch = 256
	h := newHost(b, b.TempDir(), func(o *Options) { o.Node.Engine.Limits.Connections = 1000 })
	defer func() { _ = h.Shutdown() }()
	publishers := make(chan *connection, runtime.GOMAXPROCS(0))
	for i := range cap(publishers) {
		for range 8 {
			talk(b, h, fmt.Sprintf("SUB subject.%d 1\r\n", i))
		}
		talk(b, h, "")
		h.mu.Lock()
		for id, c := range h.conns { // order-free: all but the last one
			if id != h.nextID {
				c.Part(wire.ServerShutdown) // what it is sent from now on is dropped
			}
		}
		publishers <- h.conns[h.nextID]
		h.mu.Unlock()
	}
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		c := <-publishers
		ops := make([]wire.Op, batch)
		for i := range ops {
			ops[i] = wire.Op{Kind: wire.KindPub, Subject: fmt.Appendf(nil, "subject.%d", int(c.ID())/9-1), Payload: make([]byte, 128)}
		}
		for pb.Next() {
			c.Ops(ident.Conn(c.ID()), ops)
		}
	})
	b.ReportMetric(float64(b.N)*batch/b.Elapsed().Seconds(), "msgs/s")
}
