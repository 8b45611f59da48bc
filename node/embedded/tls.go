package embedded

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"weir/node/config"
	"weir/node/embedded/configfile"
	"weir/transport/tcp"
)

// listenerTLS returns the TLS settings of a listener, or nil if t is nil.
func listenerTLS(t *config.TLS) (*tcp.Guard, error) {
	if t == nil {
		return nil, nil
	}
	settings, err := serverTLS(t)
	if err != nil {
		return nil, err
	}
	if t.Verify {
		settings.ClientAuth = tls.RequireAndVerifyClientCert
	} else if t.VerifyOptional {
		settings.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return &tcp.Guard{
		Config: settings, Timeout: time.Duration(t.TimeoutNanos), First: t.HandshakeFirst, Fallback: time.Duration(t.FallbackNanos),
		PerSecond: t.RateLimit, Pins: new(tcp.Pins(t.Pinned)),
	}, nil
}

// provideTLS makes the settings of an embedding program those of the port for clients. It refuses a tls block that says anything which they
// would silently overrule.
func (s *settings) provideTLS(provided *tls.Config) error {
	if provided == nil {
		return nil
	}
	if len(provided.Certificates) == 0 && provided.GetCertificate == nil && provided.GetConfigForClient == nil {
		return errors.New("Options.TLSConfig has no certificate; set Certificates, GetCertificate or GetConfigForClient")
	}

	t := cmp.Or(s.TLS, config.NewTLS())
	namesFiles := t.CertFile != "" || t.KeyFile != "" || t.CAFile != ""
	restricts := len(t.Pinned)+len(t.CipherSuites)+len(t.CurvePreferences) > 0 || t.MinVersion != config.NewTLS().MinVersion
	if namesFiles || restricts || t.VerifyOptional {
		return errors.New("beside Options.TLSConfig, the tls block may only have timeout, handshake_first, connection_rate_limit and verify_and_map")
	}
	verifies := provided.ClientAuth == tls.RequireAndVerifyClientCert
	if t.Verify && !verifies {
		return errors.New("the tls block requires certificates of clients, so Options.TLSConfig needs ClientAuth: tls.RequireAndVerifyClientCert")
	}

	t.Provided, t.Verify = true, verifies
	t.ProvidedAuthority = provided.ClientCAs != nil || provided.VerifyPeerCertificate != nil || provided.VerifyConnection != nil ||
		provided.GetConfigForClient != nil
	s.TLS, s.providedTLS = t, provided.Clone()
	return nil
}

// serverTLS returns the settings of the side that accepts, which asks for no certificate yet.
func serverTLS(t *config.TLS) (*tls.Config, error) {
	made, authorities, err := commonTLS(t)
	if err != nil {
		return nil, err
	}
	made.ClientCAs = authorities
	return made, nil
}

// clientTLS returns the settings of the side that dials. The client certificate is optional.
func clientTLS(t *config.TLS) (*tls.Config, error) {
	made, authorities, err := commonTLS(t)
	if err != nil {
		return nil, err
	}
	made.RootCAs = authorities
	made.InsecureSkipVerify = t.Insecure
	return made, nil
}

// commonTLS reads the files of a tls block and returns the settings that both sides of a connection have. authorities is nil for those of
// the machine.
func commonTLS(t *config.TLS) (made *tls.Config, authorities *x509.CertPool, err error) {
	made = &tls.Config{MinVersion: tls.VersionTLS12}
	if t.MinVersion == "1.3" {
		made.MinVersion = tls.VersionTLS13
	}
	tcp.Pins(t.Pinned).Enforce(made)
	if made.CipherSuites, err = cipherSuites(t.CipherSuites, t.InsecureCiphers); err != nil {
		return nil, nil, err
	}
	if made.CurvePreferences, err = curves(t.CurvePreferences); err != nil {
		return nil, nil, err
	}
	if made.Certificates, err = certificates(t); err != nil || t.CAFile == "" {
		return made, nil, err
	}
	authorities, err = certificatePool(t.CAFile)
	return made, authorities, err
}

// certificates loads the server's own certificates, if it has any, the default first.
func certificates(t *config.TLS) (pairs []tls.Certificate, err error) {
	if t.CertFile == "" {
		return nil, nil
	}
	for _, files := range append([]config.KeyPair{{CertFile: t.CertFile, KeyFile: t.KeyFile}}, t.MoreCerts...) {
		certificate, certificateErr := configfile.ReadText(files.CertFile)
		key, keyErr := configfile.ReadText(files.KeyFile)
		if err := cmp.Or(certificateErr, keyErr); err != nil {
			return nil, fmt.Errorf("error parsing X509 certificate/key pair: %w", err)
		}
		pair, err := tls.X509KeyPair(certificate, key)
		if err != nil {
			return nil, fmt.Errorf("error parsing X509 certificate/key pair: %s and %s: %w", files.CertFile, files.KeyFile, err)
		}
		pairs = append(pairs, pair)
	}
	return pairs, nil
}

// certificatePool reads the authorities of certificates from a file.
func certificatePool(file string) (*x509.CertPool, error) {
	text, err := configfile.ReadText(file)
	if err != nil {
		return nil, fmt.Errorf("authorities of certificates: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("failed to parse root certificate from %q", file)
	}
	return pool, nil
}

// cipherSuites finds cipher suites by their names; nil, all that are safe, without any.
func cipherSuites(names []string, insecure bool) (ids []uint16, err error) {
	for _, name := range names {
		named := func(s *tls.CipherSuite) bool { return s.Name == name }
		if i := slices.IndexFunc(tls.CipherSuites(), named); i >= 0 {
			ids = append(ids, tls.CipherSuites()[i].ID)
			continue
		}
		i := slices.IndexFunc(tls.InsecureCipherSuites(), named)
		switch {
		case i < 0:
			return nil, fmt.Errorf("unrecognized cipher %s", name)
		case !insecure:
			return nil, fmt.Errorf("insecure cipher suites configured without 'allow_insecure_cipher_suites' option set: %s", name)
		}
		ids = append(ids, tls.InsecureCipherSuites()[i].ID)
	}
	return ids, nil
}

// curves finds key exchanges by their names; nil, those that package tls prefers, without any.
func curves(names []string) (ids []tls.CurveID, err error) {
	known := []tls.CurveID{tls.X25519MLKEM768, tls.SecP256r1MLKEM768, tls.SecP384r1MLKEM1024, tls.X25519, tls.CurveP256, tls.CurveP384,
		tls.CurveP521}
	for _, name := range names {
		i := slices.IndexFunc(known, func(id tls.CurveID) bool { return id.String() == name })
		if i < 0 {
			return nil, fmt.Errorf("unrecognized curve preference %s", name)
		}
		ids = append(ids, known[i])
	}
	return ids, nil
}

// certificateExpiry is when the certificate of a guard expires, or the zero time without one.
func certificateExpiry(g *tcp.Guard) time.Time {
	if g == nil || len(g.Config.Certificates) == 0 || len(g.Config.Certificates[0].Certificate) == 0 {
		return time.Time{}
	}
	leaf, err := x509.ParseCertificate(g.Config.Certificates[0].Certificate[0])
	if err != nil {
		return time.Time{} // it was parsed when it was loaded
	}
	return leaf.NotAfter.UTC()
}

// clusterTLS makes the two sides of connections between servers. Each server is both, so both show a certificate and
// check the other's.
func clusterTLS(t *config.TLS) (server, client *tls.Config, err error) {
	if server, err = serverTLS(t); err != nil {
		return nil, nil, err
	}
	server.ClientAuth = tls.RequireAndVerifyClientCert
	client, err = clientTLS(t)
	return server, client, err
}
