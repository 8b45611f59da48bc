package resolver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
)

func TestStoredAccountsAreReadAgain(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "jwt")
	if stored, _, err := Read(dir, &auth.TrustConfig{}, nil); err != nil || len(stored) != 0 {
		t.Fatalf("a directory that is not there: %v, %v", stored, err)
	}
	operator, err := nkeys.CreateOperator(nkeys.AlgEd25519)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := nkeys.CreateAccount(nkeys.AlgEd25519)
	if err != nil {
		t.Fatal(err)
	}
	key, err := pair.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	text, err := jwt.NewAccountClaims(key).Encode(operator)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := Store(dir, key, text); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "notes.txt"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	issuer, err := operator.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	if stored, unusable, err := Read(dir, &auth.TrustConfig{Keys: []string{issuer}}, nil); err != nil || len(stored) != 1 || stored[key].Text() != text || len(unusable) != 0 {
		t.Fatalf("read again: %v, %v, %v", stored, unusable, err)
	}
	if stored, unusable, err := Read(dir, &auth.TrustConfig{}, nil); err != nil || len(stored) != 0 || len(unusable) != 1 {
		t.Errorf("signed by nobody who counts: %v, %v, %v", stored, unusable, err)
	}
	if err := os.WriteFile(filepath.Join(dir, key+jwtSuffix), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if stored, unusable, err := Read(dir, &auth.TrustConfig{Keys: []string{issuer}}, nil); err != nil || len(stored) != 0 || len(unusable) != 1 || !strings.Contains(unusable[0].Why, key) {
		t.Errorf("a damaged account: %v, %v, %v", stored, unusable, err)
	}
}
