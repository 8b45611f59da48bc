package config

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"
)

// TLS is a tls block.
type TLS struct {
	// CertFile and KeyFile hold this server's certificate. CAFile holds the trusted authorities; "" uses the system's.
	CertFile, KeyFile, CAFile string
	// MoreCerts holds the entries of certs after the first. The other side selects one by server name or authority.
	MoreCerts []KeyPair `json:",omitempty"`
	// Insecure skips the verification of dialed servers.
	Insecure bool
	// MinVersion is "1.2" or "1.3".
	MinVersion string
	// TimeoutNanos is how long a handshake may take.
	TimeoutNanos int64

	// Pinned, unless empty, lists the only public keys that the other side may have, as SHA-256 in lower-case hexadecimal.
	Pinned []string `json:",omitempty"`

	// Verify requires a client certificate, which routes always do. VerifyAndMap also derives the user from it.
	Verify, VerifyAndMap bool
	// VerifyOptional verifies the certificate of a client that presents one, and admits others.
	VerifyOptional bool `json:",omitempty"`
	// Provided is set if the program that embeds the server supplies the certificate.
	Provided bool `json:",omitempty"`
	// ProvidedAuthority is set if that program also decides which certificates of clients it trusts.
	ProvidedAuthority bool `json:",omitempty"`
	// CheckKnownURLs admits a route if its certificate is valid for the host of a configured route.
	CheckKnownURLs bool `json:",omitempty"`
	// CipherSuites and CurvePreferences use the names of crypto/tls; empty selects the secure defaults.
	CipherSuites, CurvePreferences []string
	// InsecureCiphers permits insecure CipherSuites.
	InsecureCiphers bool
	// HandshakeFirst expects the TLS handshake before INFO. After FallbackNanos without one, the server sends INFO anyway; 0 disables the
	// fallback.
	HandshakeFirst bool
	FallbackNanos  int64
	// RateLimit limits the handshakes per second; 0 means no limit.
	RateLimit int64
}

// Verifies reports whether the block of a listener, which may be nil, demands a certificate.
func (t *TLS) Verifies() bool { return t != nil && t.Verify }

// KeyPair names the files of a certificate and its key.
type KeyPair struct{ CertFile, KeyFile string }

// FallbackNanosDefault is the fallback delay of handshake_first: "auto".
const FallbackNanosDefault = int64(50 * time.Millisecond)

// common returns the options of every tls block.
func (t *TLS) common() []field {
	exclusive := func(v value) value {
		if t.CertFile != "" {
			v.problem("cannot combine 'cert_file' option with 'certs' option")
		}
		return v
	}
	return []field{
		{"cert_file", func(v value) { exclusive(v).filePath(&t.CertFile) }},
		{"certs certificates", func(v value) { t.takeCerts(exclusive(v)) }},
		{"key_file", func(v value) { v.filePath(&t.KeyFile) }},
		{"ca_file", func(v value) { v.filePath(&t.CAFile) }},
		{"timeout", func(v value) {
			v.seconds(&t.TimeoutNanos)
			t.TimeoutNanos = cmp.Or(t.TimeoutNanos, DefaultTLSTimeoutNanos)
		}},
		{"min_version", func(v value) {
			v.text(&t.MinVersion)
			if t.MinVersion != "1.2" && t.MinVersion != "1.3" {
				v.problem("min_version is %q, not \"1.2\" or \"1.3\"", t.MinVersion)
			}
		}},
		{"cipher_suites", func(v value) { t.CipherSuites = v.names() }},
		{"curve_preferences", func(v value) { t.CurvePreferences = v.names() }},
		{"allow_insecure_cipher_suites", func(v value) { v.boolean(&t.InsecureCiphers) }},
		{"pinned_certs", t.takePinned},
		{"verify_cert_and_check_known_urls", func(v value) {
			if !isOff(v) {
				v.problem("verify_cert_and_check_known_urls not supported in this context: it applies to the tls block of a cluster")
			}
		}},
		unsupportedUnless("ocsp_peer", func(v value) bool { return isOff(v) || v.entry("verify") == false }),
		unsupportedUnless("cert_store cert_match cert_match_by cert_match_skip_invalid ca_certs_match", isOff),
	}
}

// take reads a tls block. The options in own add to the common ones, or replace them.
func (t *TLS) take(v value, own ...field) {
	v.block(append(own, t.common()...))
	t.checkPair(v)
}

// checkPair reports a certificate without a key, and a key without a certificate.
func (t *TLS) checkPair(v value) {
	switch {
	case t.CertFile == "" && t.KeyFile != "":
		v.problem("missing 'cert_file' in TLS configuration")
	case t.CertFile != "" && t.KeyFile == "":
		v.problem("missing 'key_file' in TLS configuration")
	}
}

// takePinned reads the digests of public keys.
func (t *TLS) takePinned(v value) {
	t.Pinned = nil
	for _, text := range v.texts() {
		if sum, err := hex.DecodeString(text); err != nil || len(sum) != sha256.Size {
			v.problem("'pinned_certs' key %s does not look like hex-encoded sha256 of DER encoded SubjectPublicKeyInfo", text)
		}
		t.Pinned = append(t.Pinned, strings.ToLower(text))
	}
}

// takeCerts reads a list of certificates. The first is the default.
func (t *TLS) takeCerts(v value) {
	list, _ := v.items("a list of certificates")
	for i, item := range list {
		var p KeyPair
		item.block([]field{{"cert_file", func(v value) { v.filePath(&p.CertFile) }}, {"key_file", func(v value) { v.filePath(&p.KeyFile) }}})
		switch {
		case p.CertFile == "" || p.KeyFile == "":
			item.problem("an entry of %q needs both 'cert_file' and 'key_file'", v.key)
		case i == 0:
			t.CertFile, t.KeyFile = p.CertFile, p.KeyFile
		default:
			t.MoreCerts = append(t.MoreCerts, p)
		}
	}
}

// NewTLS returns a tls block with default values.
func NewTLS() *TLS { return &TLS{TimeoutNanos: DefaultTLSTimeoutNanos, MinVersion: "1.2"} }

// takePeerTLS reads the tls block of a cluster.
func takePeerTLS(v value) *TLS {
	t := NewTLS()
	t.take(v,
		field{"verify", func(v value) {
			var asked TLS
			asked.takeVerify(v)
			if asked.VerifyOptional || v.raw == false {
				v.ignore("certificates of other servers are always verified")
			}
		}},
		field{"verify_and_map", func(v value) { v.boolean(&t.VerifyAndMap) }},
		field{"verify_cert_and_check_known_urls", func(v value) { v.boolean(&t.CheckKnownURLs) }},
		field{"insecure", func(v value) { v.boolean(&t.Insecure) }},
		// A route begins with the handshake whatever this says: nothing is sent in the clear.
		field{"handshake_first first immediate", t.takeFirst},
		ignoredIfOn("connection_rate_limit", "only the ports for clients and leaf nodes limit the rate of handshakes"))
	return t
}

// takeClientTLS reads the tls block of the top level.
func takeClientTLS(v value) *TLS {
	t := NewTLS()
	t.takeAccepting(v,
		field{"handshake_first first immediate", func(v value) { t.takeFirst(v) }},
		field{"connection_rate_limit", func(v value) { v.integer64(&t.RateLimit, 0, sizeMax) }})
	return t
}

// takeRemoteTLS reads the tls block of a hub, proxy or resolver, which this server dials.
func takeRemoteTLS(v value) *TLS {
	t := NewTLS()
	v.block(append(t.common(),
		field{"insecure", func(v value) { v.boolean(&t.Insecure) }},
		field{"handshake_first first immediate", t.takeFirst},
		ignoredIfOn("verify verify_and_map", "a dialed server is verified unless insecure is set"),
		ignoredIfOn("connection_rate_limit", "only the ports for clients and leaf nodes limit the rate of handshakes")))
	if t.CertFile == "" && t.KeyFile != "" {
		v.advise(`option "key_file" has no effect without "cert_file"`)
		t.KeyFile = ""
	}
	t.checkPair(v)
	return t
}

// takeWebTLS reads the tls block of the WebSocket or MQTT listener, where the handshake always comes first.
func takeWebTLS(v value) *TLS {
	t := NewTLS()
	t.takeAccepting(v,
		field{"handshake_first first immediate", NewTLS().takeFirst},
		ignoredIfOn("connection_rate_limit", "only the ports for clients and leaf nodes limit the rate of handshakes"))
	return t
}

// takeAccepting reads the tls block of a listener, with the additional options in more.
func (t *TLS) takeAccepting(v value, more ...field) {
	t.take(v, append(more,
		field{"verify", t.takeVerify},
		field{"verify_and_map", func(v value) { v.boolean(&t.VerifyAndMap) }},
		ignoredIfOn("insecure", "it applies to servers that are dialed"),
	)...)
	t.Verify = t.Verify || t.VerifyAndMap
	if t.Verify && t.VerifyOptional {
		v.problem("cannot combine 'verify: optional' with 'verify_and_map', which requires a certificate")
	}
}

// takeVerify reads a boolean or "optional".
func (t *TLS) takeVerify(v value) {
	text, _ := v.raw.(string)
	if t.VerifyOptional = strings.EqualFold(text, "optional"); !t.VerifyOptional {
		v.boolean(&t.Verify)
	}
}

// names reads a non-empty list of names.
func (v value) names() []string {
	list := v.texts()
	if len(list) == 0 {
		v.problem("error parsing tls config, '%s' cannot be empty", v.key)
	}
	return list
}

// takeFirst reads handshake_first: a boolean, "auto", or the fallback delay.
func (t *TLS) takeFirst(v value) {
	t.FallbackNanos = 0
	text, ok := v.raw.(string)
	if !ok {
		v.boolean(&t.HandshakeFirst)
		return
	}
	switch strings.ToLower(text) {
	case "true", "on":
		t.HandshakeFirst = true
	case "false", "off":
		t.HandshakeFirst = false
	case "auto", "auto_fallback":
		t.HandshakeFirst, t.FallbackNanos = true, FallbackNanosDefault
	default:
		d, err := time.ParseDuration(text)
		if err != nil || d < 0 {
			v.problem("field %q's value %q is invalid", v.key, text)
			return
		}
		t.HandshakeFirst, t.FallbackNanos = true, int64(d)
	}
}

// checkTLS validates the TLS options of clients.
func (c *Config) checkTLS(r *refusals) {
	switch t := c.TLS; {
	case t == nil, t.Provided:
	case t.CertFile == "" && t.KeyFile == "" && c.AllowNonTLS:
		// A proxy in front ends TLS, and the block only announces to clients that they may use it.
	case t.CertFile == "":
		r.add("tls", "TLS Server certificate must be present and valid: set cert_file and key_file, or allow_non_tls behind a proxy that ends TLS")
	case t.KeyFile == "":
		r.add("tls", "TLS Server private key must be present and valid")
	}
}

// checkCertificate reports the tls block, which may be nil, of an open port if it has no certificate.
func (t *TLS) checkCertificate(block string, r *refusals) {
	if t != nil && t.CertFile == "" {
		r.add(block+".tls", "%s: missing 'cert_file' and 'key_file' in TLS configuration", block)
	}
}
