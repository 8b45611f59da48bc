package tcp

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
)

// Pins lists the only public keys that the other side of a connection may have, each as the SHA-256 of its SubjectPublicKeyInfo in
// lower-case hexadecimal. Empty Pins admit everybody.
type Pins []string

// Check returns an error unless the other side's certificate has one of the keys. state is nil for a plain connection.
func (p Pins) Check(state *tls.ConnectionState) error {
	if len(p) == 0 {
		return nil
	}
	if state == nil || len(state.PeerCertificates) == 0 {
		return errors.New("certificate not pinned: none was presented; pinned_certs needs verify")
	}
	sum := sha256.Sum256(state.PeerCertificates[0].RawSubjectPublicKeyInfo)
	if key := hex.EncodeToString(sum[:]); !slices.Contains(p, key) {
		return fmt.Errorf("certificate not pinned: its key %s is not in pinned_certs", key)
	}
	return nil
}

// Enforce makes handshakes with the settings fail unless Check passes, also those that resume a session.
func (p Pins) Enforce(settings *tls.Config) {
	if len(p) > 0 {
		settings.VerifyConnection = func(state tls.ConnectionState) error { return p.Check(&state) }
	}
}
