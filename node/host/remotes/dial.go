package remotes

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"weir/node/auth"
	"weir/node/auth/keyfile"
	"weir/node/config"
	"weir/node/event"
	"weir/transport/tcp"
	"weir/transport/wire"
)

const (
	// defaultTimeout bounds each stage of dialing for which the configuration sets no timeout.
	defaultTimeout = 5 * time.Second
	// infoBytesMax bounds the first INFO line.
	infoBytesMax = 64 << 10
)

var errWrongPort = errors.New("it is not a port for leaf nodes; check the url of the remote")

func timeout(nanos int64) time.Duration { return cmp.Or(time.Duration(nanos), defaultTimeout) }

// lookupIP resolves a name. Tests replace it.
var lookupIP = net.DefaultResolver.LookupIP

// dial connects to one URL of the remote, at the first of its addresses that answers.
func (r *Remote) dial(ctx context.Context, target config.LeafURL) (link *Link, err error) {
	next := target.Address
	if r.Config.Proxy != nil {
		next = r.Config.Proxy.Address
	}
	addresses, err := tcp.Resolve(ctx, lookupIP, next, timeout(r.Config.DialTimeoutNanos))
	if err != nil {
		return nil, err
	}

	var configured []string
	for _, u := range r.Config.URLs {
		configured = append(configured, u.Address)
	}
	for _, address := range addresses {
		err = tcp.WithServerName(target.Address, configured, func(serverName string) (err error) {
			link, err = r.dialAddress(ctx, address, target, serverName)
			return err
		})
		if err == nil {
			break
		}
	}
	return link, err
}

// dialAddress connects to one address of the target, or of the proxy.
func (r *Remote) dialAddress(ctx context.Context, address string, target config.LeafURL, serverName string) (*Link, error) {
	uplink, err := r.Uplink(target)
	if err != nil {
		return nil, err
	}

	begin := time.Now()
	sock, err := (&net.Dialer{Timeout: timeout(r.Config.DialTimeoutNanos)}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = sock.Close() })()
	link := &Link{TCP: sock.(*net.TCPConn), Conn: sock, Way: auth.LeafNode, Uplink: uplink}
	if err := r.handshake(link, target, serverName, time.Since(begin)); err != nil {
		_ = sock.Close() // the handshake's error is the one to report
		return nil, err
	}
	return link, nil
}

// Uplink returns the session's parameters. The credentials file is read for each attempt, so it can be rotated without a reload.
func (r *Remote) Uplink(target config.LeafURL) (u event.Uplink, err error) {
	c := &r.Config
	if at := slices.IndexFunc(c.URLs, func(o config.LeafURL) bool { return o.User != "" }); at >= 0 && target.User == "" {
		target = c.URLs[at] // discovered URLs have no credentials
	}
	u = event.Uplink{
		Account: c.Account, User: target.User, Password: target.Password, Seed: c.Seed, DenyImports: c.DenyImports, DenyExports: c.DenyExports,
		Hub: c.Hub, Isolate: c.Isolate, RequestIsolation: c.RequestIsolation, Compression: c.Compression,
	}
	u.HasSiblings = r.HasSiblings
	for _, url := range c.URLs {
		u.Remote += url.Address + " "
	}
	if u.Password == "" {
		u.Token = u.User
	}
	if c.Credentials != "" {
		u.JWT, u.Seed, err = ReadCredentials(c.Credentials)
	}
	return u, err
}

// ReadCredentials returns the user JWT and the seed in a credentials file.
func ReadCredentials(file string) (jwt, seed string, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", "", err
	}
	if jwt, err = keyfile.JWT(text); err != nil || !strings.HasPrefix(jwt, "eyJ") {
		return "", "", fmt.Errorf("%s holds no user JWT", file)
	}
	pair, err := keyfile.Key(text)
	if err != nil {
		return "", "", fmt.Errorf("%s %w", file, err)
	}
	raw, err := pair.Seed()
	return jwt, string(raw), err
}

// handshake stacks the configured layers on the link, reads the first INFO and negotiates compression.
func (r *Remote) handshake(link *Link, target config.LeafURL, serverName string, roundTrip time.Duration) error {
	c := &r.Config
	if c.Proxy != nil {
		if err := r.tunnel(link, target.Address); err != nil {
			return fmt.Errorf("proxy %s: %w", c.Proxy.Address, err)
		}
	}
	wantsTLS := c.Protected || c.TLS != nil
	tlsFirst := c.WebSocket || c.TLS != nil && c.TLS.HandshakeFirst
	if wantsTLS && tlsFirst {
		if err := r.secure(link, serverName); err != nil {
			return err
		}
	}
	info, err := r.readInfo(link, target)
	if err != nil {
		return err
	}
	if !tlsFirst && (wantsTLS || info.TLSRequired) {
		if err := r.secure(link, serverName); err != nil {
			return err
		}
	}
	u := &link.Uplink
	if u.Negotiated, err = u.Compression.Negotiate(info.Compression, int64(roundTrip)); err != nil {
		return err
	}
	if u.Negotiated.IsLevel() {
		// This INFO is the last uncompressed operation in either direction.
		link.Unread = nil
		if _, err := link.Conn.Write(wire.AppendLeafInfo(nil, &wire.LeafInfo{Compression: u.Compression.Offer()})); err != nil {
			return err
		}
	}
	return link.TCP.SetDeadline(time.Time{})
}

// readInfo upgrades the link to a WebSocket if the remote is one, and reads the first INFO.
func (r *Remote) readInfo(link *Link, target config.LeafURL) (info wire.LeafInfo, err error) {
	c := &r.Config
	if err := link.TCP.SetDeadline(time.Now().Add(timeout(c.InfoTimeoutNanos))); err != nil {
		return info, err
	}
	if c.WebSocket {
		at := &url.URL{Host: target.Address, Path: strings.TrimSuffix(target.Path, "/") + tcp.LeafPath}
		framed, deflating, err := tcp.RequestWebSocket(tcp.Resumable(link.Conn), at, c.Deflate, c.NoMasking)
		if err != nil {
			return info, err
		}
		link.Conn, link.Way = framed, auth.LeafWebSocket
		if deflating {
			link.Uplink.Compression.Mode = wire.CompressionOff // compressing twice gains nothing
		}
	}
	if link.Unread, err = tcp.ReadThrough(link.Conn, "\n", infoBytesMax); err != nil {
		return info, fmt.Errorf("waiting for INFO: %w", err)
	}
	args, isInfo := bytes.CutPrefix(link.Unread, []byte("INFO "))
	if !isInfo || json.Unmarshal(args, &info) != nil || info.ClientID == 0 || info.LeafURLs == nil && !info.InfoOnConnect {
		return info, errWrongPort
	}
	return info, nil
}

// tunnel asks the proxy at the other end of the link to connect to address.
func (r *Remote) tunnel(link *Link, address string) error {
	p := r.Config.Proxy
	if p.TLS != nil {
		if err := link.startTLS(r.ProxyTLS, p.TLS, hostOf(p.Address)); err != nil {
			return err
		}
	}
	if err := link.TCP.SetDeadline(time.Now().Add(timeout(cmp.Or(p.TimeoutNanos, r.Config.DialTimeoutNanos)))); err != nil {
		return err
	}
	return tcp.RequestTunnel(link.Conn, address, p.User, p.Password)
}

// secure performs the TLS handshake with a server of the remote.
func (r *Remote) secure(link *Link, serverName string) error {
	if err := link.startTLS(r.TLS, r.Config.TLS, serverName); err != nil {
		return err
	}
	return r.Pins.Check(new(link.Conn.(*tls.Conn).ConnectionState()))
}

// startTLS performs a client handshake. settings and block are nil if the configuration has no tls block.
func (l *Link) startTLS(settings *tls.Config, block *config.TLS, serverName string) error {
	settings = cmp.Or(settings.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
	settings.ServerName = serverName
	if err := l.TCP.SetDeadline(time.Now().Add(timeout(cmp.Or(block, &config.TLS{}).TimeoutNanos))); err != nil {
		return err
	}
	secured := tls.Client(tcp.Resumable(l.Conn), settings)
	if err := secured.Handshake(); err != nil {
		return fmt.Errorf("TLS handshake: %w", err)
	}
	l.Conn = secured
	return nil
}

func hostOf(address string) string {
	name, _, _ := net.SplitHostPort(address) // addresses are validated where they enter
	return name
}
