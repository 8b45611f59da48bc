//go:build unix

package bench

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

// certificate is self-signed, and is shared by all servers of a run.
type certificate struct{ file, keyFile string }

// newCertificate writes a certificate for the loopback address, and its key, into dir.
func newCertificate(dir string) (*certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		NotBefore:   time.Now().Add(-time.Hour),
		NotAfter:    time.Now().AddDate(1, 0, 0),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		// A server is the client of the routes that it dials.
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	template.Subject.CommonName = "weir bench"
	signed, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}

	c := &certificate{file: filepath.Join(dir, "server.pem"), keyFile: filepath.Join(dir, "server.key")}
	return c, errors.Join(
		os.WriteFile(c.file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), 0o600),
		os.WriteFile(c.keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600),
	)
}

// block returns the settings that make a port require TLS.
func (c *certificate) block() string {
	// On a busy machine, the handshakes of a fleet take longer than the default timeout.
	return fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, timeout: %.0f }\n", c.file, c.keyFile, c.file, fleetPatience.Seconds())
}

// supportingTLS returns the works whose clients can use TLS. If the user has named the works, any other one is an error.
func supportingTLS(works []work, named bool) ([]work, error) {
	var supported []work
	for _, w := range works {
		switch {
		case !w.mqtt && !w.plainSockets:
			supported = append(supported, w)
		case named:
			return nil, fmt.Errorf("the clients of %s cannot use TLS; run it without --tls", w.name)
		}
	}
	return supported, nil
}
