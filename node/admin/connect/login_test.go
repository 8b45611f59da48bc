package connect

import (
	"os"
	"path/filepath"
	"strings"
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

// Without a JWT, a server would take the command for its no_auth_user, and a backup would save that user's account.
func TestCredentialsWithoutAJWTAreRefused(t *testing.T) {
	pair, _ := nkeys.CreateUser(nkeys.AlgEd25519)
	seed, _ := pair.Seed()
	for _, text := range []string{"", string(seed)} {
		file := saved(t, "user.creds", "-----BEGIN JWT-----\neyJ0\n-----END JWT-----\n")
		connected := applied(t, Settings{Login: Login{Creds: file}})
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}

		_, atReconnect := connected.UserJWT()
		atStart := credentialsOption(file)(&nats.Options{})
		for _, err := range []error{atStart, atReconnect} {
			if err == nil || !strings.Contains(err.Error(), "holds no user JWT") || strings.Contains(err.Error(), string(seed)) {
				t.Errorf("a file of %d bytes gives the error %v", len(text), err)
			}
		}
	}
}

func TestPostQuantumKeySignsWithTheContextOfAClient(t *testing.T) {
	pair, _ := nkeys.CreateUser(nkeys.AlgMLDSA44)
	seed, _ := pair.Seed()
	option, err := nkeyOption(saved(t, "user.nk", string(seed)))
	if err != nil {
		t.Fatal(err)
	}

	var o nats.Options
	if err := option(&o); err != nil {
		t.Fatal(err)
	}
	signature, _ := o.SignatureCB([]byte("nonce"))
	if err := pair.VerifyWithContext([]byte("nonce"), signature, nkeys.ContextClientAuthNonceV1); err != nil {
		t.Error(err)
	}
}
