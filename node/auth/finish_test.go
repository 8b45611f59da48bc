package auth

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/transport/wire"
)

// claimSource is a way in which the claims of a user reach the server.
type claimSource struct {
	name                       string
	operator, role, viaCallout bool
}

var claimSources = []claimSource{
	{name: "user JWT", operator: true},
	{name: "role", operator: true, role: true},
	{name: "callout of an account", operator: true, viaCallout: true},
	{name: "role after a callout", operator: true, role: true, viaCallout: true},
	{name: "configured callout", viaCallout: true},
}

// login logs in with claims that are given in JSON. After a callout, the user is in the account of a callout service.
func (s claimSource) login(t *testing.T, claims string) (Identity, bool) {
	t.Helper()
	r := newRealm(t)
	account := jwt.NewAccountClaims(r.account.public)
	account.Issuer = r.operator.public
	user := jwt.NewUserClaims(r.user.public)
	user.Name, user.Audience, user.BearerToken = "service", "A", true
	if err := json.Unmarshal([]byte(claims), &user.UserPermissionLimits); err != nil {
		t.Fatal(err)
	}

	issuer := r.account
	if s.role {
		issuer = r.role
		account.SigningKeys.AddScopedSigner(&jwt.UserScope{Key: issuer.public, Template: user.UserPermissionLimits})
		user.IssuerAccount = r.account.public
		user.UserPermissionLimits = jwt.UserPermissionLimits{}
	}
	token, err := user.Encode(issuer)
	if err != nil {
		t.Fatal(err)
	}

	config := Config{Zone: time.LoadLocation}
	if s.operator {
		config.Trust = &TrustConfig{Keys: []string{r.operator.public}, Accounts: []*Account{{Claims: account}}, Zone: time.LoadLocation}
	} else {
		config.Callout = &Callout{Account: "A", Users: []string{"service"}, Issuer: issuer.public, Accounts: map[string]*Limits{"A": nil}}
	}
	proof := Proof{Address: "127.0.0.1", Wall: noon.UnixNano()}
	if !s.viaCallout {
		return mustNew(t, config).Authenticate(&wire.Connect{JWT: token}, &proof)
	}
	account.Authorization.AuthUsers.Add("service")
	identity, err := mustNew(t, config).identityFor(&calloutGrant{user: user, proof: proof}, proof.Wall)
	return identity, err == nil
}

// TestEveryClaimRestrictsEveryLogin also fails when the library gains a claim.
func TestEveryClaimRestrictsEveryLogin(t *testing.T) {
	// Each of these values must refuse the login, or change its permissions or limits.
	restrictive := map[string]string{
		"pub": `{"deny":["a"]}`, "sub": `{"allow":["a"]}`, "resp": `{"max":1}`, "subs": "1", "payload": "1", "src": `["192.0.2.0/24"]`,
		"times": `[{"start":"01:00:00","end":"02:00:00"}]`, "proxy_required": "true", "allowed_connection_types": `["MQTT"]`,
	}
	exempt := map[string]string{
		"times_location": "it only qualifies times", "bearer_token": "it lifts a restriction", "data": "nats-server ignores it too",
	}

	for _, field := range reflect.VisibleFields(reflect.TypeFor[jwt.UserPermissionLimits]()) {
		claim, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.Anonymous || exempt[claim] != "" {
			continue
		}
		if restrictive[claim] == "" {
			t.Errorf("the claim %q is new: enforce it, or refuse logins that have it", claim)
			continue
		}
		for _, source := range claimSources {
			free, admitted := source.login(t, "{}")
			if !admitted {
				t.Fatalf("%s: a user without restrictions is refused", source.name)
			}
			got, admitted := source.login(t, `{"`+claim+`":`+restrictive[claim]+"}")
			if admitted && got.Permissions.SameRules(free.Permissions) && *got.Limits == *free.Limits {
				t.Errorf("%s: the claim %q has no effect", source.name, claim)
			}
		}
	}
}

// takesPartInLogins reports whether a client may receive the requests of a callout, answer them, or see the answers.
func takesPartInLogins(p *Permissions) bool {
	reply := []byte("$SYS._INBOX.server.token")
	return p == nil || p.MayDeliver([]byte(CalloutSubject), "") || p.MayPublish(reply) || p.MayDeliver(reply, "")
}

func TestClientsOfACalloutTakeNoPartInLogins(t *testing.T) {
	for _, source := range claimSources {
		identity, _ := source.login(t, "{}")
		if takesPartInLogins(identity.Permissions) == source.viaCallout {
			t.Errorf("%s: takes part in logins: %t", source.name, source.viaCallout)
		}
		if sum := identity.Permissions.SubscribeChecksum(); sum != 0 {
			t.Errorf("%s: stored MQTT sessions would see the new checksum %d", source.name, sum)
		}
	}
}

func TestOnlyAuthUsersTakePartInLogins(t *testing.T) {
	a := mustNew(t, Config{
		Users:     []User{{Name: "service", Account: "AUTH"}, {Name: "undelegated", Account: "AUTH"}},
		LeafNodes: &LeafNodes{Users: []User{{Name: "link", Account: "AUTH"}}},
		Callout:   &Callout{Account: "AUTH", Users: []string{"service"}, Delegated: []string{"APP"}},
	})
	for name, way := range map[string]ConnType{"service": Standard, "undelegated": Standard, "link": LeafNode} {
		identity, ok := a.Authenticate(&wire.Connect{User: name}, &Proof{ConnType: way})
		if !ok || takesPartInLogins(identity.Permissions) != (name == "service") || identity.Permissions.MayPublish([]byte(CalloutSubject)) {
			t.Errorf("%s: admitted %t with %+v", name, ok, identity.Permissions)
		}
		if name != "service" && !identity.Permissions.MayPublishAll([]byte(">")) {
			t.Errorf("%s may no longer restore push consumers", name)
		}
	}
}

func TestListedLeafUsersReplaceTheCallout(t *testing.T) {
	issuer, key := newSigner(t, nkeys.CreateAccount), newSigner(t, nkeys.CreateUser)
	config := Config{Callout: &Callout{Account: "AUTH", Issuer: issuer.public, Accounts: map[string]*Limits{"A": nil}}}
	user := jwt.NewUserClaims(key.public)
	user.Audience, user.Issuer = "A", issuer.public

	// The service would admit everybody.
	login := func(a *Authenticator, name string, way ConnType) (Identity, bool) {
		result := a.Consider(&wire.Connect{User: name}, &Proof{ConnType: way})
		result.Decide()
		result.Respond(user, nil)
		identity, ok, _ := result.Conclude()
		return identity, ok
	}
	earlier, ok := login(mustNew(t, config), "stranger", LeafNode)
	if !ok {
		t.Fatal("without a list, the service does not decide about leaf nodes")
	}

	config.LeafNodes = &LeafNodes{Users: []User{{Name: "listed", Account: "A"}}}
	a := mustNew(t, config)
	for _, way := range []ConnType{LeafNode, LeafWebSocket} {
		if identity, ok := login(a, "listed", way); !ok || identity.Delegated {
			t.Errorf("%v: the listed user is admitted: %t, by the service: %t", way, ok, identity.Delegated)
		}
		if _, ok := login(a, "stranger", way); ok {
			t.Errorf("%v: an unlisted user opens a link", way)
		}
	}
	if _, ok := login(a, "stranger", Standard); !ok {
		t.Error("the list applies to clients")
	}
	if _, err := a.Renew(&earlier, 0); !errors.Is(err, ErrNotRenewable) {
		t.Errorf("an unlisted link outlasts the reload that adds the list: %v", err)
	}
}
