package auth

import (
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
		"post-quantum token":               {imports(accountID, token(account, "", own)), false},
		"token for a post-quantum account": {imports(accountID, token(exporter, accountID, own)), false},
		"post-quantum callout user":        {callout(userID, other, ""), false},
		"post-quantum callout account":     {callout(r.user.public, accountID, ""), false},
		"post-quantum signing key":         {fields{"signing_keys": []string{account.public}}, false},
		"null import":                      {fields{"imports": []any{nil}}, false},
		// CheckSigner relies on these two, because it takes the subject for the account's own key.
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
	r.accountClaims.PublicKey = account.public
	for name, text := range map[string]string{
		"leading line break":          "\n" + text,
		"trailing blank":              text + " ",
		"post-quantum":                account.encode(t, jwt.NewAccountClaims(account.public)),
		"moved to a post-quantum key": account.encode(t, r.accountClaims),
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

func TestOnlyEd25519KeysSignNonces(t *testing.T) {
	classical := newSigner(t, nkeys.CreateUser)
	postQuantum, _ := newPostQuantum(t, nkeys.PrefixByteUser)
	if !signed(classical.public+"\n", nonce, classical.sign(t, nonce)) {
		t.Error("a subject with a final line break is refused")
	}
	if signed(" "+classical.public, nonce, classical.sign(t, nonce)) {
		t.Error("a subject with a blank is accepted, which a revocation of the key would miss")
	}
	if signed(postQuantum.public, nonce, postQuantum.sign(t, nonce)) {
		t.Error("a post-quantum signature is accepted")
	}
}
