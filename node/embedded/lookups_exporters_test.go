package embedded

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"testing"

	"github.com/nats-io/jwt/v2"
)

func TestLoginsOfANewAccountWaitForItsExporters(t *testing.T) {
	r, importer, middle, last, other := newRealm(), newAccount(), newAccount(), newAccount(), newAccount()
	for _, pair := range [][2]*account{{importer, middle}, {middle, last}} {
		from := jwt.Subject("from." + pair[1].public)
		pair[1].claims.Exports.Add(&jwt.Export{Subject: from, Type: jwt.Stream})
		pair[0].claims.Imports.Add(&jwt.Import{Account: pair[1].public, Subject: from, Type: jwt.Stream})
	}
	texts := map[string]string{}
	for _, a := range []*account{importer, middle, last, other} {
		texts[a.public] = r.signer.signs(a.claims)
	}

	asked, answer := make(chan struct{}), make(chan struct{})
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		key := path.Base(request.URL.Path)
		if key == last.public {
			close(asked)
			<-answer
		}
		if texts[key] == "" {
			fmt.Fprint(w, r.systemJWT)
		}
		fmt.Fprint(w, texts[key])
	}))
	t.Cleanup(site.Close)
	p := newTestServer(t, true).start(r.config("URL(" + site.URL + "/)")).weir

	// Each login reports whether it has found the last exporter.
	logins := make(chan bool)
	logIn := func(a *account) {
		p.accountFinder()(a.public)
		logins <- p.current.Load().accounts.Get(last.public) != nil
	}
	go logIn(importer)
	<-asked
	go logIn(importer)
	go logIn(middle)
	if p.knowsAccount(importer.public) || p.knowsAccount(middle.public) {
		t.Error("a login is decided while an exporter of its account is being fetched")
	}
	if p.accountFinder()(other.public); !p.knowsAccount(other.public) {
		t.Error("the login of an unrelated account waits too")
	}

	close(answer)
	for range 3 {
		if !<-logins {
			t.Error("a login went on without an exporter")
		}
	}
	if !p.knowsAccount(importer.public) || !p.knowsAccount(middle.public) {
		t.Error("logins still wait after all exporters have been fetched")
	}
}
