package config

import (
	"cmp"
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

	// The remaining options apply to clients only. Routes always use mutual TLS.

	// Verify requires a client certificate. VerifyAndMap also derives the user from it.
	Verify, VerifyAndMap bool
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
		{"cert_file", func(v value) { exclusive(v).text(&t.CertFile) }},
		{"certs certificates", func(v value) { t.takeCerts(exclusive(v)) }},
		{"key_file", func(v value) { v.text(&t.KeyFile) }},
		{"ca_file", func(v value) { v.text(&t.CAFile) }},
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
		unsupported("verify_cert_and_check_known_urls pinned_certs ocsp_peer"),
		unsupported("cert_store cert_match cert_match_by cert_match_skip_invalid ca_certs_match"),
	}
}

// takeCerts reads a list of certificates. The first is the default.
func (t *TLS) takeCerts(v value) {
	list, _ := v.items("a list of certificates")
	for i, item := range list {
		var p KeyPair
		item.block([]field{{"cert_file", func(v value) { v.text(&p.CertFile) }}, {"key_file", func(v value) { v.text(&p.KeyFile) }}})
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
	v.block(append(t.common(),
		field{"verify", func(v value) {
			verify := true
			v.boolean(&verify)
			if !verify {
				v.advise("certificates of other servers are verified always")
			}
		}},
		field{"insecure", func(v value) { v.boolean(&t.Insecure) }},
		unsupported("verify_and_map cipher_suites curve_preferences allow_insecure_cipher_suites"),
		unsupported("handshake_first first immediate connection_rate_limit"),
	))
	if t.CertFile == "" || t.KeyFile == "" {
		v.problem("missing 'cert_file' or 'key_file' in TLS configuration")
	}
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

// takeRemoteTLS reads the tls block of a hub, which this server dials.
func takeRemoteTLS(v value) *TLS {
	t := NewTLS()
	v.block(append(t.common(),
		field{"insecure", func(v value) { v.boolean(&t.Insecure) }},
		field{"handshake_first first immediate", func(v value) { v.boolean(&t.HandshakeFirst) }},
		// Common in existing files, and without effect: the dialed server is verified unless insecure is set.
		field{"verify", func(v value) { v.boolean(&t.Verify) }},
		field{"cipher_suites", func(v value) { t.CipherSuites = v.names() }},
		field{"curve_preferences", func(v value) { t.CurvePreferences = v.names() }},
		field{"allow_insecure_cipher_suites", func(v value) { v.boolean(&t.InsecureCiphers) }},
		unsupported("verify_and_map connection_rate_limit"),
	))
	return t
}

// takeWebTLS reads the tls block of the WebSocket listener, where the handshake always comes first.
func takeWebTLS(v value) *TLS {
	t := NewTLS()
	t.takeAccepting(v, unsupported("handshake_first first immediate connection_rate_limit"))
	return t
}

// takeAccepting reads the tls block of a listener, with the additional options in more.
func (t *TLS) takeAccepting(v value, more ...field) {
	v.block(append(append(t.common(), more...),
		field{"verify", func(v value) { v.boolean(&t.Verify) }},
		field{"verify_and_map", func(v value) { v.boolean(&t.VerifyAndMap) }},
		field{"cipher_suites", func(v value) { t.CipherSuites = v.names() }},
		field{"curve_preferences", func(v value) { t.CurvePreferences = v.names() }},
		field{"allow_insecure_cipher_suites", func(v value) { v.boolean(&t.InsecureCiphers) }},
		// It has no effect on a listener.
		field{"insecure", func(v value) { v.boolean(&t.Insecure) }},
	))
	t.Verify = t.Verify || t.VerifyAndMap
	switch {
	case t.CertFile == "" && t.KeyFile == "":
		v.problem("missing 'cert_file' and 'key_file' in TLS configuration")
	case t.CertFile == "":
		v.problem("missing 'cert_file' in TLS configuration")
	case t.KeyFile == "":
		v.problem("missing 'key_file' in TLS configuration")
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
func (c *Config) checkTLS(add func(string, ...any)) {
	switch {
	case c.TLS == nil:
		return
	case c.TLS.CertFile == "":
		add("TLS Server certificate must be present and valid")
	case c.TLS.KeyFile == "":
		add("TLS Server private key must be present and valid")
	}
}
