package config

import (
	"math"
	"net/url"
	"strings"

	"github.com/nats-io/nkeys"

	"weir/node/auth"
)

// Trust says which operators sign accounts, and which accounts there are.
type Trust struct {
	// Operators are JWTs of operators, or names of files that hold them.
	Operators []string
	// Keys are public keys of operators.
	Keys []string
	// Resolver says that accounts are those of Preload.
	Resolver bool
	// Dir is the directory in which accounts are kept that are pushed to the server; "" without one. AllowDelete lets operators delete
	// some, Limit bounds how many there may be, 0 does not.
	Dir         string
	AllowDelete bool
	Limit       int
	// HardDelete removes the files of deleted accounts instead of renaming them.
	HardDelete bool
	// TimeoutNanos bounds a lookup at other servers; 0 selects the default.
	TimeoutNanos int64
	// URL is where a web server has the accounts that are not known yet, "" without one, and TLS how it is asked; nil: as web servers are.
	URL string
	TLS *TLS
	// Cache says that Dir holds only the accounts whose users connect here, and TTLNanos after which time they are asked for again; 0:
	// never.
	Cache    bool
	TTLNanos int64
	// IntervalNanos is how often servers of a cluster compare their accounts; 0 leaves it to the edge.
	IntervalNanos int64
	// Preload are the JWTs of accounts in the order of the file.
	Preload []string
	// Sentinel is the JWT of a user that clients without one become; "" for none.
	Sentinel string
	// Pinned, when there are any, are the only accounts whose users may connect.
	Pinned []string
}

// Enabled reports whether operators decide who may connect.
func (t *Trust) Enabled() bool { return len(t.Operators) > 0 || len(t.Keys) > 0 }

func (t *Trust) takeKeys(v value) {
	t.Keys = v.texts()
	for _, key := range t.Keys {
		if !nkeys.IsValidPublicOperatorKey(key) {
			v.problem("trusted Keys %q are required to be a valid public operator nkey", key)
		}
	}
}

// takeResolver takes MEMORY, the address of a web server, or a block for accounts that are pushed to servers.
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

// takeURL takes URL(ADDRESS), with or without quotes around the address.
func (t *Trust) takeURL(v value, text string) {
	inner, begins := "", len(text) > len("URL") && strings.EqualFold(text[:len("URL")], "URL")
	if begins {
		inner = strings.Trim(strings.TrimSpace(text[len("URL"):]), "()\" ")
	}
	u, err := url.Parse(inner)
	if !begins || err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		// The text may hold a password.
		v.problem("resolver is none that weir knows: MEMORY, URL(http://HOST:PORT/PATH), { type: full } and { type: cache } are")
		return
	}
	t.Resolver, t.URL = true, inner
}

func (t *Trust) takeDirectory(v value) {
	kind := ""
	v.block([]field{
		{"type", func(v value) { v.text(&kind) }},
		{"dir", func(v value) { v.text(&t.Dir) }},
		{"allow_delete", func(v value) { v.truth(&t.AllowDelete) }},
		{"hard_delete", func(v value) { v.truth(&t.HardDelete) }},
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

// checkTrust reports what does not fit together about operators.
func (c *Config) checkTrust(add func(string, ...any)) {
	t := &c.Trust
	for _, key := range t.Pinned {
		if !nkeys.IsValidPublicAccountKey(key) {
			add("pinned account key %q is not a valid public account nkey", key)
		}
	}
	if !t.Enabled() {
		switch {
		case t.Resolver || len(t.Preload) > 0 || len(t.Pinned) > 0:
			add("resolver requires operators or trusted_keys")
		case c.WebSocket.JWTCookie != "" && c.WebSocket.Port != 0:
			add("trusted operators or trusted keys configuration is required for JWT authentication via cookie %q", c.WebSocket.JWTCookie)
		}
		return
	}
	a := &c.Authorization
	switch {
	case t.URL != "" && len(t.Preload) > 0:
		add("resolver_preload is only for resolvers that accounts can be added to, not for URL")
	case !t.Resolver:
		add("operators require an account resolver to be configured")
	case len(c.Accounts) > 0:
		add("operators do not allow Accounts to be configured directly")
	case len(a.Users) > 0 || a.User != "" || a.Token != "":
		add("operators do not allow users to be configured directly")
	case len(t.Operators) > 0 && len(t.Keys) > 0:
		add("conflicting options for 'TrustedKeys' and 'TrustedOperators'")
	case c.NoAuthUser != "" || c.WebSocket.Overrides():
		add("no_auth_user, and authorization of websocket, are not compatible with Trusted Operator")
	case c.TLS != nil && c.TLS.VerifyAndMap || c.WebSocket.TLS != nil && c.WebSocket.TLS.VerifyAndMap:
		add("verify_and_map is not compatible with Trusted Operator")
	}
}
