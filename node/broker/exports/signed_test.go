package exports

import (
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/node/auth"
)

func accountKey(t *testing.T) (nkeys.KeyPair, string) {
	t.Helper()
	pair, err := nkeys.CreateAccount(nkeys.AlgEd25519)
	if err != nil {
		t.Fatal(err)
	}
	key, err := pair.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return pair, key
}

// TestTokensActivateImports has an account import what another one exports for a token only.
func TestTokensActivateImports(t *testing.T) {
	signer, from := accountKey(t)
	stranger, _ := accountKey(t)
	_, to := accountKey(t)
	exporter := jwt.NewAccountClaims(from)
	exporter.Exports.Add(&jwt.Export{Subject: "private.>", Type: jwt.Service, TokenReq: true, ResponseType: jwt.ResponseTypeStream, ResponseThreshold: time.Second})
	token := func(by nkeys.KeyPair, change func(*jwt.ActivationClaims)) string {
		claims := jwt.NewActivationClaims(to)
		claims.ImportSubject, claims.ImportType = "private.>", jwt.Service
		change(claims)
		text, err := claims.Encode(by)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	now := time.Now()
	for what, c := range map[string]struct {
		token string
		want  int // imports that are permitted
	}{
		"token":              {token(signer, func(*jwt.ActivationClaims) {}), 1},
		"no token":           {"", 0},
		"for another":        {token(signer, func(a *jwt.ActivationClaims) { a.Subject = from }), 0},
		"for another thing":  {token(signer, func(a *jwt.ActivationClaims) { a.ImportSubject = "other" }), 0},
		"for a stream":       {token(signer, func(a *jwt.ActivationClaims) { a.ImportType = jwt.Stream }), 0},
		"signed by somebody": {token(stranger, func(*jwt.ActivationClaims) {}), 0},
		"expired":            {token(signer, func(a *jwt.ActivationClaims) { a.Expires = now.Unix() + 5 }), 0},
	} {
		importer := jwt.NewAccountClaims(to)
		importer.Imports.Add(&jwt.Import{Subject: "private.x", LocalSubject: "x", Account: from, Type: jwt.Service, Token: c.token})
		_, _, problems := Graph{}.Update([]*auth.Account{{Claims: exporter}, {Claims: importer}}, nil, now.Add(time.Minute).UnixNano())
		if len(problems) != 1-c.want {
			t.Errorf("%s: %v", what, problems)
		}
	}
	made := FromJWT(&auth.Account{Claims: exporter}).Exports[0]
	if made.Kind != Service || made.Responses != Streamed || made.ThresholdNanos != 1e9 || made.Accounts == nil {
		t.Errorf("export: %+v", made)
	}
}
