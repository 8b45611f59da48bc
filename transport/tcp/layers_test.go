package tcp

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"weir/transport/peerwire"
	"weir/transport/wire"
)

// valve lies below the layers. Once it is shut, blocking writes wait as for a peer that does not read. Direct writes go past it.
type valve struct {
	net.Conn
	shut    atomic.Bool
	blocked chan struct{} // gets a value when a write begins to wait
	opened  chan struct{}
	open    func()
}

func (v *valve) Write(p []byte) (int, error) {
	if v.shut.Swap(false) {
		v.blocked <- struct{}{}
		<-v.opened
	}
	return v.Conn.Write(p)
}

// layeredPair is a connection that is being served through layers, and its client.
type layeredPair struct {
	*Conn
	events *recorder
	valve  *valve
	client net.Conn
	keyLog bytes.Buffer
}

var layerings = []string{"tls", "ws", "wss"}

func newLayeredPair(t *testing.T, layering string) *layeredPair {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("there are no direct writes")
	}
	p := new(layeredPair)
	p.Conn, p.client, p.events = pair(t, time.Minute)
	p.valve = &valve{Conn: p.base, blocked: make(chan struct{}, 1), opened: make(chan struct{})}
	p.valve.open = sync.OnceFunc(func() { close(p.valve.opened) })
	t.Cleanup(p.valve.open)

	sock := Resumable(p.valve)
	if layering != "ws" {
		serverConfig, clientConfig := certificates(t)
		clientConfig.KeyLogWriter = &p.keyLog
		server, client := tls.Server(sock, serverConfig), tls.Client(p.client, clientConfig)
		done := make(chan error)
		go func() { done <- server.Handshake() }()
		if err := errors.Join(client.Handshake(), <-done); err != nil {
			t.Fatal(err)
		}
		sock, p.client = server, client
	}
	if layering != "tls" {
		sock, p.client = newFramed(sock, false, false), newFramed(p.client, false, false)
	}
	p.Adopt(sock, nil)
	go p.Serve()
	return p
}

// hasWriter reports whether Flush has left work to a goroutine.
func (p *layeredPair) hasWriter() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.writing
}

func (p *layeredPair) send(text string) {
	p.Queue([]byte(text))
	p.Flush()
}

// fill sends small outputs until one has a remainder, and returns them.
func (p *layeredPair) fill(t *testing.T) string {
	if err := p.base.(*net.TCPConn).SetWriteBuffer(64 << 10); err != nil {
		t.Fatal(err)
	}
	p.valve.shut.Store(true)
	var sent strings.Builder
	for n := 0; !p.hasWriter(); n++ {
		text := strings.Repeat(fmt.Sprintf("%7d", n), 1000)
		sent.WriteString(text)
		p.send(text)
	}
	<-p.valve.blocked
	p.valve.open()
	return sent.String()
}

// requestNewKeys sends a KeyUpdate (RFC 8446, 4.6.3) as the client's first record. Package tls answers such requests, but makes none.
func (p *layeredPair) requestNewKeys(t *testing.T) {
	client := p.client.(*tls.Conn)
	if client.ConnectionState().CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
		t.Skip("this processor prefers another cipher")
	}
	var random, secret []byte
	_, line, _ := strings.Cut(p.keyLog.String(), "CLIENT_TRAFFIC_SECRET_0")
	_, scanErr := fmt.Sscanf(line, "%x %x", &random, &secret)
	key, keyErr := hkdf.Expand(sha256.New, secret, "\x00\x10\x09tls13 key\x00", 16)
	nonce, nonceErr := hkdf.Expand(sha256.New, secret, "\x00\x0c\x08tls13 iv\x00", 12)
	block, blockErr := aes.NewCipher(key)
	gcm, gcmErr := cipher.NewGCM(block)
	if err := errors.Join(scanErr, keyErr, nonceErr, blockErr, gcmErr); err != nil {
		t.Fatal(err)
	}

	const keyUpdate, updateRequested, applicationData = 24, 1, 23
	message := []byte{keyUpdate, 0, 0, 1, updateRequested, recordHandshake}
	header := []byte{applicationData, 3, 3, 0, byte(len(message) + gcm.Overhead())}
	write(t, client.NetConn(), string(header)+string(gcm.Seal(nil, nonce, message, header)))
}

func TestOnlySmallOutputsAreWrittenByTheCaller(t *testing.T) {
	for _, layering := range layerings {
		p := newLayeredPair(t, layering)
		p.valve.shut.Store(true)
		small, large := strings.Repeat("s", layeredBytesMax), strings.Repeat("l", layeredBytesMax+1)

		p.send(small)
		if p.hasWriter() {
			t.Errorf("%s: a small output has got a goroutine", layering)
		}
		p.send(large)
		if !p.hasWriter() {
			t.Errorf("%s: the caller has written a large output", layering)
		}
		p.valve.open()
		expect(t, p.client, small+large)
	}
}

func TestWideFanOutIsEncryptedByGoroutines(t *testing.T) {
	var pairs []*layeredPair
	for range layeredConnsMax + 3 {
		p := newLayeredPair(t, "tls")
		p.valve.shut.Store(true)
		p.Queue([]byte("news"))
		pairs = append(pairs, p)
	}

	FlushAll(pairs)

	for i, p := range pairs {
		if got, want := p.hasWriter(), i < 3; got != want {
			t.Errorf("connection %d has a goroutine: %v, want %v", i, got, want)
		}
		p.valve.open()
		expect(t, p.client, "news")
	}
}

func TestClientThatReadsLateMissesNothing(t *testing.T) {
	for _, layering := range layerings {
		for _, later := range []string{"", "small", strings.Repeat("large", joinedBytesMax)} {
			p := newLayeredPair(t, layering)
			want := p.fill(t) + later
			if later != "" {
				p.send(later)
			}
			p.Close(wire.ServerShutdown, false)

			if got, err := io.ReadAll(p.client); err != nil || string(got) != want {
				t.Errorf("%s: got %d bytes that differ from the %d sent: %v", layering, len(got), len(want), err)
			}
		}
	}
}

func TestRemainderHasAWriteDeadline(t *testing.T) {
	for _, layering := range layerings {
		p := newLayeredPair(t, layering)
		p.SetWriteTimeout(-time.Second) // each deadline has passed
		p.fill(t)

		<-p.events.closed
		if reason := p.events.reasons[0]; reason != wire.SlowConsumerWriteDeadline {
			t.Errorf("%s: closed for %v", layering, reason)
		}
	}
}

func TestFlushDoesNotWaitForAnAnswerOfALayer(t *testing.T) {
	for _, layering := range layerings {
		t.Run(layering, func(t *testing.T) {
			p := newLayeredPair(t, layering)
			p.valve.shut.Store(true)
			if frames, web := p.client.(*framed); web {
				write(t, frames.Conn, string(ws.CompiledPing))
			} else {
				p.requestNewKeys(t)
			}
			<-p.valve.blocked

			p.send("after the answer")

			p.valve.open()
			expect(t, p.client, "after the answer")
		})
	}
}

func TestFlushDoesNotWaitForCloseNotify(t *testing.T) {
	p := newLayeredPair(t, "tls")
	p.valve.shut.Store(true)
	p.Queue([]byte("goodbye"))

	p.Part(wire.ServerShutdown)

	p.valve.open()
	if got, err := io.ReadAll(p.client); err != nil || string(got) != "goodbye" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestServerThatReadsLateMissesNoFrame(t *testing.T) {
	server, client := certificates(t)
	from, to := peers(t, server, client)
	hasWriter := func() bool {
		from.mu.Lock()
		defer from.mu.Unlock()
		return from.writing
	}

	var want []byte
	for n := uint64(0); !hasWriter(); n++ {
		for range 2 {
			frame := peerwire.Append(nil, &peerwire.Frame{Kind: peerwire.Raft, Token: n, Payload: make([]byte, layeredBytesMax/3)})
			want = append(want, frame...)
			from.Queue(frame)
		}
		from.Flush()
	}
	from.Finish(io.EOF)

	var got []byte
	err := to.Run(func(frames []byte) { got = append(got, frames...) })
	if !bytes.Equal(got, want) {
		t.Errorf("got %d bytes that differ from the %d sent: %v", len(got), len(want), err)
	}
}
