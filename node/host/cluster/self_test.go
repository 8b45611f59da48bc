package cluster

import (
	"io"
	"net"
	"testing"
)

// balancer forwards each connection to the next address that it is given, as a load balancer in front of a cluster does.
func balancer(t *testing.T) (Route, chan<- Route) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	targets := make(chan Route, 2)
	t.Cleanup(func() { close(targets); _ = l.Close() })
	go func() {
		for target := range targets {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", target.Address)
			if err != nil {
				t.Error(err)
				return
			}
			go func() { _, _ = io.Copy(in, out); _ = in.Close() }()
			go func() { _, _ = io.Copy(out, in); _ = out.Close() }()
		}
	}()
	return Route{Address: l.Addr().String()}, targets
}

// TestRouteToAllServersLeadsBeyondItself has a server's only route lead to itself at first.
func TestRouteToAllServersLeadsBeyondItself(t *testing.T) {
	route, targets := balancer(t)
	a := link(t, who{name: "a", id: 1, boot: 1}, Options{Routes: []Route{route}})
	b := link(t, who{name: "b", id: 2, boot: 2}, Options{})
	targets <- a.route()
	targets <- b.route()
	a.expect("up b")
}
