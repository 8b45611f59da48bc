package auth

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// accountWith signs the account of the realm with further fields, which the JWT library may refuse to write. They override its own.
func (r *realm) accountWith(fields map[string]any) (*Account, error) {
	text, err := r.accountClaims.Encode(r.operator)
	if err != nil {
		return nil, err
	}
	parts := strings.Split(text, ".")
	payload, _ := base64.RawURLEncoding.DecodeString(parts[1])
	var claims map[string]any
	if err := json.Unmarshal(payload, &claims); err != nil {
		return nil, err
	}
	maps.Copy(claims["nats"].(map[string]any), fields)
	payload, _ = json.Marshal(claims)
	text = parts[0] + "." + base64.RawURLEncoding.EncodeToString(payload)
	signature, err := r.operator.Sign([]byte(text))
	if err != nil {
		return nil, err
	}
	return DecodeAccount(text + "." + base64.RawURLEncoding.EncodeToString(signature))
}

func TestOneRuleDecidesWhoSigns(t *testing.T) {
	strict := map[string]any{"strict_signing_key_usage": true}
	for name, c := range map[string]struct {
		fields                      map[string]any
		strictOperator, listsOwnKey bool
		own                         error // why the account's own key is refused
	}{
		"ordinary":                {},
		"strict account":          {fields: strict, own: errStrict},
		"strict operator":         {strictOperator: true, own: errStrict},
		"strict account, listed":  {fields: strict, listsOwnKey: true, own: errStrict},
		"strict operator, listed": {strictOperator: true, listsOwnKey: true, own: errStrict},
		"listed":                  {listsOwnKey: true},
	} {
		r := newRealm(t)
		r.scoped(func(*jwt.UserScope) {})
		fields := map[string]any{}
		maps.Copy(fields, c.fields)
		if c.listsOwnKey {
			keys := maps.Clone(r.accountClaims.SigningKeys)
			keys.Add(r.account.public)
			fields["signing_keys"] = &keys
		}
		var strictKeys []string
		if c.strictOperator {
			strictKeys = r.config.Keys
		}
		a, err := r.accountWith(fields)
		if err != nil {
			t.Fatal(err)
		}

		stranger := newSigner(t, nkeys.CreateAccount).public
		for what, ofRole := range map[Signable]error{UserJWT: nil, ActivationToken: errRole, CalloutResponse: errRole} {
			for key, want := range map[string]error{r.account.public: c.own, r.signing.public: nil, r.role.public: ofRole, stranger: errIssuer} {
				if err := a.CheckSigner(key, what, strictKeys); !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), "key "+key) {
					t.Errorf("%s, %s: got %v, want %v", name, what, err, want)
				}
			}
		}
	}

	if _, err := newRealm(t).accountWith(map[string]any{"strict_signing_key_usage": "yes"}); err == nil {
		t.Error("a restriction that cannot be read is ignored")
	}
}

func TestExpiredOperatorStopsOnlyNewLogins(t *testing.T) {
	for _, c := range []struct {
		left      int64 // seconds
		connected bool
		want      error
	}{{1, false, nil}, {0, false, errOperatorEnd}, {0, true, nil}} {
		r := newRealm(t)
		r.config.Expires, r.proof.Connected = map[string]int64{r.operator.public: noon.Unix() + c.left}, c.connected
		if _, err := r.connects(); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}

		// The service may be in an account of another operator, so the account that it chooses is checked too.
		q := &CalloutRequest{Callout: Callout{Account: r.account.public}, Proof: r.proof, Operators: true}
		if _, err := mustNew(t, Config{Trust: &r.config}).place(q, r.claims); !errors.Is(err, c.want) {
			t.Errorf("%+v, through a callout: %v", c, err)
		}
	}
}

func TestRevocationOfAllUsersAppliesToTheAnswerOfACallout(t *testing.T) {
	for name, c := range map[string]struct {
		until    time.Duration
		issuedAt int64
		want     error
	}{
		"future":                    {time.Hour, noon.Unix(), ErrRevoked},
		"past":                      {-time.Hour, noon.Unix(), nil},
		"future, without any times": {time.Hour, 0, ErrRevoked},
		"past, without any times":   {-time.Hour, 0, nil},
	} {
		r := newRealm(t)
		r.accountClaims.RevokeAt(jwt.All, noon.Add(c.until))
		_, _ = r.connects() // only to sign the JWTs
		r.claims.IssuedAt = c.issuedAt
		q := &CalloutRequest{Callout: Callout{Account: r.account.public}, Proof: r.proof, Operators: true}
		if _, err := mustNew(t, Config{Trust: &r.config}).place(q, r.claims); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestLimitOfZeroCountsOnlyInARole(t *testing.T) {
	for _, source := range claimSources {
		identity, ok := source.login(t, `{"subs":0,"payload":0}`)
		want := int64(0)
		if source.viaCallout && !source.role {
			want = jwt.NoLimit // the service may as well have left the limits out
		}
		if !ok || identity.Limits.Subscriptions != want || identity.Limits.PayloadBytes != want {
			t.Errorf("%s: admitted %t with %+v, want limits of %d", source.name, ok, identity.Limits, want)
		}
	}
}
