package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"weir/node/event"
	"weir/node/host/remotes"
	"weir/spec/ident"
	"weir/transport/tcp"
	"weir/transport/wire"
)

// LeafNodes configures the leaf node port and the remotes.
type LeafNodes struct {
	// Listen is the address of the port, "host:port". Port 0 takes any free one; "" does not listen.
	Listen string
	// NoAdvertise keeps the address from leaf nodes and other servers.
	NoAdvertise bool
	// Guard holds the TLS settings of the port, or nil.
	Guard *tcp.Guard
	// WriteDeadline overrides Options.WriteDeadline unless it is 0.
	WriteDeadline time.Duration
	// WritePolicy says when a leaf node has missed that deadline.
	WritePolicy tcp.WritePolicy
	Remotes     []remotes.Remote
}

// openLeafNodes opens the leaf node port, if there is one, and completes the engine's configuration with the address to advertise.
func (h *Host) openLeafNodes() (err error) {
	l, e := h.leafs.Load(), &h.options.Node.Engine
	if l.Listen == "" {
		return nil
	}
	if h.leafNodes, err = tcp.Listen(l.Listen, tcp.DescriptorReserve()); err != nil {
		return fmt.Errorf("listen for leaf nodes on %s: %w", l.Listen, err)
	}
	if e.LeafNodes.Port <= 0 {
		e.LeafNodes.Port = h.leafNodes.Addr().(*net.TCPAddr).Port
	}
	if !l.NoAdvertise {
		e.Cluster.LeafURLs = clientURLs(net.JoinHostPort(e.LeafNodes.Host, "0"), e.LeafNodes.Port)[:1]
	}
	return nil
}

// LeafAddr is the address on which leaf nodes are accepted; nil without any.
func (h *Host) LeafAddr() net.Addr {
	if h.leafNodes == nil {
		return nil
	}
	return h.leafNodes.Addr()
}

// closeListeners stops accepting clients and leaf nodes.
func (h *Host) closeListeners() error {
	errs := []error{h.closeClients(), h.closeWeb()}
	for _, listener := range []net.Listener{h.leafNodes, h.mqtt} {
		if listener != nil {
			errs = append(errs, listener.Close())
		}
	}
	return errors.Join(errs...)
}

// RemoteConnected reports whether one of LeafNodes.Remotes has a link.
func (h *Host) RemoteConnected(r *remotes.Remote) bool { return h.remotes.Connected(r) }

// missesHub reports whether an enabled remote has no link.
func (h *Host) missesHub() bool {
	return slices.ContainsFunc(h.leafs.Load().Remotes, func(r remotes.Remote) bool { return !r.Config.Disabled && !h.RemoteConnected(&r) })
}

// serveRemote runs a dialed leaf connection until it is closed or ctx is canceled.
func (h *Host) serveRemote(ctx context.Context, link *remotes.Link) {
	h.mu.Lock()
	h.nextID++
	id := h.nextID
	c, err := h.newConnection(id, link.TCP)
	if err != nil || h.phase().ShuttingDown() || ctx.Err() != nil {
		h.mu.Unlock()
		_ = link.TCP.Close() // nothing was promised to the remote
		return
	}
	c.feedback = link.Feedback
	c.UseLeafProtocol()
	c.Adopt(link.Conn, link.Unread)
	if level := link.Uplink.Negotiated; level.IsLevel() {
		c.Compress(level)
	}
	h.conns[id] = c
	h.leafOpened(c, " for account: "+link.Uplink.Account)
	h.stepLocked(0, event.Input{Kind: event.Opened, Conn: id, Text: c.Address().String(), ConnType: link.Way, Uplink: &link.Uplink})
	defer context.AfterFunc(ctx, func() { c.Close(wire.ClientClosed, false) })()
	ended := make(chan struct{})
	go c.ServeThen(func() { close(ended) })
	<-ended
}

// leafOpened logs a new leaf connection, gives it the write deadline for leaf nodes, and has it report slow messages.
func (h *Host) leafOpened(c *connection, detail string) {
	if d := h.leafs.Load().WriteDeadline; d > 0 {
		c.SetWriteTimeout(d)
	}
	c.SetWritePolicy(h.leafs.Load().WritePolicy)
	c.OnProgress(func() { h.step(event.Input{Kind: event.Receiving, Conn: ident.Conn(c.ID())}) })
	h.options.Log.Info(connName(c) + " - Leafnode connection created" + detail)
}

// applyLeafOrder carries out what the session of a leaf connection asks for.
func (h *Host) applyLeafOrder(c *connection, order *event.LeafOrder) {
	if order.Warning != "" {
		h.options.Log.Warn(connName(c) + " - " + order.Warning)
	}
	if order.Compress != "" {
		c.Compress(order.Compress)
	}
	if c.feedback != nil {
		c.feedback(order)
	}
}
