package auth

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// newPostQuantum returns an ML-DSA key, and the ID by which JWTs name it.
func newPostQuantum(t *testing.T, kind nkeys.PrefixByte) (key signer, id string) {
	key = newSigner(t, func(nkeys.Alg) (nkeys.KeyPair, error) { return nkeys.CreatePair(kind, nkeys.AlgMLDSA44) })
	id, _ = key.ID()
	return key, id
}

func (s signer) encode(t *testing.T, claims jwt.Claims) string {
	t.Helper()
	text, err := claims.Encode(s)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestAccountsAreValidAsInEarlierReleases(t *testing.T) {
	type fields = map[string]any
	r, exporter, other := newRealm(t), newSigner(t, nkeys.CreateAccount), newSigner(t, nkeys.CreateAccount).public
	account, accountID := newPostQuantum(t, nkeys.PrefixByteAccount)
	_, userID := newPostQuantum(t, nkeys.PrefixByteUser)
	curve := newSigner(t, func(nkeys.Alg) (nkeys.KeyPair, error) { return nkeys.CreateCurveKeys(nkeys.AlgX25519) })
	token := func(by signer, issuerAccount, importer string) string {
		claims := jwt.NewActivationClaims(importer)
		claims.ImportSubject, claims.ImportType, claims.IssuerAccount = "a", jwt.Stream, issuerAccount
		return by.encode(t, claims)
	}
	imports := func(from, token string) fields {
		return fields{"imports": jwt.Imports{{Subject: "a", Type: jwt.Stream, Account: from, Token: token}}}
	}
	callout := func(user, account, xkey string) fields {
		return fields{"authorization": jwt.ExternalAuthorization{AuthUsers: []string{user}, AllowedAccounts: []string{account}, XKey: xkey}}
	}
	own := r.account.public

	for name, c := range map[string]struct {
		fields fields
		valid  bool
	}{
		"strict without signing keys":      {fields{"strict_signing_key_usage": true, "signing_keys": nil}, true},
		"line break after a signing key":   {fields{"signing_keys": []string{other + "\n"}}, true},
		"line breaks in the callout":       {callout(r.user.public+"\n", other+"\n", curve.public+"\n"), true},
		"callout for any account":          {callout(r.user.public, jwt.AnyAccount, ""), true},
		"token":                            {imports(exporter.public, token(exporter, "", own)+"\n"), true},
		"token in another account's name":  {imports(exporter.public, token(exporter, other, own)), true},
		"the same, for another importer":   {imports(exporter.public, token(exporter, other, other)), false},
		"token of another exporter":        {imports(other, token(exporter, "", own)), false},
		"padded token":                     {imports(exporter.public, " "+token(exporter, "", own)), false},
		"post-quantum token":               {imports(accountID, token(account, "", own)), true},
		"token for a post-quantum account": {imports(accountID, token(exporter, accountID, own)), true},
		"post-quantum callout user":        {callout(userID, other, ""), true},
		"post-quantum callout account":     {callout(r.user.public, accountID, ""), true},
		"post-quantum signing key":         {fields{"signing_keys": []string{account.public}}, false},
		"null import":                      {fields{"imports": []any{nil}}, false},
		// Only a post-quantum operator can move an account to another key, which must be post-quantum too.
		"post-quantum public_key": {fields{"public_key": account.public}, false},
		"another public_key":      {fields{"public_key": other}, false},
	} {
		if _, err := r.accountWith(c.fields); (err == nil) != c.valid {
			t.Errorf("%s: %v", name, err)
		}
	}

	// Version 2.10 of the JWT library ignores white space around a JWT, but older servers of the cluster could not read such a JWT.
	text := r.operator.encode(t, r.accountClaims)
	if _, err := DecodeAccount(text + "\r\n"); err != nil {
		t.Errorf("final line break: %v", err)
	}
	for name, text := range map[string]string{
		"leading line break": "\n" + text,
		"trailing blank":     text + " ",
	} {
		if _, err := DecodeAccount(text); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestRefusalOfAnAccountNamesTheCause(t *testing.T) {
	r, other := newRealm(t), newSigner(t, nkeys.CreateAccount).public
	for cause, given := range map[string]map[string]any{
		"another key in public_key": {"public_key": other},
		"a signing key twice":       {"signing_keys": []any{other, map[string]any{"kind": "user_scope", "key": other}}},
	} {
		if _, err := r.accountWith(given); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("got %v, want an error about %s", err, cause)
		}
	}
}

func TestStrictAccountWithoutSigningKeysSignsNothing(t *testing.T) {
	r := newRealm(t)
	r.accountClaims.StrictSigningKeyUsage, r.accountClaims.SigningKeys = true, nil
	if _, err := r.connects(); !errors.Is(err, errStrict) {
		t.Error(err)
	}
}

func TestNoncesAreSignedForTheirPurpose(t *testing.T) {
	classical, proof := newSigner(t, nkeys.CreateUser), &Proof{Nonce: nonce}
	if checkNonce(classical.public+"\n", classical.sign(t, nonce), proof) != nil {
		t.Error("a subject with a final line break is refused")
	}
	if checkNonce(" "+classical.public, classical.sign(t, nonce), proof) == nil {
		t.Error("a subject with a blank is accepted, which a revocation of the key would miss")
	}

	postQuantum, _ := newPostQuantum(t, nkeys.PrefixByteUser)
	if err := checkNonce(postQuantum.public, postQuantum.sign(t, nonce), proof); err == nil || !strings.Contains(err.Error(), "--alg ed25519") {
		t.Errorf("without a context: %v", err)
	}
	for way, context := range map[ConnType]string{Standard: "NATS client auth nonce v1", LeafWebSocket: "NATS leaf auth nonce v1"} {
		raw, _ := postQuantum.SignWithContext([]byte(nonce), context)
		for _, proof.ConnType = range []ConnType{Standard, LeafWebSocket} {
			if err := checkNonce(postQuantum.public, base64.RawURLEncoding.EncodeToString(raw), proof); (err == nil) != (proof.ConnType == way) {
				t.Errorf("%q for %v: %v", context, proof.ConnType, err)
			}
		}
	}
}

func TestAccountThatHasMovedToAPostQuantumKeyDisownsItsFormerKey(t *testing.T) {
	r := newRealm(t)
	operator, operatorID := newPostQuantum(t, nkeys.PrefixByteOperator)
	moved, movedID := newPostQuantum(t, nkeys.PrefixByteAccount)
	r.accountClaims.PublicKey = moved.public
	text := operator.encode(t, r.accountClaims)

	if a, err := DecodeAccount(text); err != nil || a.SignedBy([]string{operatorID}) {
		t.Errorf("without the operator's key, the account is trusted or unreadable: %v", err)
	}
	a, err := DecodeAccount(text, operator.public)
	if err != nil || !a.SignedBy([]string{operatorID}) {
		t.Fatalf("with the operator's key, the account is not trusted: %v", err)
	}
	if err := a.CheckSigner(movedID, UserJWT, nil); err != nil {
		t.Error(err)
	}
	if a.CheckSigner(r.account.public, UserJWT, nil) == nil {
		t.Error("the former key still signs users")
	}
}
