package tcp

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"
)

// Fence keeps a port to its own machine. A nil Fence stops nobody.
type Fence struct {
	// Refusal is what strangers and the log are told.
	Refusal string
	// AdmitsLogins says that the port leaves strangers to its authentication, which must refuse those who have no login.
	AdmitsLogins bool
	// IsOwn reports whether a connection comes from this machine, as FromOwnMachine does.
	IsOwn func(local, remote net.Addr) bool

	mu         sync.Mutex
	reported   time.Time
	unreported int
}

// fenceReportEach is the shortest time between two log lines of a Fence.
const fenceReportEach = 10 * time.Second

// Stops reports whether a connection between these addresses is that of a stranger. They must be the addresses of the socket, and not
// those that a proxy claims.
func (f *Fence) Stops(local, remote net.Addr) bool { return f != nil && !f.IsOwn(local, remote) }

// Report logs that a stranger was refused, or only counts that if the last line is recent.
func (f *Fence) Report(log *slog.Logger, remote net.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.reported.IsZero() && time.Since(f.reported) < fenceReportEach {
		f.unreported++
		return
	}
	others := ""
	if f.unreported > 0 {
		others = fmt.Sprintf(", and %d more since the last such line", f.unreported)
	}
	f.reported, f.unreported = time.Now(), 0
	log.Warn(fmt.Sprintf("Refused %v%s: %s", remote, others, f.Refusal))
}

// FromOwnMachine reports whether the remote end of a TCP connection is a loopback address or another address of this machine. Nobody
// else can complete a handshake from there, because the answers never leave the machine.
func FromOwnMachine(local, remote net.Addr) bool {
	from, isTCP := remote.(*net.TCPAddr)
	to, _ := local.(*net.TCPAddr)
	switch {
	case !isTCP || to == nil:
		return false
	case from.IP.IsLoopback(), from.IP.Equal(to.IP) && from.Zone == to.Zone:
		return true
	case from.IP.IsLinkLocalUnicast(): // a neighbor may have the address that this machine has on another link
		return false
	}
	return IsOwnAddress(from.IP)
}

// IsOwnAddress reports whether a network interface of this machine is known to have an address.
func IsOwnAddress(ip net.IP) bool { return ownAddresses.contain(ip) }

// ownAddresses caches the addresses of the network interfaces, so that strangers cannot have them listed at any rate.
var ownAddresses addressCache

// addressCacheAge is how long a change of the machine's addresses may go unnoticed.
const addressCacheAge = time.Second

type addressCache struct {
	mu     sync.Mutex
	list   []net.Addr
	listed time.Time
}

func (c *addressCache) contain(ip net.IP) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.listed) >= addressCacheAge {
		c.list, _ = net.InterfaceAddrs() // after an error no address is known, which refuses
		c.listed = time.Now()
	}
	return slices.ContainsFunc(c.list, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}

// Ends returns the addresses of the socket, whatever a proxy has claimed.
func (c *Conn) Ends() (local, remote net.Addr) { return c.base.LocalAddr(), c.base.RemoteAddr() }

// Ends returns the addresses of the socket.
func (p *PeerConn) Ends() (local, remote net.Addr) { return p.base.LocalAddr(), p.base.RemoteAddr() }
