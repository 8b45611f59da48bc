package config

import (
	"net/url"
	"slices"
	"strings"
	"time"
)

// DefaultHandshakeTimeoutNanos is the default for WebSocket.HandshakeTimeoutNanos. It lets a phone lose a packet three times.
const DefaultHandshakeTimeoutNanos = int64(10 * time.Second)

// WebSocket is the websocket block.
type WebSocket struct {
	// Host and Port are the address of the listener. Port 0 disables it and -1 picks a free port. For an empty host, see Config.LocalOnly.
	Host string
	Port int
	// Advertise is the host or host:port that the cluster announces to WebSocket clients in place of the listening address.
	Advertise string
	// NoTLS permits a listener without TLS.
	NoTLS bool
	// TLS enables TLS if it is not nil.
	TLS *TLS
	// SameOrigin rejects requests whose Origin is another host. AllowedOrigins, unless empty, lists the only accepted origins.
	SameOrigin     bool
	AllowedOrigins []string
	// Compression lets clients compress messages.
	Compression bool
	// HandshakeTimeoutNanos bounds the HTTP upgrade. It also bounds the TLS handshake, unless the timeout of TLS is longer.
	HandshakeTimeoutNanos int64
	// PingIntervalNanos overrides Config.PingIntervalNanos unless it is 0.
	PingIntervalNanos int64
	// User, Password, Token and NoAuthUser override the corresponding top-level options for WebSocket clients.
	User, Password, Token, NoAuthUser string
	// AuthTimeoutNanos overrides Authorization.TimeoutNanos unless it is 0.
	AuthTimeoutNanos int64
	// JWTCookie, UserCookie, PasswordCookie and TokenCookie are the names of cookies that hold credentials.
	JWTCookie, UserCookie, PasswordCookie, TokenCookie string
	// Headers are added to the upgrade response.
	Headers map[string]string
}

// Overrides reports whether the block has its own authentication.
func (w *WebSocket) Overrides() bool { return w.User != "" || w.Token != "" || w.NoAuthUser != "" }

func (w *WebSocket) take(v value) {
	v.block([]field{
		{"listen", func(v value) { v.listen(&w.Host, &w.Port) }},
		{"host net", func(v value) { v.text(&w.Host) }},
		{"port", func(v value) { v.integer(&w.Port, -1, PortMax) }},
		{"advertise", func(v value) { v.text(&w.Advertise) }},
		{"no_tls", func(v value) { v.boolean(&w.NoTLS) }},
		{"tls", func(v value) { w.TLS = takeWebTLS(v) }},
		{"same_origin", func(v value) { v.boolean(&w.SameOrigin) }},
		{"allowed_origins allowed_origin allow_origins allow_origin origins origin", func(v value) { w.AllowedOrigins = v.origins() }},
		{"compress compression", func(v value) { v.boolean(&w.Compression) }},
		{"handshake_timeout", func(v value) { v.seconds(&w.HandshakeTimeoutNanos) }},
		{"ping_interval", func(v value) { v.duration(&w.PingIntervalNanos) }},
		{"authorization authentication", func(v value) { takeOverride(v, &w.User, &w.Password, &w.Token, &w.AuthTimeoutNanos) }},
		{"no_auth_user", func(v value) { v.text(&w.NoAuthUser) }},
		{"jwt_cookie", func(v value) { v.text(&w.JWTCookie) }},
		{"user_cookie", func(v value) { v.text(&w.UserCookie) }},
		{"pass_cookie", func(v value) { v.text(&w.PasswordCookie) }},
		{"token_cookie", func(v value) { v.text(&w.TokenCookie) }},
		{"headers", func(v value) { w.takeHeaders(v) }},
	})
}

// takeOverride reads the authorization block of a listener, which replaces the server's.
func takeOverride(v value, user, password, token *string, timeoutNanos *int64) {
	v.block([]field{
		{"user username", func(v value) { v.text(user) }},
		{"password pass", func(v value) { v.secret(password) }},
		{"token", func(v value) { v.secret(token) }},
		{"timeout", func(v value) { v.seconds(timeoutNanos) }},
	})
	if *user != "" && *token != "" {
		v.problem("Cannot have a user/pass and token")
	}
	if *password != "" && *user == "" {
		v.problem("a password without a user would protect nothing; add the user, or use a token")
	}
}

// origins reads a list of the origins of web pages.
func (v value) origins() []string {
	texts := v.texts()
	for _, text := range texts {
		u, err := url.ParseRequestURI(text)
		switch {
		case err != nil:
			v.problem("unable to parse allowed origin: %v", err)
		case u.Scheme != "http" && u.Scheme != "https":
			v.problem("unable to parse allowed origin %q: allowed origins must be absolute URLs with http or https scheme", text)
		case u.Host == "":
			v.problem("unable to parse allowed origin %q: host is required", text)
		}
	}
	return texts
}

// ownHeaders are the response headers that the configuration cannot set.
var ownHeaders = []string{"host", "content-length", "connection", "upgrade", "nats-no-masking"}

func (w *WebSocket) takeHeaders(v value) {
	pairs, _ := v.entries("a block of texts")
	w.Headers = make(map[string]string, len(pairs))
	for _, pair := range pairs {
		var text string
		pair.text(&text)
		name := strings.ToLower(pair.key)
		switch {
		case slices.Contains(ownHeaders, name):
			pair.problem("websocket: invalid header %q not allowed", pair.key)
		case strings.HasPrefix(name, "sec-websocket-"):
			pair.problem("websocket: invalid header %q, \"Sec-WebSocket-\" prefix not allowed", pair.key)
		case name == "" || strings.ContainsAny(name, "\r\n\t :") || strings.ContainsAny(text, "\r\n"):
			pair.problem("websocket: invalid header %q", pair.key)
		}
		w.Headers[pair.key] = text
	}
}

// checkWebSocket validates the websocket block.
func (c *Config) checkWebSocket(r *refusals) {
	w := &c.WebSocket
	if w.Port == 0 {
		return
	}
	if w.TLS == nil && !w.NoTLS {
		r.add("websocket", "websocket requires TLS configuration, or no_tls: true")
	}
	w.TLS.checkCertificate("websocket", r)
	c.checkOverride("websocket", w.User, w.Token, w.NoAuthUser, r)
	w.checkCookies(r)
}

// checkCookies refuses a login by cookie that every site could use. To ignore the cookies of unknown pages instead would silently turn the
// operator's own pages into guests, because behind a proxy nothing tells them from those of others.
func (w *WebSocket) checkCookies(r *refusals) {
	if w.SameOrigin || len(w.AllowedOrigins) > 0 {
		return
	}
	for _, cookie := range []struct{ option, name string }{
		{"jwt_cookie", w.JWTCookie}, {"user_cookie", w.UserCookie}, {"pass_cookie", w.PasswordCookie}, {"token_cookie", w.TokenCookie},
	} {
		if cookie.name != "" {
			r.add("websocket."+cookie.option, "%s would let a page of any site log in with its visitor's cookie; list your own sites in the "+
				`websocket block, as in allowed_origins: ["https://app.example.com"], or set same_origin: true`, cookie.option)
			return // one line corrects them all
		}
	}
}

// checkOverride validates the authentication that the block of a listener has in place of the server's.
func (c *Config) checkOverride(block, user, token, noAuthUser string, r *refusals) {
	if noAuthUser != "" && c.AccountOf(noAuthUser) == "" {
		r.add(block+".no_auth_user",
			"%s no_auth_user: %q not present as user or nkey in authorization block or account configuration", block, noAuthUser)
	}
	users := len(c.Authorization.Users) > 0
	for _, a := range c.Accounts {
		users = users || len(a.Users) > 0
	}
	if users && user != "" {
		r.add(block+".authorization", "%s authentication username not compatible with presence of users/nkeys", block)
	}
	if users && token != "" {
		r.add(block+".authorization", "%s authentication token not compatible with presence of users/nkeys", block)
	}
}
