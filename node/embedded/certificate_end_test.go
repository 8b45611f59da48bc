package embedded

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"weir/transport/tcp"
)

func TestCertificateWithoutExpiryShowsItsDate(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	for _, year := range []int{2100, 9999} {
		template := &x509.Certificate{NotAfter: time.Date(year, time.December, 31, 23, 59, 59, 0, time.UTC)}
		encoded, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}

		guard := &tcp.Guard{Config: &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{encoded}}}}}
		if got := certificateExpiry(guard); !got.Equal(template.NotAfter) {
			t.Errorf("the year %d is shown as %v", year, got)
		}
	}
}
