package auth

import (
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"weir/transport/wire"
)

func TestSessionKnowsAnUnnamedUserOnlyByWhatIsVerified(t *testing.T) {
	type login struct {
		name, password, certificate string
		// key is the subject of the JWT that a server with operators has accepted, and named is the name that the service gives.
		key, named string
		sentinel   bool
	}
	r := newRealm(t)
	if _, err := r.connects(); err != nil {
		t.Fatal(err)
	}
	withOperators := mustNew(t, Config{Trust: &r.config})
	without := mustNew(t, Config{Callout: &Callout{Account: GlobalAccount, Issuer: r.account.public, Accounts: map[string]*Limits{GlobalAccount: nil}}})
	sessionUser := func(l login) (string, bool) {
		a, q := without, &CalloutRequest{Callout: Callout{Account: r.account.public}, Proof: Proof{ConnType: MQTT, Wall: r.proof.Wall}}
		if l.key != "" {
			a, q.Operators, q.Client.User = withOperators, true, l.key
		}
		q.Connect = a.credentials(&wire.Connect{User: l.name, Password: l.password}, &q.Proof)
		if l.sentinel {
			q.Client.sentinel, q.Connect.JWT = "sentinel", "sentinel"
		}
		if l.certificate != "" {
			q.Proof.Certificate = &Certificate{Texts: []string{l.certificate}}
		}
		user := jwt.NewUserClaims(newSigner(t, nkeys.CreateUser).public)
		user.Issuer, user.Audience, user.Name = r.account.public, GlobalAccount, l.named
		identity, err := a.place(q, user)
		if err != nil {
			t.Fatal(err)
		}
		return identity.SessionUser()
	}

	for name, c := range map[string]struct {
		first, second login
		same          bool
	}{
		"named":                   {login{password: "old", named: "a"}, login{password: "new", named: "a"}, true},
		"certificate":             {login{certificate: "CN=a"}, login{certificate: "CN=a"}, true},
		"renewed JWT":             {login{key: "a", password: "old"}, login{key: "a", password: "new"}, true},
		"another certificate":     {login{name: "a", certificate: "CN=a"}, login{name: "a", certificate: "CN=b"}, false},
		"another JWT":             {login{name: "a", key: "a", password: "x"}, login{name: "a", key: "b", password: "y"}, false},
		"shared JWT":              {login{name: "a", key: "all", password: "x"}, login{name: "b", key: "all", password: "x"}, false},
		"name alone":              {login{name: "a"}, login{name: "a"}, false},
		"tokens":                  {login{name: "a", password: "x"}, login{name: "a", password: "y"}, false},
		"tokens, one certificate": {login{password: "x", certificate: "CN=all"}, login{password: "y", certificate: "CN=all"}, false},
		"tokens and the sentinel": {login{key: "all", password: "x", sentinel: true}, login{key: "all", password: "y", sentinel: true}, false},
		"the sentinel alone":      {login{key: "all", sentinel: true}, login{key: "all", sentinel: true}, false},
	} {
		first, lasting := sessionUser(c.first)
		if second, _ := sessionUser(c.second); (first == second) != c.same || c.same && !lasting {
			t.Errorf("%s: the users are %s and %s, lasting %t", name, first, second, lasting)
		}
	}
}
