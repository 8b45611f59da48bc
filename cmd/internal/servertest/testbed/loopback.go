//go:build unix

package testbed

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"slices"
	"syscall"
	"time"
)

// direct is a network in which servers dial each other's addresses. It cannot be broken.
type direct []Addresses

func (d direct) describe() string { return "with direct routes" }

func (d direct) place(i int) place {
	at := place{Addresses: d[i], advertise: true}
	for _, other := range d {
		at.routes = append(at.routes, other.Route)
	}
	return at
}

func (d direct) command(_ int, argv []string) *exec.Cmd { return exec.Command(argv[0], argv[1:]...) }
func (d direct) cut(int, int, bool) error               { return errors.ErrUnsupported }
func (d direct) unplug(int, bool) error                 { return errors.ErrUnsupported }
func (d direct) slow(int, bool) error                   { return errors.ErrUnsupported }
func (d direct) thin(int, int) error                    { return errors.ErrUnsupported }
func (d direct) close() error                           { return nil }

// proxies is a loopback network with one proxy for each pair of servers and dialing direction.
type proxies struct {
	direct
	base    int
	between map[[2]int]*Proxy // by dialer and target
}

// slowBy is the delay of what a slow server sends.
const slowBy = 120 * time.Millisecond

// The ports of a network with proxies, counted from Options.Port: those of clients come first.
const (
	routePorts   = 20
	monitorPorts = 40
	proxyPorts   = 60
	portSpan     = proxyPorts + NodesMax*NodesMax
)

// Loopback returns the address of a port on the loopback interface.
func Loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

func newProxies(o Options) (network, error) {
	p := &proxies{base: o.Port, between: map[[2]int]*Proxy{}}
	for i := range o.Nodes {
		p.direct = append(p.direct, Addresses{
			Client: Loopback(o.Port + i), Route: Loopback(o.Port + routePorts + i), Monitor: Loopback(o.Port + monitorPorts + i),
		})
	}
	for from := range o.Nodes {
		for to := range o.Nodes {
			if from == to {
				continue
			}
			proxy, err := NewProxy(Loopback(o.Port+proxyPorts+from*NodesMax+to), p.direct[to].Route)
			if err != nil {
				return nil, errors.Join(err, p.close())
			}
			p.between[[2]int{from, to}] = proxy
		}
	}
	return p, nil
}

func (p *proxies) describe() string {
	return fmt.Sprintf("on loopback with proxies between them (ports from %d)", p.base)
}

func (p *proxies) place(i int) place {
	at := place{Addresses: p.direct[i]}
	for other := range p.direct {
		if other != i {
			at.routes = append(at.routes, p.between[[2]int{i, other}].Address())
		}
	}
	return at
}

func (p *proxies) cut(from, to int, on bool) error {
	if from != to {
		// Either of the two may have dialed.
		p.between[[2]int{from, to}].Stall(ToTarget, on)
		p.between[[2]int{to, from}].Stall(FromTarget, on)
	}
	return nil
}

func (p *proxies) slow(server int, on bool) error {
	var delay time.Duration
	if on {
		delay = slowBy
	}
	for other := range p.direct {
		if other != server {
			p.between[[2]int{server, other}].Delay(ToTarget, delay)
			p.between[[2]int{other, server}].Delay(FromTarget, delay)
		}
	}
	return nil
}

func (p *proxies) thin(server, rate int) error {
	for ends, proxy := range p.between {
		if slices.Contains(ends[:], server) {
			proxy.Limit(rate)
		}
	}
	return nil
}

func (p *proxies) close() error {
	var all error
	for _, proxy := range p.between {
		all = errors.Join(all, proxy.Close())
	}
	return all
}

// FreePorts returns a value for Options.Port whose ports are all free now. The ranges lie below the ephemeral ports, and
// the search starts at a random one, so that concurrent runs rarely collide.
func FreePorts() (int, error) {
	const lowest, ranges = 12000, 128
	for _, r := range rand.Perm(ranges) {
		base, free := lowest+r*portSpan, true
		for i := 0; i < portSpan && free; i++ {
			l, err := net.Listen("tcp", Loopback(base+i))
			free = err == nil && l.Close() == nil
		}
		if free {
			return base, nil
		}
	}
	return 0, errors.New("testbed: no free range of ports on loopback")
}

// FreeAddresses returns a value for Options.Addresses: loopback ports that are free now, from the given port upwards, or any for 0.
func FreeAddresses(nodes, port int) ([]Addresses, error) {
	all := make([]Addresses, nodes)
	for i := range all {
		for _, address := range []*string{&all[i].Client, &all[i].Monitor, &all[i].Route, &all[i].Leaf, &all[i].MQTT} {
			l, err := net.Listen("tcp", Loopback(port))
			for port > 0 && errors.Is(err, syscall.EADDRINUSE) {
				port++
				l, err = net.Listen("tcp", Loopback(port))
			}
			if err != nil {
				return nil, fmt.Errorf("testbed: no free port: %w", err)
			}
			// Each stays open until all are found, so that none is found twice.
			defer l.Close()
			*address = l.Addr().String()
		}
	}
	return all, nil
}
