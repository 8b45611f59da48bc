//go:build unix

package testbed

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weir/spec/soak"
)

// echo answers every line on the address with the same line until the listener is closed.
func echo(t *testing.T, l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			if _, err := io.Copy(c, c); err != nil && !errors.Is(err, net.ErrClosed) {
				t.Log(err)
			}
		}()
	}
}

// TestProxyHoldsWhatACutLinkCarries: bytes of a cut direction wait, those of the other pass, and all come in the end.
func TestProxyHoldsWhatACutLinkCarries(t *testing.T) {
	soak.Only(t, soak.Ports)
	port, err := FreePorts()
	if err != nil {
		t.Fatal(err)
	}
	f, err := newProxies(Options{Nodes: 2, Port: port})
	if err != nil {
		t.Fatal(err)
	}
	p := f.(*proxies)
	l, err := net.Listen("tcp", p.place(1).Route)
	if err != nil {
		t.Fatal(err)
	}
	go echo(t, l)
	c, err := net.Dial("tcp", p.place(0).routes[0])
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	read := bufio.NewReader(c)
	say := func(text string) {
		t.Helper()
		if _, err := io.WriteString(c, text+"\n"); err != nil {
			t.Fatal(err)
		}
	}
	hear := func(want string) {
		t.Helper()
		got, err := read.ReadString('\n')
		if err != nil || got != want+"\n" {
			t.Fatalf("heard %q, %v, want %s", got, err, want)
		}
	}
	say("one")
	hear("one")
	for _, way := range [][2]int{{0, 1}, {1, 0}} {
		if err := p.cut(way[0], way[1], true); err != nil {
			t.Fatal(err)
		}
		say("two")
		if err := c.SetReadDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		if text, err := read.ReadString('\n'); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("heard %q, %v through a cut link", text, err)
		}
		if err := errors.Join(c.SetReadDeadline(time.Time{}), p.cut(way[0], way[1], false)); err != nil {
			t.Fatal(err)
		}
		hear("two")
	}
	if err := p.close(); err != nil {
		t.Fatal(err)
	}
	if _, err := read.ReadString('\n'); err == nil {
		t.Fatal("the connection outlived its network")
	}
	l.Close()
}

func TestRefusingProxyDropsWhatWasStalled(t *testing.T) {
	target, err := net.Listen("tcp", Loopback(0))
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	p, err := NewProxy(Loopback(0), target.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	near, err := net.Dial("tcp", p.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	far, err := target.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	p.Stall(ToTarget, true)
	if _, err := io.WriteString(near, "lost"); err != nil {
		t.Fatal(err)
	}
	p.Refuse(true)
	p.Stall(ToTarget, false)
	if got, _ := io.ReadAll(far); len(got) > 0 {
		t.Errorf("the target received %q", got)
	}
}

// TestConnectionsShareALimit runs on a virtual clock.
func TestConnectionsShareALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 250_000
		var p Proxy
		for limit, want := range map[int]time.Duration{rate: 2*time.Second - lineSlice, 0: 0} {
			p.Limit(limit)

			begin := time.Now()
			var sending sync.WaitGroup
			for _, d := range []Direction{ToTarget, ToTarget, FromTarget} {
				sending.Go(func() {
					var got bytes.Buffer
					if err := p.send(&got, make([]byte, rate), d); err != nil || got.Len() != rate {
						t.Errorf("%d bytes have crossed: %v", got.Len(), err)
					}
				})
			}
			sending.Wait()

			if took := time.Since(begin); took != want {
				t.Errorf("with the limit %d they took %v, want %v", limit, took, want)
			}
		}
	})
}
