package config

import (
	"math"
	"net/url"
	"strings"

	"weir/node/auth"
)

// Trust configures the trusted operators and the account resolver.
type Trust struct {
	// Operators are JWTs of operators, or names of files that hold them.
	Operators []string
	// Keys are public keys of operators.
	Keys []string
	// Resolver reports that a resolver of any type is configured.
	Resolver bool
	// Dir is the directory of a full or cache resolver. AllowDelete permits delete requests. Limit bounds the number of accounts; 0 means
	// no limit.
	Dir         string
	AllowDelete bool
	Limit       int
	// HardDelete removes the files of deleted accounts instead of renaming them.
	HardDelete bool
	// TimeoutNanos bounds a lookup at other servers; 0 selects the default.
	TimeoutNanos int64
	// URL is the address of a URL resolver. TLS configures its connections; nil uses the system's defaults.
	URL string
	TLS *TLS
	// Cache selects the cache resolver, which fetches accounts on demand and again after TTLNanos; 0 means never again.
	Cache    bool
	TTLNanos int64
	// IntervalNanos is how often servers synchronize their accounts; 0 selects the default.
	IntervalNanos int64
	// Preload are the JWTs of accounts in the order of the file.
	Preload []string
	// Sentinel is the user JWT of clients that send none.
	Sentinel string
	// Pinned restricts connections to these accounts, unless it is empty.
	Pinned []string
	// ClassicalOnly is set if allowed_algorithms lists only Ed25519.
	ClassicalOnly bool `json:"-"`
}

// Enabled reports whether the server is in operator mode.
func (t *Trust) Enabled() bool { return len(t.Operators) > 0 || len(t.Keys) > 0 }

func (t *Trust) takeKeys(v value) {
	t.Keys = v.texts()
	for _, key := range t.Keys {
		if !auth.IsOperatorKey(auth.KeyID(key)) {
			v.problem("trusted Keys %q are required to be a valid public operator nkey", key)
		}
		v.needsWholeKey(key)
	}
}

// takeResolver reads MEMORY, URL(ADDRESS), or the block of a full or cache resolver.
func (t *Trust) takeResolver(v value) {
	text, ok := v.raw.(string)
	switch {
	case !ok:
		t.takeDirectory(v)
	case strings.EqualFold(text, "MEMORY"), strings.EqualFold(text, "MEM"):
		t.Resolver = true
	default:
		t.takeURL(v, text)
	}
}

// takeURL reads URL(ADDRESS), with or without quotes around the address.
func (t *Trust) takeURL(v value, text string) {
	inner, begins := "", len(text) > len("URL") && strings.EqualFold(text[:len("URL")], "URL")
	if begins {
		inner = strings.Trim(strings.TrimSpace(text[len("URL"):]), "()\" ")
	}
	u, err := url.Parse(inner)
	if !begins || err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		// Do not quote the text: it may contain a password.
		v.problem("resolver is none that weir knows: MEMORY, URL(http://HOST:PORT/PATH), { type: full } and { type: cache } are")
		return
	}
	t.Resolver, t.URL = true, inner
}

func (t *Trust) takeDirectory(v value) {
	kind := ""
	v.block([]field{
		{"type", func(v value) { v.text(&kind) }},
		{"dir", func(v value) { v.directory(&t.Dir) }},
		{"allow_delete", func(v value) { v.boolean(&t.AllowDelete) }},
		{"hard_delete", func(v value) { v.boolean(&t.HardDelete) }},
		{"limit", func(v value) { v.integer(&t.Limit, 0, math.MaxInt32) }},
		{"interval", func(v value) { v.duration(&t.IntervalNanos) }},
		{"ttl", func(v value) { v.duration(&t.TTLNanos) }},
		{"timeout", func(v value) { v.duration(&t.TimeoutNanos) }},
	})
	t.Cache = strings.EqualFold(kind, "cache")
	switch {
	case strings.EqualFold(kind, "mem"), strings.EqualFold(kind, "memory"):
		t.Dir = ""
	case !t.Cache && !strings.EqualFold(kind, "full"):
		v.problem("resolver type %q is none that weir knows: full, cache and memory are", kind)
	case t.Dir == "":
		v.problem("dir has no value and needs to point to a directory")
	case t.Cache && t.IntervalNanos != 0:
		v.problem("cache does not accept interval: it asks for an account when a user of it connects")
	case !t.Cache && t.TTLNanos != 0:
		v.problem("full does not accept ttl: its accounts are kept until they are deleted")
	}
	t.Resolver = true
}

func (t *Trust) takePreload(v value) {
	pairs, _ := v.entries("a block of account JWTs by public keys")
	t.Preload = nil
	for _, pair := range pairs {
		text := ""
		pair.text(&text)
		if text == "" {
			continue
		}
		a, err := auth.DecodeAccount(text)
		switch {
		case err != nil:
			pair.problem("%v", err)
		case a.Claims.Subject != pair.key:
			pair.problem("account JWT is that of %s", a.Claims.Subject)
		default:
			t.Preload = append(t.Preload, text)
		}
	}
}

// checkTrust validates operator mode against the other options.
func (c *Config) checkTrust(r *refusals) {
	t := &c.Trust
	if key := c.postQuantumKey(); key != "" && t.ClassicalOnly {
		r.add("allowed_algorithms", "%v", NotAllowedAlgorithm(key))
	}
	for _, key := range t.Pinned {
		if !auth.IsAccountKey(key) {
			r.add("resolver_pinned_accounts", "pinned account key %q is not a valid public account nkey", key)
		}
	}
	if !t.Enabled() {
		if c.WebSocket.JWTCookie != "" && c.WebSocket.Port != 0 {
			r.add("websocket.jwt_cookie",
				"trusted operators or trusted keys configuration is required for JWT authentication via cookie %q", c.WebSocket.JWTCookie)
		}
		return
	}
	a := &c.Authorization
	if t.URL != "" && len(t.Preload) > 0 {
		r.add("resolver_preload", "resolver_preload is only for resolvers that accounts can be added to, not for URL")
	}
	if !t.Resolver {
		r.add(c.Trust.option(), "operators require an account resolver to be configured")
	}
	if len(c.Accounts) > 0 {
		r.add("accounts", "operators do not allow Accounts to be configured directly")
	}
	if len(a.Users) > 0 || a.User != "" || a.Token != "" {
		r.add("authorization", "operators do not allow users to be configured directly")
	}
	if len(t.Operators) > 0 && len(t.Keys) > 0 {
		r.add("trusted", "conflicting options for 'TrustedKeys' and 'TrustedOperators'")
	}
	if c.NoAuthUser != "" || c.WebSocket.Overrides() {
		r.add(c.Trust.option(), "no_auth_user, and authorization of websocket, are not compatible with Trusted Operator")
	}
	if c.MQTT.Overrides() {
		r.add("mqtt", "no_auth_user and authorization of mqtt are not compatible with Trusted Operator")
	}
	if c.TLS != nil && c.TLS.VerifyAndMap || c.WebSocket.TLS != nil && c.WebSocket.TLS.VerifyAndMap || c.MQTT.MapsCertificates() {
		r.add(c.Trust.option(), "verify_and_map is not compatible with Trusted Operator")
	}
}

// option returns the path of the option that turns operator mode on.
func (t *Trust) option() string {
	if len(t.Operators) > 0 {
		return "operator"
	}
	return "trusted"
}

// unusedOptions returns the names of the options that are set and have no effect, because there is no operator.
func (t *Trust) unusedOptions() (names []string) {
	if t.Enabled() {
		return nil
	}
	for _, o := range []struct {
		name string
		set  bool
	}{
		{"resolver", t.Resolver}, {"resolver_preload", len(t.Preload) > 0}, {"resolver_pinned_accounts", len(t.Pinned) > 0},
		{"resolver_tls", t.TLS != nil}, {"default_sentinel", t.Sentinel != ""},
	} {
		if o.set {
			names = append(names, o.name)
		}
	}
	return names
}
