// Package remotes dials the remotes of the leafnodes block and keeps one connection to each. It fails over among configured and discovered
// URLs and sets up the layers below the leaf protocol: proxy tunnel, TLS, WebSocket and compression. The protocol itself is in package
// session.
//
// Like package host, it is an edge: it uses goroutines, sockets and the real clock.
package remotes

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"weir/node/auth"
	"weir/node/config"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/transport/tcp"
)

// DiscoveredMax bounds the addresses that are learned from one remote.
const DiscoveredMax = 256

// Remote is a system to which the server keeps a leaf connection.
type Remote struct {
	// Config is its entry in the configuration, with the account filled in.
	Config config.LeafRemote
	// TLS and ProxyTLS are loaded from the tls blocks in Config; nil without such a block.
	TLS, ProxyTLS *tls.Config
	// Pins are enforced besides those in TLS, also if that is nil.
	Pins tcp.Pins
	// HasSiblings is set if its account has further remotes.
	HasSiblings bool
	// Reconnect is the pause between attempts. It must be positive.
	Reconnect time.Duration
}

// Link is an established connection on which the leaf protocol can begin.
type Link struct {
	// TCP is the underlying socket, Conn its topmost layer below compression.
	TCP  *net.TCPConn
	Conn net.Conn
	// Unread is the remote's INFO line, or nil if the remote repeats it in compressed form.
	Unread []byte
	Way    auth.ConnType
	Uplink event.Uplink
	// Feedback receives the session's orders for later attempts. It does not block.
	Feedback func(*event.LeafOrder)
}

// Set keeps a changing set of remotes connected. Its methods may be called from any goroutine.
type Set struct {
	serve func(context.Context, *Link)
	phase func() step.Phase
	log   *slog.Logger

	mu      sync.Mutex
	dialers []*dialer
}

// NewSet returns an empty set. serve runs a link until it ends, and must close it when the context is canceled. phase says how
// far the server is on its way to a stop.
func NewSet(serve func(context.Context, *Link), phase func() step.Phase, log *slog.Logger) *Set {
	return &Set{serve: serve, phase: phase, log: log}
}

// Update replaces the remotes. Those whose configuration is unchanged stay connected and use the new certificates when they reconnect;
// all others are disconnected or dialed.
func (s *Set) Update(remotes []Remote) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.dialers
	s.dialers = nil
	for _, r := range remotes {
		if at := slices.IndexFunc(old, func(d *dialer) bool { return d.remote.Load().staysFor(&r) }); at >= 0 {
			old[at].remote.Store(&r)
			s.dialers = append(s.dialers, old[at])
			old = slices.Delete(old, at, at+1)
		} else if !r.Config.Disabled {
			ctx, cancel := context.WithCancel(context.Background())
			d := newDialer(&r, cancel)
			s.dialers = append(s.dialers, d)
			go s.run(ctx, d)
		}
	}
	for _, d := range old {
		d.cancel()
	}
}

// Connected reports whether the remote is in the set and has accepted its connection.
func (s *Set) Connected(r *Remote) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.dialers, func(d *dialer) bool { return d.linked.Load() && d.remote.Load().staysFor(r) })
}

// staysFor reports whether the connection to r can stay open for next.
func (r *Remote) staysFor(next *Remote) bool {
	return slices.Equal(r.Pins, next.Pins) && sameConnection(r.Config, next.Config)
}

// sameConnection reports whether a connection made for a can stay open for b.
func sameConnection(a, b config.LeafRemote) bool {
	if a.TLS != nil && b.TLS != nil {
		if !slices.Equal(a.TLS.Pinned, b.TLS.Pinned) {
			return false
		}
		a.TLS = b.TLS
	}
	return reflect.DeepEqual(a, b)
}

// mayDial reports whether the server still wants a new link to a remote. A stop leaves open links alone, so that the server can drain them.
func (s *Set) mayDial(d *dialer) bool {
	if d.replaced.Load() {
		// In a rolling update the next instance of this server has the link now, and dialing would evict that instance.
		return !s.phase().Leaving()
	}
	return !s.phase().ShuttingDown() // in lame duck mode, the remaining clients need the hub
}

// run keeps one remote connected until ctx is canceled or dialing stops.
func (s *Set) run(ctx context.Context, d *dialer) {
	for failures := 0; ctx.Err() == nil && s.mayDial(d); {
		d.replaced.Store(false)
		r := d.remote.Load()
		target, known := d.next()
		link, err := r.dial(ctx, target)
		if err == nil {
			failures = 0
			link.Feedback = func(order *event.LeafOrder) {
				if len(order.URLs) > DiscoveredMax {
					s.log.Warn(fmt.Sprintf("Remote server %q announces %d addresses; only %d are kept", target.Address, len(order.URLs), DiscoveredMax))
				}
				d.feedback(order)
			}
			s.serve(ctx, link)
			d.linked.Store(false)
		} else {
			level := slog.LevelError
			if failures++; failures > known || ctx.Err() != nil {
				level = slog.LevelDebug // every address has been reported once
			}
			s.log.Log(ctx, level, fmt.Sprintf("Error trying to connect as leafnode to remote server %q (attempt %d): %v", target.Address, failures, err))
			if failures%known != 0 {
				continue // try the other servers before pausing
			}
		}
		// The jitter spreads out the leaf nodes of a hub that restarts.
		select {
		case <-time.After(r.Reconnect + rand.N(r.Reconnect/4+1) + time.Duration(d.backoffNanos.Swap(0))):
		case <-ctx.Done():
		}
	}
}

// dialer is the state of one remote between connections.
type dialer struct {
	remote       atomic.Pointer[Remote]
	cancel       context.CancelFunc
	backoffNanos atomic.Int64
	linked       atomic.Bool
	// replaced is set if the latest attempt has ended with event.LeafOrder.Replaced.
	replaced atomic.Bool

	mu sync.Mutex
	// queue holds the configured and the discovered URLs, the one to try next first.
	queue []config.LeafURL
}

func newDialer(r *Remote, cancel context.CancelFunc) *dialer {
	d := &dialer{cancel: cancel, queue: slices.Clone(r.Config.URLs)}
	d.remote.Store(r)
	if !r.Config.NoRandomize {
		rand.Shuffle(len(d.queue), reflect.Swapper(d.queue))
	}
	return d
}

// next returns the URL to try and the number of known URLs.
func (d *dialer) next() (config.LeafURL, int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	first := d.queue[0]
	d.queue = append(d.queue[1:], first)
	return first, len(d.queue)
}

// feedback records a delay, and replaces the discovered URLs by those that the remote announces now.
func (d *dialer) feedback(order *event.LeafOrder) {
	if order.Linked {
		d.linked.Store(true)
	}
	if order.Replaced {
		d.replaced.Store(true)
	}
	if order.BackoffNanos > 0 {
		d.backoffNanos.Store(order.BackoffNanos)
	}
	c := &d.remote.Load().Config
	if len(order.URLs) == 0 || c.IgnoreDiscovered {
		return
	}
	announced := order.URLs[:min(len(order.URLs), DiscoveredMax)]
	d.mu.Lock()
	defer d.mu.Unlock()
	d.queue = slices.DeleteFunc(d.queue, func(u config.LeafURL) bool {
		return !slices.Contains(c.URLs, u) && !slices.Contains(announced, u.Address)
	})
	for _, address := range announced {
		_, _, err := net.SplitHostPort(address)
		known := slices.ContainsFunc(d.queue, func(u config.LeafURL) bool { return u.Address == address })
		if err == nil && !known && !strings.ContainsFunc(address, unicode.IsControl) {
			// The last entry is the connected server, which is the least likely to answer once this connection has failed.
			d.queue = slices.Insert(d.queue, len(d.queue)-1, config.LeafURL{Address: address})
		}
	}
}
