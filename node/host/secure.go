package host

import (
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"

	"weir/node/auth"
	"weir/node/event"
	"weir/node/monitor/collector"
	"weir/spec/ident"
	"weir/transport/tcp"
	"weir/transport/wire"
)

// Greet asks the node to send the INFO that a client is waiting for.
func (c *clients) Greet(id ident.Conn) {
	(*Host)(c).step(event.Input{Kind: event.Greet, Conn: id})
}

// Secured implements tcp.Handler. It reports a completed TLS or WebSocket handshake to the node, or logs its failure.
func (c *connection) Secured(id ident.Conn, h tcp.Handshake) {
	host, conn := c.host, id
	if h.Err != nil {
		if rejected(h.Err) {
			host.NoteRefusal(collector.CertificateRejected, c.Address().String())
		}
		host.logHandshakeError(conn, h.Err)
		return
	}
	in := event.Input{Kind: event.Secured, Conn: conn, Text: c.Address().String(), Cookies: cookies(h.Web), Deflated: h.Deflated}
	if c.Web() && c.Leaf() {
		in.ConnType = auth.LeafWebSocket
		host.leafOpened(c, " over WebSocket")
	}
	if c.Web() && c.MQTT() {
		in.ConnType = auth.MQTTWebSocket
	}
	if c.Web() && !c.Leaf() {
		host.tracer.Load().rename(id, connName(c))
	}
	if h.State != nil {
		in.TLS = &event.TLS{Version: versionName(h.State.Version), Cipher: tls.CipherSuiteName(h.State.CipherSuite), First: h.First}
		if len(h.State.VerifiedChains) > 0 {
			in.TLS.Certificate = auth.NewCertificate(h.State.PeerCertificates)
		}
		host.options.Log.Debug(fmt.Sprintf("%s - TLS handshake complete: version %s, cipher suite %s", host.clientName(conn),
			in.TLS.Version, in.TLS.Cipher))
	}
	host.mu.Lock()
	c.tls = h.State
	if err := host.checkPins(c); err != nil { // a reload has overtaken the handshake
		host.mu.Unlock()
		host.logHandshakeError(conn, err)
		c.Close(wire.TLSHandshakeFailure, true)
		return
	}
	if c.Web() {
		host.openWebSocket(c, in, h.ForeignPage)
		return
	}
	host.stepLocked(0, in)
}

// checkPins checks an accepted TLS connection against the current pins of its port. mu is held.
func (h *Host) checkPins(c *connection) error {
	guard := h.options.Guard
	switch c.port {
	case auth.WebSocket:
		guard = h.options.Web.Guard
	case auth.MQTT:
		guard = h.options.MQTT.Guard
	case auth.LeafNode:
		guard = h.leafs.Load().Guard
	}
	if guard == nil || c.tls == nil {
		return nil
	}
	if guard.Pins == nil {
		return nil
	}
	return guard.Pins.Check(c.tls)
}

// versionName returns a TLS version in the form "1.3".
func versionName(version uint16) string { return strings.TrimPrefix(tls.VersionName(version), "TLS ") }

func (h *Host) clientName(id ident.Conn) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c := h.conns[id]; c != nil {
		return connName(c)
	}
	return fmt.Sprintf("cid:%d", id)
}

func connName(c *connection) string {
	way := auth.Standard
	switch {
	case c.Leaf():
		way = auth.LeafNode
	case c.MQTT() && c.Web():
		way = auth.MQTTWebSocket
	case c.MQTT():
		way = auth.MQTT
	case c.Web():
		way = auth.WebSocket
	}
	address := c.Address().String()
	if forwarded := c.ForwardedFor(); forwarded != "" {
		address = forwarded + "/" + address
	}
	return clientName(ident.Conn(c.ID()), address, way)
}

// rejected reports whether a handshake has failed on the client's certificate, or by an alert from the client. Probes of the port do neither.
func rejected(err error) bool {
	var unverified *tls.CertificateVerificationError
	var alert *net.OpError
	return errors.As(err, &unverified) || errors.As(err, &alert) && alert.Op == "remote error"
}

// logHandshakeError logs a failed handshake. Failures typical of port probes are logged at debug level.
func (h *Host) logHandshakeError(id ident.Conn, err error) {
	if _, ok := errors.AsType[*tcp.ProxyError](err); ok {
		h.options.Log.Warn(fmt.Sprintf("%s - %v", h.clientName(id), err))
		return
	}
	if errors.Is(err, tcp.ErrHealthCheck) {
		h.options.Log.Debug(fmt.Sprintf("%s - %v", h.clientName(id), err))
		return
	}
	if early, ok := errors.AsType[*tcp.UpgradeError](err); ok {
		h.options.Log.Error(fmt.Sprintf("%s - websocket handshake error: %v", h.clientName(id), early.Reason))
		return
	}
	line := fmt.Sprintf("%s - TLS handshake error: %v%s", h.clientName(id), err, unverified(err))
	var late net.Error
	var garbled tls.RecordHeaderError
	if errors.As(err, &late) && late.Timeout() || errors.As(err, &garbled) && garbled.Conn != nil {
		h.options.Log.Debug(line)
		return
	}
	h.options.Log.Error(line)
}

// unverified describes the certificates that failed verification.
func unverified(err error) string {
	var refused *tls.CertificateVerificationError
	if !errors.As(err, &refused) {
		return ""
	}
	var subjects []string
	for _, c := range refused.UnverifiedCertificates {
		subjects = append(subjects, fmt.Sprintf("%s SHA-256: %x", c.Subject, sha256.Sum256(c.Raw)))
	}
	return " (" + strings.Join(subjects, "; ") + ")"
}
