package host

import (
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"weir/node/auth"
	"weir/transport/tcp"
)

func TestOnlySomeStrangersAreToldAtOnce(t *testing.T) {
	h := &Host{strangers: make(chan struct{}, strangersMax), quit: make(chan struct{})}
	h.options.Log = slog.New(slog.DiscardHandler)
	defer close(h.quit)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	// hears returns all that a stranger is sent.
	hears := func() string {
		client, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		sock, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		h.refuseStranger(sock.(*net.TCPConn), auth.Standard, &tcp.Fence{Refusal: "closed"})
		_ = client.SetDeadline(time.Now().Add(time.Minute))
		text, err := io.ReadAll(client) // a silent stranger is closed after strangerTimeout
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}

	for range strangersMax - 1 {
		h.strangers <- struct{}{}
	}
	if text := hears(); !strings.HasSuffix(text, "-ERR 'closed'\r\n") {
		t.Errorf("the last stranger that fits hears %q", text)
	}
	h.strangers <- struct{}{} // waits until that stranger has left
	if text := hears(); text != "" {
		t.Errorf("a stranger beyond the bound hears %q", text)
	}
}
