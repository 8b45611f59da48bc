package embedded

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/nats-io/jwt/v2"
)

// importFrom lets an account import a stream from each exporter. The server fetches the exporters in that order.
func importFrom(importer *account, exporters ...*account) {
	for i, exporter := range exporters {
		from := jwt.Subject(fmt.Sprint("from.", i, ".", exporter.public))
		exporter.claims.Exports.Add(&jwt.Export{Subject: from, Type: jwt.Stream})
		importer.claims.Imports.Add(&jwt.Import{Account: exporter.public, Subject: from, Type: jwt.Stream})
	}
}

// slowResolver answers lookups at once, except that it closes asked and waits for answer when it is asked for the slow account.
type slowResolver struct {
	texts         sync.Map
	slow          *account
	asked, answer chan struct{}
}

func newSlowResolver(r *realm, slow *account, others ...*account) *slowResolver {
	s := &slowResolver{slow: slow, asked: make(chan struct{}), answer: make(chan struct{})}
	for _, a := range append(others, slow) {
		s.texts.Store(a.public, r.signer.signs(a.claims))
	}
	return s
}

func (s *slowResolver) look(_ *settings, key string) (string, error) {
	if key == s.slow.public {
		close(s.asked)
		<-s.answer
	}
	if text, found := s.texts.Load(key); found {
		return text.(string), nil
	}
	return "", errors.New("not published yet")
}

func TestLoginsOfANewAccountWaitForItsExporters(t *testing.T) {
	r, importer, middle, last := newRealm(), newAccount(), newAccount(), newAccount()
	importFrom(importer, middle)
	importFrom(middle, last)
	site := newSlowResolver(r, last, importer, middle)
	resolver, _ := accountServer(t, r.systemJWT)
	p := newTestServer(t, true).start(r.config(resolver)).weir

	// Each login reports whether it has found the last exporter.
	logins := make(chan bool)
	logIn := func(a *account) {
		p.findWithExporters(a.public, site.look)
		logins <- p.current.Load().accounts.Get(last.public) != nil
	}
	go logIn(importer)
	<-site.asked
	go logIn(importer)
	go logIn(middle)
	if p.knowsAccount(importer.public) || p.knowsAccount(middle.public) {
		t.Error("a login is decided while an exporter of its account is being fetched")
	}

	close(site.answer)
	for range 3 {
		if !<-logins {
			t.Error("a login went on without an exporter")
		}
	}
	if !p.knowsAccount(importer.public) || !p.knowsAccount(middle.public) {
		t.Error("logins still wait after all exporters have been fetched")
	}
}

func TestLoginsOfAnExporterDoNotWaitForOtherExporters(t *testing.T) {
	r, importer, quick, late, slow := newRealm(), newAccount(), newAccount(), newAccount(), newAccount()
	importFrom(importer, quick, late, slow)
	site := newSlowResolver(r, slow, importer, quick)
	resolver, _ := accountServer(t, r.systemJWT)
	s := newTestServer(t, true).start(r.config(resolver))

	var search sync.WaitGroup
	defer search.Wait()
	defer close(site.answer)
	search.Go(func() { s.weir.findWithExporters(importer.public, site.look) })
	<-site.asked

	site.texts.Store(late.public, r.signer.signs(late.claims))
	s.makeRetryDue(late)
	for name, a := range map[string]*account{"quick": quick, "late": late} {
		if s.weir.findWithExporters(a.public, site.look); s.weir.current.Load().accounts.Get(a.public) == nil {
			t.Errorf("the %s exporter is unknown after its own login", name)
		}
	}
}
