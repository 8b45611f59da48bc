package connect

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

func saved(t *testing.T, name, text string) string {
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func applied(t *testing.T, s Settings) (o nats.Options) {
	t.Helper()
	options, err := s.Options()
	if err != nil {
		t.Fatal(err)
	}
	for _, option := range options {
		if err := option(&o); err != nil {
			t.Fatal(err)
		}
	}
	return o
}

func TestFilesMayHaveBlanksAndAByteOrderMark(t *testing.T) {
	pair, _ := nkeys.CreateUser(nkeys.AlgEd25519)
	seed, _ := pair.Seed()
	nonce := []byte("nonce")
	credentials := "\uFEFF-----BEGIN JWT----- \n\neyJ0 \n-----END JWT----- \n-----BEGIN SEED-----\n" + string(seed) + " \n-----END SEED-----"

	byCredentials := applied(t, Settings{Login: Login{Creds: saved(t, "user.creds", credentials)}})
	if token, err := byCredentials.UserJWT(); token != "eyJ0" {
		t.Errorf("the JWT is %q, %v", token, err)
	}
	byKey := applied(t, Settings{Login: Login{NKey: saved(t, "user.nk", "\uFEFF"+string(seed)+" \r\n \r\n")}})
	for _, o := range []nats.Options{byCredentials, byKey} {
		if signature, err := o.SignatureCB(nonce); err != nil || pair.Verify(nonce, signature) != nil {
			t.Errorf("the nonce is not signed with the seed: %v", err)
		}
	}

	s, err := Settings{Context: saved(t, "PROD.JSON", "\uFEFF"+`{"url": "nats://h:1"}`)}.Resolve()
	if s.Server != "nats://h:1" {
		t.Errorf("the context gives %+v, %v", s, err)
	}
}

func TestEmptyCredentialsStillReachAnOpenServer(t *testing.T) {
	o := applied(t, Settings{Login: Login{Creds: saved(t, "empty.creds", "")}})
	if token, err := o.UserJWT(); token != "" || err != nil {
		t.Errorf("the JWT is %q, %v", token, err)
	}
}
