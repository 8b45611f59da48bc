package connect

import (
	"strings"
	"testing"
)

// setEnvironment sets the variables in a text such as "URL=a USER=b", each with NATS_ in front, and clears the others.
func setEnvironment(t *testing.T, text string) {
	for name := range strings.FieldsSeq("URL USER PASSWORD TOKEN CREDS NKEY JWT SEED CA CERT KEY CONTEXT") {
		t.Setenv("NATS_"+name, "")
	}
	for assignment := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(assignment, "=")
		t.Setenv("NATS_"+name, value)
	}
}

func TestTheEnvironmentFillsInWhatALoginLeavesOpen(t *testing.T) {
	app := Login{User: "app", Password: "secret"}
	for name, c := range map[string]struct {
		environment string
		given, want Login
	}{
		"user":                     {environment: "USER=app PASSWORD=secret", want: app},
		"user without a password":  {environment: "USER=word", want: Login{Token: "word"}},
		"token":                    {environment: "TOKEN=word", want: Login{Token: "word"}},
		"token beside a user":      {environment: "USER=app TOKEN=word", want: Login{Token: "word"}},
		"keys":                     {environment: "CREDS=c NKEY=n JWT=j SEED=s", want: Login{Creds: "c", NKey: "n", JWT: "j", Seed: "s"}},
		"password for a flag":      {environment: "PASSWORD=secret", given: Login{User: "app"}, want: app},
		"user for a flag":          {environment: "USER=app PASSWORD=old", given: Login{Password: "secret"}, want: app},
		"another login":            {environment: "USER=other PASSWORD=word CREDS=c", given: app, want: app},
		"password of another user": {environment: "USER=other PASSWORD=word", given: Login{User: "app"}, want: Login{User: "app"}},
		"another kind of login":    {environment: "USER=other PASSWORD=word", given: Login{NKey: "n"}, want: Login{NKey: "n"}},
	} {
		setEnvironment(t, c.environment)
		if got, _ := (Settings{Login: c.given}).withVariables(); got.Login != c.want {
			t.Errorf("%s: %+v, want %+v", name, got.Login, c.want)
		}
	}

	setEnvironment(t, "TOKEN=word KEY=unrelated")
	inURL := Settings{Server: "app:secret@h"}
	if got, _ := inURL.withVariables(); got != inURL {
		t.Errorf("beside a user in the URL: %+v", got)
	}
}

func TestTheLoginOfTheEnvironmentStaysWithItsServers(t *testing.T) {
	for _, c := range []struct {
		variable, server string
		taken            bool
	}{
		{variable: "", server: "", taken: true},
		{variable: "", server: "a", taken: true},
		{variable: "nats://A:4222/", server: "a", taken: true},
		{variable: "a,b,c", server: "tls://c, b", taken: true},
		{variable: "localhost", server: "", taken: true},
		{variable: "[::1]", server: "nats://[::1]:4222", taken: true},
		{variable: "a", server: ""},
		{variable: "a", server: "b"},
		{variable: "a", server: "a:4223"},
		{variable: "a", server: "ws://a"},
		{variable: "a", server: "a,b"},
		{variable: "a:x", server: "b:x"},
	} {
		setEnvironment(t, "TOKEN=word CA=ca CERT=cert KEY=key URL="+c.variable)
		want := Settings{Server: c.server}
		if c.taken {
			want = Settings{Server: c.server, Token: "word", CA: "ca", Cert: "cert", Key: "key"}
		}
		if got, hint := (Settings{Server: c.server}).withVariables(); got != want || (hint != "") != c.taken {
			t.Errorf("%+v: %+v with the hint %q", c, got, hint)
		}
	}
}

func TestNATSContextIsTheDefaultContextUnlessAnotherServerIsNamed(t *testing.T) {
	hub := saved(t, "hub.json", `{"url":"nats://a:4222","token":"word","jetstream_domain":"hub"}`)
	imported := saved(t, "imported.json", `{"url":"nats://a:4222","jetstream_api_prefix":"other.API"}`)
	inURL := saved(t, "url.json", `{"url":"nats://app:secret@a:4222"}`)
	inURLs := saved(t, "urls.json", `{"url":"nats://app:secret@a:4222, tls://app:other@b:4222,nats://app:third@c:4222"}`)
	word, other := Login{Token: "word"}, Login{Token: "other"}
	for name, c := range map[string]struct {
		context, environment string
		given, want          Settings
	}{
		"alone":                 {hub, "", Settings{}, Settings{Server: "nats://a:4222", Login: word, Domain: "hub"}},
		"its server":            {hub, "", Settings{Server: "a"}, Settings{Server: "a", Login: word}},
		"its server twice":      {hub, "URL=a", Settings{Server: "a"}, Settings{Server: "a", Login: word}},
		"its server, a domain":  {hub, "", Settings{Server: "a", Domain: "site"}, Settings{Server: "a", Login: word, Domain: "site"}},
		"its server, a prefix":  {imported, "", Settings{Server: "a"}, Settings{Server: "a"}},
		"its server in URL":     {hub, "URL=a", Settings{}, Settings{Server: "a", Login: word, Domain: "hub"}},
		"another server":        {hub, "", Settings{Server: "b"}, Settings{Server: "b"}},
		"another server in URL": {hub, "URL=b", Settings{}, Settings{Server: "b"}},
		"another login":         {hub, "TOKEN=other", Settings{}, Settings{Server: "nats://a:4222", Login: other, Domain: "hub"}},
		"login in --server":     {hub, "", Settings{Server: "u:p@a"}, Settings{Server: "u:p@a"}},
		"login in its URL":      {inURL, "", Settings{Server: "a"}, Settings{Server: "nats://app:secret@a:4222"}},
		"one of its URLs":       {inURLs, "", Settings{Server: "b"}, Settings{Server: "tls://app:other@b:4222"}},
		"two of them in URL":    {inURLs, "URL=a,c", Settings{}, Settings{Server: "nats://app:secret@a:4222,nats://app:third@c:4222"}},
		"flag against its URL":  {inURL, "", Settings{Login: other}, Settings{Server: "nats://a:4222", Login: other}},
		"--context":             {hub, "", Settings{Context: inURL}, Settings{Server: "nats://app:secret@a:4222", hasContext: true}},
	} {
		setEnvironment(t, c.environment)
		t.Setenv("NATS_CONTEXT", c.context)
		if got, _, err := c.given.OrEnvironment().Complete(); err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}

	t.Setenv("NATS_CONTEXT", saved(t, "comma.json", `{"url":"a",}`))
	if _, _, err := (Settings{Server: "a"}).Complete(); err == nil || !strings.Contains(err.Error(), "NATS_CONTEXT") {
		t.Errorf("a context that cannot be read: %v", err)
	}
}
