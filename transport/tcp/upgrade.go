package tcp

import (
	"bytes"
	"cmp"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"weir/transport/wire"
)

// LeafPath ends the URL path of a leaf node's WebSocket request.
const LeafPath = "/leafnode"

// WebSockets configures the HTTP upgrade of a listener. It is immutable.
type WebSockets struct {
	// Timeout bounds the request and its answer.
	Timeout time.Duration
	// SameOrigin requires the Origin header to match the host. Origins, unless empty, lists the allowed ones. Requests without an Origin,
	// which do not come from browsers, always pass.
	SameOrigin bool
	Origins    []Origin
	// Compression lets clients ask for compressed messages.
	Compression bool
	// LeafNodes lets leaf nodes connect, at any path that ends in LeafPath.
	LeafNodes bool
	// MQTT lets MQTT clients connect; see MQTTPath.
	MQTT bool
	// Headers are added to the response, sorted by name.
	Headers []Header
	// Cookies are the names of the cookies from which credentials are taken.
	Cookies Credentials
}

// Header is an HTTP response header.
type Header struct{ Name, Value string }

// Credentials holds the values, or the names, of the cookies that authenticate a client.
type Credentials struct {
	JWT, User, Password, Token string
}

// Origin is a web origin in lower case.
type Origin struct{ Scheme, Host, Port string }

// ParseOrigin reads the URL of an origin.
func ParseOrigin(text string) (Origin, error) {
	u, err := url.ParseRequestURI(text)
	switch {
	case err != nil:
		return Origin{}, err
	case u.Scheme != "http" && u.Scheme != "https":
		return Origin{}, fmt.Errorf("%q: allowed origins must be absolute URLs with http or https scheme", text)
	case u.Host == "":
		return Origin{}, fmt.Errorf("%q: host is required", text)
	}
	return originOf(u.Scheme, u.Host)
}

// originOf completes "host[:port]" with the port of the scheme.
func originOf(scheme, hostPort string) (Origin, error) {
	host, port, err := net.SplitHostPort(hostPort)
	var incomplete *net.AddrError
	if errors.As(err, &incomplete) && strings.Contains(incomplete.Err, "missing port") {
		host, port, err = hostPort, "80", nil
		if scheme == "https" {
			port = "443"
		}
	}
	return Origin{Scheme: strings.ToLower(scheme), Host: strings.ToLower(host), Port: port}, err
}

// refusal is a rejected upgrade request with its HTTP status.
type refusal struct {
	status int
	text   string
}

// Error implements error.
func (r *refusal) Error() string { return r.text }

// UpgradeError reports a failed WebSocket handshake.
type UpgradeError struct{ Reason error }

// Error implements error.
func (e *UpgradeError) Error() string { return "websocket handshake error: " + e.Reason.Error() }

// Unwrap returns the cause.
func (e *UpgradeError) Unwrap() error { return e.Reason }

func refuse(status int, format string, args ...any) *refusal {
	return &refusal{status: status, text: fmt.Sprintf(format, args...)}
}

// upgrade reads and answers the HTTP request and switches to WebSocket frames, also for output that is already queued. It adds to h
// what the request says about the client.
func (c *Conn) upgrade(w *WebSockets, h *Handshake) error {
	sock := c.sock
	limit := time.Now().Add(w.Timeout)
	if err := sock.SetDeadline(limit); err != nil {
		return err
	}
	request, followed, err := readRequest(sock, limit)
	if err != nil {
		return c.failUpgrade(err, w.Timeout)
	}
	c.forwarded.Store(new(forwardedFor(request)))
	if request.Method == http.MethodOptions && request.RequestURI == "*" { // HTTP's way to ask whether a server is up
		_, _ = io.WriteString(sock, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
		return ErrHealthCheck
	}
	reason := w.validate(request, c.protected)
	if reason == nil && followed {
		reason = refuse(http.StatusBadRequest, "client sent data before handshake is complete")
	}
	if reason != nil {
		return c.failUpgrade(reason, w.Timeout)
	}
	compresses := w.Compression && offersDeflate(request.Header["Sec-Websocket-Extensions"])
	unmasked := request.Header.Get(noMaskingHeader) == "true"
	if _, err := sock.Write(w.accept(request, compresses, unmasked)); err != nil {
		return err
	}
	if err := sock.SetDeadline(time.Time{}); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	if c.closing {
		// If this fails, so does the write, which closes the connection.
		_ = sock.SetWriteDeadline(limit)
	}
	frames := newFramed(Resumable(sock), compresses, !unmasked)
	c.sock, c.protected, c.held = frames, true, false
	switch {
	case w.carriesMQTT(request):
		frames.binaryOnly = true
		c.UseMQTT()
	case strings.HasSuffix(request.URL.EscapedPath(), LeafPath):
		c.UseLeafProtocol()
	}
	h.Web, h.ForeignPage = w.credentials(request), w.foreignPage(request, sock.LocalAddr(), sock.RemoteAddr())
	return nil
}

// Accept performs the server's side of the handshake on a socket that no Conn serves, and returns the framed connection. mqtt reports whether
// it carries MQTT. After an error the caller has to close sock.
func (w *WebSockets) Accept(sock net.Conn) (conn net.Conn, h Handshake, mqtt bool, err error) {
	c := &Conn{sock: sock}
	err = c.upgrade(w, &h)
	return c.sock, h, c.MQTT(), err
}

// failUpgrade sends the client its answer if err is a refusal, and returns the error for the log.
func (c *Conn) failUpgrade(err error, timeout time.Duration) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return tooSlow(timeout)
	}
	if reason, refused := errors.AsType[*refusal](err); refused {
		// If the client is gone already, the reason still says more than the error of the socket.
		_ = c.sock.SetWriteDeadline(time.Now().Add(closeTimeout))
		_, _ = c.sock.Write(reason.answer())
		c.unread.Store(true)
	}
	return err
}

func tooSlow(timeout time.Duration) error {
	return fmt.Errorf("not complete after %v; if clients need longer, raise handshake_timeout in the websocket block", timeout)
}

// secureWebSocket is secure for the WebSocket port. It tells health checks and plain HTTP from TLS handshakes that fail.
func (c *Conn) secureWebSocket(g *Guard) (goesOn bool) {
	deadline := time.Now().Add(g.Timeout)
	begun, err := c.readWithin(g.Timeout)
	switch {
	case err != nil:
		err = ErrHealthCheck
	case len(begun) == 0:
		err = tooSlow(g.Timeout)
	case begun[0] != recordHandshake:
		plain := refuse(http.StatusBadRequest, "the client has not begun TLS; connect to wss://, and without the PROXY protocol")
		err = c.failUpgrade(plain, g.Timeout)
	case !g.admit(time.Now()):
		err = errors.New("too many TLS handshakes in this second")
	default:
		return c.handshakeTLS(g, begun, true, deadline)
	}
	c.endUpgrade(err)
	return false
}

// endUpgrade reports that the connection has not become a WebSocket, and ends it.
func (c *Conn) endUpgrade(reason error) {
	c.handler.Secured(c.id, Handshake{Err: &UpgradeError{reason}})
	c.end(wire.ProtocolViolation)
}

// carriesMQTT reports whether a request is that of an MQTT client.
func (w *WebSockets) carriesMQTT(r *http.Request) bool {
	return w.MQTT && (strings.HasSuffix(r.URL.EscapedPath(), MQTTPath) || mqttSubprotocol(r) != "")
}

// mqttSubprotocol returns the best of mqttSubprotocols that a request offers, or "".
func mqttSubprotocol(r *http.Request) string {
	for _, name := range mqttSubprotocols {
		if hasToken(r.Header["Sec-Websocket-Protocol"], name) {
			return name
		}
	}
	return ""
}

// noMaskingHeader lets a non-browser client ask to send unmasked frames.
const noMaskingHeader = "Nats-No-Masking"

// validate validates an upgrade request and returns nil if it is acceptable.
func (w *WebSockets) validate(r *http.Request, secure bool) *refusal {
	key := r.Header.Get("Sec-Websocket-Key")
	nonce, err := base64.StdEncoding.DecodeString(key)
	path := r.URL.EscapedPath()
	switch {
	case strings.HasSuffix(path, MQTTPath) && !w.MQTT:
		return refuse(http.StatusNotFound, "mqtt websocket endpoint not enabled")
	case strings.HasSuffix(path, LeafPath) && !w.LeafNodes:
		return refuse(http.StatusNotFound, "leafnode websocket endpoint not enabled")
	case r.Method != http.MethodGet:
		return refuse(http.StatusMethodNotAllowed, "request method must be GET")
	case r.Host == "":
		return refuse(http.StatusBadRequest, "'Host' missing in request")
	case !hasToken(r.Header["Upgrade"], "websocket"):
		return refuse(http.StatusBadRequest, "invalid value for header 'Upgrade'")
	case !hasToken(r.Header["Connection"], "Upgrade"):
		return refuse(http.StatusBadRequest, "invalid value for header 'Connection'")
	case key == "":
		return refuse(http.StatusBadRequest, "key missing")
	case err != nil || len(nonce) != 16:
		return refuse(http.StatusBadRequest, "invalid websocket key")
	case !hasToken(r.Header["Sec-Websocket-Version"], "13"):
		return refuse(http.StatusBadRequest, "invalid version")
	}
	if err := w.checkOrigin(r, secure); err != nil {
		return refuse(http.StatusForbidden, "origin not allowed: %.400v", err) // the error of a parser quotes all of its input
	}
	return nil
}

// hasToken reports whether any of the comma-separated header values contains the token.
func hasToken(values []string, token string) bool {
	for _, list := range values {
		for one := range strings.SplitSeq(list, ",") {
			if strings.EqualFold(strings.Trim(one, " \t"), token) {
				return true
			}
		}
	}
	return false
}

// originHeader returns the origin that a request names, or "".
func originHeader(r *http.Request) string {
	return cmp.Or(r.Header.Get("Origin"), r.Header.Get("Sec-Websocket-Origin"))
}

// checkOrigin returns an error if the request's origin is not allowed.
func (w *WebSockets) checkOrigin(r *http.Request, secure bool) error {
	text := originHeader(r)
	if text == "" || !w.SameOrigin && len(w.Origins) == 0 {
		return nil
	}
	u, err := url.ParseRequestURI(text)
	if err != nil {
		return err
	}
	origin, err := originOf(u.Scheme, u.Host)
	if err != nil {
		return err
	}
	if w.SameOrigin {
		scheme := "http"
		if secure {
			scheme = "https"
		}
		if own, err := originOf(scheme, r.Host); err != nil || own != origin {
			return fmt.Errorf("not same origin: %.100q is not %.100q; behind a proxy that ends TLS or changes the host, "+
				"use allowed_origins instead of same_origin", text, scheme+"://"+r.Host)
		}
	}
	if len(w.Origins) > 0 && !slices.Contains(w.Origins, origin) {
		return fmt.Errorf("not in the allowed list: %.100q", text)
	}
	return nil
}

// offersDeflate reports whether the client offers permessage-deflate without restricting the server's window.
func offersDeflate(values []string) bool {
	for _, list := range values {
		for offer := range strings.SplitSeq(list, ",") {
			name, parameters, _ := strings.Cut(offer, ";")
			if strings.EqualFold(strings.TrimSpace(name), "permessage-deflate") && !strings.Contains(strings.ToLower(parameters), "server_max_window_bits") {
				return true
			}
		}
	}
	return false
}

// credentials extracts the credentials from the cookies of a request.
func (w *WebSockets) credentials(r *http.Request) (c Credentials) {
	for _, cookie := range r.Cookies() {
		switch cookie.Name {
		case "":
		case w.Cookies.JWT:
			c.JWT = cookie.Value
		case w.Cookies.User:
			c.User = cookie.Value
		case w.Cookies.Password:
			c.Password = cookie.Value
		case w.Cookies.Token:
			c.Token = cookie.Value
		}
	}
	return c
}

// acceptGUID is the constant of RFC 6455 that is appended to the key.
const acceptGUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"

// acceptKey returns the Sec-WebSocket-Accept value for a request's key.
func acceptKey(key string) string {
	sum := sha1.Sum([]byte(key + acceptGUID))
	return base64.StdEncoding.EncodeToString(sum[:])
}

// deflateExtension is the only form of permessage-deflate in use: every message is compressed on its own.
const deflateExtension = "permessage-deflate; server_no_context_takeover; client_no_context_takeover"

// accept returns the 101 response.
func (w *WebSockets) accept(r *http.Request, compresses, unmasked bool) []byte {
	var b bytes.Buffer
	b.WriteString("HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n")
	fmt.Fprintf(&b, "Sec-WebSocket-Accept: %s\r\n", acceptKey(r.Header.Get("Sec-Websocket-Key")))
	if compresses {
		b.WriteString("Sec-WebSocket-Extensions: " + deflateExtension + "\r\n")
	}
	if name := mqttSubprotocol(r); w.MQTT && name != "" {
		b.WriteString("Sec-WebSocket-Protocol: " + name + "\r\n")
	}
	if unmasked {
		b.WriteString(noMaskingHeader + ": true\r\n")
	}
	for _, h := range w.Headers {
		fmt.Fprintf(&b, "%s: %s\r\n", h.Name, h.Value)
	}
	b.WriteString("\r\n")
	return b.Bytes()
}

// answer returns the error response. The detailed reason is only logged.
func (r *refusal) answer() []byte {
	text := http.StatusText(r.status) + "\n"
	return fmt.Appendf(nil, "HTTP/1.1 %d %sSec-Websocket-Version: 13\r\nContent-Type: text/plain; charset=utf-8\r\n"+
		"X-Content-Type-Options: nosniff\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s",
		r.status, strings.TrimSuffix(text, "\n")+"\r\n", len(text), text)
}

// finishHandshake performs the WebSocket upgrade, if any, and calls Handler.Secured. It reports false if the connection has ended.
func (c *Conn) finishHandshake(h Handshake) bool {
	if c.web == nil {
		c.handler.Secured(c.id, h)
		return true
	}
	if err := c.upgrade(c.web, &h); err != nil {
		c.endUpgrade(err)
		return false
	}
	h.Deflated = c.sock.(*framed).compresses
	c.handler.Secured(c.id, h)
	c.Flush()
	return true
}
