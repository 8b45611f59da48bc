package cluster

import (
	"context"
	"net"
	"slices"
	"testing"
	"time"
)

// TestEveryServerBehindANameIsAwaited gives a name two addresses. Dialing the name leads to this server; at the other, one is paused.
func TestEveryServerBehindANameIsAwaited(t *testing.T) {
	own := free(t)
	_, port, _ := net.SplitHostPort(own)
	paused, err := net.Listen("tcp", net.JoinHostPort("127.0.0.2", port))
	if err != nil {
		t.Skip("no second loopback address:", err)
	}
	defer paused.Close()
	resolve := lookupIP
	t.Cleanup(func() { lookupIP = resolve })
	lookupIP = func(context.Context, string, string) ([]net.IP, error) {
		return []net.IP{net.IPv4(127, 0, 0, 1), net.IPv4(127, 0, 0, 2)}, nil
	}
	s := link(t, who{name: "a", id: 1, boot: 1, jetStream: true}, Options{Listen: own, Routes: []Route{{Address: "localhost:" + port}}})
	_ = paused.(*net.TCPListener).SetDeadline(time.Now().Add(patience))
	probe, err := paused.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer probe.Close()
	s.Lock()
	defer s.Unlock()
	if got := s.mesh.Unreached(); !slices.Contains(got, paused.Addr().String()) {
		t.Errorf("it waits for %q", got)
	}
}

// A server that counted the route would take any connection, even one without JetStream, for the server that it has waited for.
func TestRouteToItselfDoesNotCountAsAnotherServer(t *testing.T) {
	own := free(t)
	_, port, _ := net.SplitHostPort(own)
	s := link(t, who{name: "a", id: 1, boot: 1, jetStream: true}, Options{Listen: own, Routes: []Route{{Address: "localhost:" + port}}})
	s.lines.await(t, "servers expected: 1")
}

func TestOneAddressOfEachFamilyIsOneServer(t *testing.T) {
	if got := SharedAddresses([]net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback, net.IPv4(127, 0, 0, 1)}); got != nil {
		t.Errorf("shared: %v", got)
	}
}
