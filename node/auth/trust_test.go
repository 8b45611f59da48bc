package auth

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/transport/wire"
)

// signer is a pair of keys of a test.
type signer struct {
	nkeys.KeyPair
	public string
}

func newSigner(t testing.TB, create func(nkeys.Alg) (nkeys.KeyPair, error)) signer {
	t.Helper()
	pair, err := create(nkeys.AlgEd25519)
	if err != nil {
		t.Fatal(err)
	}
	public, err := pair.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return signer{pair, public}
}

func (s signer) sign(t testing.TB, nonce string) string {
	t.Helper()
	sig, err := s.Sign([]byte(nonce))
	if err != nil {
		t.Fatal(err)
	}
	return base64.RawURLEncoding.EncodeToString(sig)
}

const nonce = "abcdefghijklmno"

func TestKeysProveThemselvesBySignatures(t *testing.T) {
	key, other := newSigner(t, nkeys.CreateUser), newSigner(t, nkeys.CreateUser)
	users := []User{{Name: key.public, Account: "A", Nkey: true}, {Name: "u", Password: "p"}}
	a := mustNew(t, Config{Users: users})
	sig := key.sign(t, nonce)
	raw, _ := base64.RawURLEncoding.DecodeString(sig)
	for name, c := range map[string]struct {
		connect wire.Connect
		nonce   string
		ok      bool
	}{
		"signed":              {wire.Connect{Nkey: key.public, Sig: sig}, nonce, true},
		"signed, other form":  {wire.Connect{Nkey: key.public, Sig: base64.StdEncoding.EncodeToString(raw)}, nonce, true},
		"another nonce":       {wire.Connect{Nkey: key.public, Sig: sig}, "x" + nonce[1:], false},
		"no nonce":            {wire.Connect{Nkey: key.public, Sig: key.sign(t, "")}, "", false},
		"no signature":        {wire.Connect{Nkey: key.public}, nonce, false},
		"no base64":           {wire.Connect{Nkey: key.public, Sig: "?"}, nonce, false},
		"unknown key":         {wire.Connect{Nkey: other.public, Sig: other.sign(t, nonce)}, nonce, false},
		"signed by another":   {wire.Connect{Nkey: key.public, Sig: other.sign(t, nonce)}, nonce, false},
		"key as name":         {wire.Connect{User: key.public}, nonce, false},
		"name as key":         {wire.Connect{Nkey: "u", Sig: sig}, nonce, false},
		"password as before":  {wire.Connect{User: "u", Password: "p"}, nonce, true},
		"key before password": {wire.Connect{User: "u", Password: "p", Nkey: other.public}, nonce, false},
	} {
		if _, ok := a.Authenticate(&c.connect, &Proof{Nonce: c.nonce}); ok != c.ok {
			t.Errorf("%s: %v", name, ok)
		}
	}
	if !a.Signs() || mustNew(t, Config{Users: users[1:]}).Signs() {
		t.Error("clients are asked to sign though nobody has a key, or not though somebody has")
	}
}

// TestUsersWithoutPasswordsNeedCertificatesEverywhere maps certificates for WebSockets only.
func TestUsersWithoutPasswordsNeedCertificatesEverywhere(t *testing.T) {
	a := mustNew(t, Config{MapWebSockets: true, Users: []User{{Name: "a@b"}}})
	if _, ok := a.Authenticate(&wire.Connect{User: "a@b"}, &Proof{}); ok {
		t.Error("a user who is known by a certificate is let in without any")
	}
	if _, ok := a.Authenticate(&wire.Connect{}, &Proof{ConnType: WebSocket, Certificate: &Certificate{Names: []string{"a@b"}}}); !ok {
		t.Error("a certificate is not known")
	}
}

// realm is an operator with an account, and a user whose claims a case changes.
type realm struct {
	t                                      testing.TB
	operator, account, signing, role, user signer
	claims                                 *jwt.UserClaims
	accountClaims                          *jwt.AccountClaims
	issuer, approver                       signer
	proof                                  Proof
	config                                 TrustConfig
	connect                                wire.Connect
}

var noon = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)

func newRealm(t testing.TB) *realm {
	r := &realm{
		t: t, operator: newSigner(t, nkeys.CreateOperator), account: newSigner(t, nkeys.CreateAccount), signing: newSigner(t, nkeys.CreateAccount),
		role: newSigner(t, nkeys.CreateAccount), user: newSigner(t, nkeys.CreateUser),
	}
	r.issuer, r.approver = r.account, r.operator
	r.accountClaims, r.claims = jwt.NewAccountClaims(r.account.public), jwt.NewUserClaims(r.user.public)
	r.accountClaims.Name, r.claims.Name = "acme", "joe"
	r.accountClaims.SigningKeys.Add(r.signing.public)
	r.proof = Proof{Nonce: nonce, Address: "10.1.2.3", Wall: noon.UnixNano()}
	r.config = TrustConfig{Keys: []string{r.operator.public}, Zone: time.LoadLocation}
	r.connect.Sig = r.user.sign(t, nonce)
	return r
}

// by signs the user with another key of the account.
func (r *realm) by(s signer) {
	r.issuer, r.claims.IssuerAccount = s, r.account.public
}

// scoped signs the user with a scoped signing key.
func (r *realm) scoped(change func(*jwt.UserScope)) {
	scope := jwt.NewUserScope()
	scope.Key = r.role.public
	change(scope)
	r.accountClaims.SigningKeys.AddScopedSigner(scope)
	r.by(r.role)
	r.claims.SetScoped(true)
}

func (r *realm) connects() (Identity, error) {
	r.t.Helper()
	text, err := r.accountClaims.Encode(r.approver)
	if err != nil {
		r.t.Fatal(err)
	}
	account, err := DecodeAccount(text)
	if err != nil {
		return Identity{}, err
	}
	r.config.Accounts = append(r.config.Accounts, account)
	if r.connect.JWT == "" {
		if r.connect.JWT, err = r.claims.Encode(r.issuer); err != nil {
			r.t.Fatal(err)
		}
	}
	a := mustNew(r.t.(*testing.T), Config{Trust: &r.config})
	identity, ok := a.Authenticate(&r.connect, &r.proof)
	if ok != (r.proof.Refusal == nil) {
		r.t.Errorf("let in %v, although %v", ok, r.proof.Refusal)
	}
	return identity, r.proof.Refusal
}

// TestSignedClaimsDecide changes one thing at a time.
func TestSignedClaimsDecide(t *testing.T) {
	at := func(d time.Duration) int64 { return noon.Add(d).Unix() }
	hours := func(r *realm, start, end string) { r.claims.Times = []jwt.TimeRange{{Start: start, End: end}} }
	for name, c := range map[string]struct {
		change func(r *realm)
		want   error
		end    int64 // seconds
	}{
		"as it is":              {change: func(*realm) {}},
		"nothing":               {change: func(r *realm) { r.connect.JWT = " " }, want: errJWT},
		"no JWT":                {change: func(r *realm) { r.connect.JWT = r.user.public }, want: errJWT},
		"account as user":       {change: func(r *realm) { r.connect.JWT, _ = r.accountClaims.Encode(r.operator) }, want: errJWT},
		"other signature":       {change: func(r *realm) { r.connect.Sig = r.account.sign(r.t, nonce) }, want: errSignature},
		"no signature":          {change: func(r *realm) { r.connect.Sig = "" }, want: errSignature},
		"bearer":                {change: func(r *realm) { r.connect.Sig, r.claims.BearerToken = "", true }},
		"bearer, not here":      {change: func(r *realm) { r.claims.BearerToken, r.accountClaims.Limits.DisallowBearer = true, true }, want: errBearer},
		"no more":               {change: func(r *realm) { r.claims.Expires = at(0) }, want: errUserTime},
		"for a second":          {change: func(r *realm) { r.claims.Expires = at(time.Second) }, end: at(time.Second)},
		"not yet":               {change: func(r *realm) { r.claims.NotBefore = at(time.Second) }, want: errUserTime},
		"account no more":       {change: func(r *realm) { r.accountClaims.Expires = at(0) }, want: errAccountEnd},
		"signing key":           {change: func(r *realm) { r.by(r.signing) }},
		"signing key of nobody": {change: func(r *realm) { r.by(newSigner(r.t, nkeys.CreateAccount)) }, want: errIssuer},
		"other account":         {change: func(r *realm) { r.issuer = newSigner(r.t, nkeys.CreateAccount) }, want: errAccount},
		"other operator":        {change: func(r *realm) { r.approver = newSigner(r.t, nkeys.CreateOperator) }, want: errOperator},
		"self-made account":     {change: func(r *realm) { r.approver = r.account }, want: errOperator},
		"strict":                {change: func(r *realm) { r.config.StrictKeys = r.config.Keys }, want: errStrict},
		"strict, signing key":   {change: func(r *realm) { r.config.StrictKeys = r.config.Keys; r.by(r.signing) }},
		"strict, own key named": {change: func(r *realm) { r.config.StrictKeys = r.config.Keys; r.by(r.account) }, want: errStrict},
		"another is strict":     {change: func(r *realm) { r.config.StrictKeys = []string{newSigner(r.t, nkeys.CreateOperator).public} }},
		"sentinel for a foreign JWT": {change: func(r *realm) {
			r.claims.BearerToken = true
			r.config.Sentinel, _ = r.claims.Encode(r.issuer)
			r.connect.JWT = "eyJhbGciOiJub25lIn0.e30.x"
		}},
		"pinned":            {change: func(r *realm) { r.config.Pinned = []string{r.account.public} }},
		"not pinned":        {change: func(r *realm) { r.config.Pinned = []string{r.signing.public} }, want: ErrNotPinned},
		"revoked":           {change: func(r *realm) { r.accountClaims.RevokeAt(r.user.public, time.Now().Add(time.Hour)) }, want: ErrRevoked},
		"revoked before":    {change: func(r *realm) { r.accountClaims.RevokeAt(r.user.public, noon.Add(-1e6*time.Hour)) }},
		"all revoked":       {change: func(r *realm) { r.accountClaims.RevokeAt(jwt.All, time.Now().Add(time.Hour)) }, want: ErrRevoked},
		"other revoked":     {change: func(r *realm) { r.accountClaims.RevokeAt(r.signing.public, time.Now().Add(time.Hour)) }},
		"by WebSocket only": {change: func(r *realm) { r.claims.AllowedConnectionTypes.Add(jwt.ConnectionTypeWebsocket) }, want: errWay},
		"by WebSocket": {change: func(r *realm) {
			r.claims.AllowedConnectionTypes.Add(jwt.ConnectionTypeMqtt, jwt.ConnectionTypeWebsocket)
			r.proof.ConnType = WebSocket
		}},
		"by MQTT only":          {change: func(r *realm) { r.claims.AllowedConnectionTypes.Add(jwt.ConnectionTypeMqtt) }, want: errWay},
		"by proxy":              {change: func(r *realm) { r.claims.ProxyRequired = true }, want: errProxy},
		"from there":            {change: func(r *realm) { r.claims.Src = jwt.CIDRList{"192.168.0.0/16", "10.1.0.0/16"} }},
		"from elsewhere":        {change: func(r *realm) { r.claims.Src = jwt.CIDRList{"10.2.0.0/16"} }, want: errSource},
		"from nowhere":          {change: func(r *realm) { r.claims.Src, r.proof.Address = jwt.CIDRList{"0.0.0.0/0"}, "pipe" }, want: errSource},
		"at noon":               {change: func(r *realm) { hours(r, "11:00:00", "13:00:00") }, end: at(time.Hour)},
		"at noon, not for long": {change: func(r *realm) { hours(r, "11:00:00", "13:00:00"); r.claims.Expires = at(time.Minute) }, end: at(time.Minute)},
		"over midnight":         {change: func(r *realm) { hours(r, "11:00:00", "01:00:00") }, end: at(13 * time.Hour)},
		"since yesterday":       {change: func(r *realm) { hours(r, "12:30:00", "12:10:00") }, end: at(10 * time.Minute)},
		"equal ends":            {change: func(r *realm) { hours(r, "11:00:00", "11:00:00") }, want: errDayTime},
		"overlapping hours": {change: func(r *realm) {
			r.claims.Times = []jwt.TimeRange{{Start: "11:00:00", End: "13:00:00"}, {Start: "10:00:00", End: "15:00:00"}}
		}, end: at(3 * time.Hour)},
		"in the morning":    {change: func(r *realm) { hours(r, "08:00:00", "12:00:00") }, want: errDayTime},
		"at noon elsewhere": {change: func(r *realm) { hours(r, "14:00:00", "14:30:00"); r.claims.Locale = "Europe/Berlin" }, end: at(30 * time.Minute)},
		"at noon nowhere":   {change: func(r *realm) { hours(r, "00:00:00", "23:00:00"); r.claims.Locale = "Nowhere" }, want: errJWT},
		"without clocks":    {change: func(r *realm) { hours(r, "00:00:00", "23:00:00"); r.config.Zone = nil }, want: errDayTime},
		"role":              {change: func(r *realm) { r.scoped(func(*jwt.UserScope) {}) }},
		"role and more":     {change: func(r *realm) { r.scoped(func(*jwt.UserScope) {}); r.claims.Pub.Allow.Add("x") }, want: errJWT},
		"role by WebSocket": {change: func(r *realm) {
			r.scoped(func(s *jwt.UserScope) { s.Template.AllowedConnectionTypes.Add(jwt.ConnectionTypeWebsocket) })
		}, want: errWay},
		"role with unknown function": {change: func(r *realm) {
			r.scoped(func(s *jwt.UserScope) { s.Template.Sub.Allow.Add("{{what()}}") })
		}, want: errJWT},
		"role that denies nothing": {change: func(r *realm) {
			r.scoped(func(s *jwt.UserScope) { s.Template.Pub.Deny.Add("{{tag(x)}}") })
		}, want: errJWT},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRealm(t)
			c.change(r)
			identity, err := r.connects()
			if !errors.Is(err, c.want) || c.want == nil && err != nil {
				t.Fatalf("got %v, want %v", err, c.want)
			}
			if r.proof.Revoked() != (c.want == ErrRevoked) {
				t.Errorf("revoked %v", r.proof.Revoked())
			}
			if err != nil {
				if identity.Account != "" || strings.Contains(err.Error(), "eyJ") {
					t.Errorf("refused as %+v: %v", identity, err)
				}
				return
			}
			if identity.User != r.user.public || identity.Account != r.account.public || identity.AccountTag != "acme" || identity.EndNanos != c.end*secondNanos {
				t.Errorf("got %+v", identity)
			}
		})
	}
}

// TestRolesAreFilledIn expands a template with every function, for users with one value, several, none, or one that would widen the subject
// beyond what the role allows.
func TestRolesAreFilledIn(t *testing.T) {
	r := newRealm(t)
	for _, c := range []struct{ entry, tags, name, want string }{
		{"a.b", "", "joe", "a.b"},
		{"{{name()}}.{{ account-name() }}.>", "", "joe", "joe.acme.>"},
		{"u.{{subject()}}.{{account-subject()}}", "", "joe", "u." + r.user.public + "." + r.account.public},
		{"{{tag(team)}}.x.{{tag(team)}}", "team:red,team:blue,other:x", "joe", "red.x.red blue.x.blue"},
		{"{{tag(team)}}.{{tag(other)}}", "team:red,team:blue,other:x,other:y", "joe", "red.x red.y blue.x blue.y"},
		{"{{tag(pub)}}", "pub:orders.>,pub:a.*.b", "joe", "orders.> a.*.b"},
		{"{{tag(pub)}}.x", "pub:orders.>,pub:a q,pub:", "joe", ""},
		{"{{Tag(Team)}}.{{name()}}", "team:a.b", "joe", "a.b.joe"},
		{"{{account-tag(dc)}}", "", "joe", "east"},
		{"x.{{tag(team)}}", "", "joe", ""},
		{"x.{{name()}}", "", ">", ""},
		{"x.{{name()}}", "", "*", ""},
		{"x.{{name()}}", "", "a b", ""},
		{"x.{{name()}}", "", "", ""},
		{"x.{{name", "", "joe", "x.{{name"},
	} {
		r.claims.Name, r.claims.Tags = c.name, nil
		if c.tags != "" {
			r.claims.Tags = strings.Split(c.tags, ",")
		}
		r.accountClaims.Tags = jwt.TagList{"dc:east"}
		list := template{user: r.claims, account: &Account{Claims: r.accountClaims}}
		got, err := list.expand(jwt.StringList{c.entry}, false)
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%s for %q, %q: %q, %v", c.entry, c.name, c.tags, got, err)
		}
	}
	for i := range 100 {
		value := strings.Repeat("x", i+1)
		r.claims.Tags = append(r.claims.Tags, "t:"+value, "u:"+value, "v:"+value)
	}
	list := template{user: r.claims, account: &Account{Claims: r.accountClaims}}
	if _, err := list.expand(jwt.StringList{"{{tag(t)}}.{{tag(u)}}.{{tag(v)}}"}, false); !errors.Is(err, errJWT) {
		t.Errorf("a million subjects: %v", err)
	}
	r = newRealm(t)
	r.scoped(func(s *jwt.UserScope) {
		s.Template.Pub.Allow.Add("{{tag(none)}}")
		s.Template.Sub.Allow.Add("in.{{name()}}")
	})
	identity, err := r.connects()
	if err != nil || identity.Permissions.MayPublish([]byte("a")) || !identity.Permissions.MaySubscribe([]byte("in.joe"), nil) || identity.Permissions.MaySubscribe([]byte("in.x"), nil) {
		t.Errorf("an empty list allows everything: %v", err)
	}
}

func TestLimitsAreTheLowerOnes(t *testing.T) {
	r := newRealm(t)
	r.claims.Subs, r.claims.Limits.Payload = 5, -1
	r.accountClaims.Limits.Subs, r.accountClaims.Limits.Payload, r.accountClaims.Limits.Conn, r.accountClaims.Expires = 7, 100, 3, noon.Unix()+9
	identity, err := r.connects()
	if want := (Limits{Subscriptions: 5, PayloadBytes: 100, Connections: 3}); err != nil || *identity.Limits != want || identity.AccountEndNanos != r.accountClaims.Expires*secondNanos {
		t.Errorf("got %+v, %v", identity.Limits, err)
	}
}

func TestAccountJWTsAreDecoded(t *testing.T) {
	r := newRealm(t)
	r.accountClaims.Trace = &jwt.MsgTrace{Destination: "x"}
	r.accountClaims.Exports.Add(&jwt.Export{Subject: "x.>", Type: jwt.Stream})
	if _, err := r.connects(); err != nil {
		t.Error(err)
	}
	if _, err := DecodeAccount("secret"); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %v", err)
	}
}

// FuzzUserJWT sends arbitrary text as a client's JWT and signature. Only properly signed credentials may be accepted.
func FuzzUserJWT(f *testing.F) {
	r := newRealm(f)
	good, err := r.claims.Encode(r.account)
	if err != nil {
		f.Fatal(err)
	}
	text, err := r.accountClaims.Encode(r.operator)
	if err != nil {
		f.Fatal(err)
	}
	account, err := DecodeAccount(text)
	if err != nil {
		f.Fatal(err)
	}
	a, err := New(Config{Trust: &TrustConfig{Keys: []string{r.operator.public}, Accounts: []*Account{account}}})
	if err != nil {
		f.Fatal(err)
	}
	parts := strings.Split(good, ".")
	f.Add(good, r.connect.Sig)
	f.Add(good[:len(good)-1], "")
	f.Add(parts[0]+".e30."+parts[2], "AAAA")
	f.Add(base64.RawURLEncoding.EncodeToString([]byte(`{"typ":"JWT","alg":"none"}`))+"."+parts[1]+".", r.connect.Sig)
	f.Fuzz(func(t *testing.T, token, sig string) {
		proof := r.proof
		if identity, ok := a.Authenticate(&wire.Connect{JWT: token, Sig: sig}, &proof); ok && !slices.Equal(strings.Split(token, ".")[:2], parts[:2]) {
			t.Errorf("%q is let in as %+v", token, identity)
		}
	})
}

// TestTemplatesAroundTheirBound reaches the bound with one entry that has many values, and with many entries.
func TestTemplatesAroundTheirBound(t *testing.T) {
	for n := expansionsMax - 1; n <= expansionsMax+1; n++ {
		role := template{user: &jwt.UserClaims{}}
		role.user.Name, role.user.Tags = "u", slices.Repeat(jwt.TagList{"t:v"}, n)
		for _, list := range []jwt.StringList{{"{{tag(t)}}"}, slices.Repeat(jwt.StringList{"{{name()}}"}, n)} {
			if got, err := role.expand(list, true); (err == nil) != (n <= expansionsMax) || err == nil && len(got) != n {
				t.Errorf("%d subjects from %s: got %d and %v", n, list[0], len(got), err)
			}
		}
	}
}
