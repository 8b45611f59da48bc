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

func TestCertificateWithoutExpiryDoesNotEndInThePast(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	for year, want := range map[int]int{2100: 2100, 9999: 2262} {
		template := &x509.Certificate{NotAfter: time.Date(year, time.December, 31, 23, 59, 59, 0, time.UTC)}
		encoded, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}

		guard := &tcp.Guard{Config: &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{encoded}}}}}
		if got := time.Unix(0, certificateExpiry(guard)).UTC().Year(); got != want {
			t.Errorf("the year %d is shown as %d, want %d", year, got, want)
		}
	}
}
