package embedded

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/jwt/v2"
)

// importFrom lets an account import a stream from each exporter.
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
		p.findWithExporters(a.public, atOnce, site.look)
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
	search.Go(func() { s.weir.findWithExporters(importer.public, atOnce, site.look) })
	<-site.asked
	s.weir.findWithExporters(late.public, atOnce, site.look) // now the lookup that fails has ended, whoever has made it

	site.texts.Store(late.public, r.signer.signs(late.claims))
	s.makeRetryDue(late)
	for name, a := range map[string]*account{"quick": quick, "late": late} {
		if s.weir.findWithExporters(a.public, atOnce, site.look); s.weir.current.Load().accounts.Get(a.public) == nil {
			t.Errorf("the %s exporter is unknown after its own login", name)
		}
	}
}

func TestExportersAreLookedUpTogetherAndWaitingLoginsHoldNoTurn(t *testing.T) {
	const logins = 50
	r, importer := newRealm(), newAccount()
	for range exportersMax - 1 {
		importFrom(importer, newAccount())
	}
	text := r.signer.signs(importer.claims)
	resolver, _ := accountServer(t, r.systemJWT)
	p := newTestServer(t, true).start(r.config(resolver)).weir

	// No exporter is answered until all have been asked for.
	asked, answer := make(chan struct{}, exportersMax), make(chan struct{})
	look := func(_ *settings, key string) (string, error) {
		if key == importer.public {
			return text, nil
		}
		select {
		case asked <- struct{}{}:
		case <-answer:
		}
		<-answer
		return "", errors.New("deleted")
	}

	// All logins find the account unknown, and have a turn before any of them looks it up.
	var turnsBegun, turnsEnded, waiting sync.WaitGroup
	var admitted atomic.Int32
	turnsBegun.Add(logins)
	turnsEnded.Add(logins)
	turn := func() func() {
		turnsBegun.Done()
		turnsBegun.Wait()
		return turnsEnded.Done
	}
	for range logins {
		waiting.Go(func() {
			p.findWithExporters(importer.public, turn, look)
			admitted.Add(1)
		})
	}

	for range exportersMax - 1 {
		<-asked
	}
	turnsEnded.Wait()
	if free := exporterLookupsMax - len(p.lookups.exporterSlots); free < exportersMax {
		t.Errorf("the largest search leaves room for only %d lookups of other searches", free)
	}
	if n := admitted.Load(); n > 0 {
		t.Errorf("%d logins have not waited for the exporters", n)
	}
	close(answer)
	waiting.Wait()
	if !p.knowsAccount(importer.public) {
		t.Error("logins still wait after all exporters have been looked up")
	}
}
