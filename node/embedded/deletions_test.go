package embedded

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"weir/node/embedded/internal/resolver"
	"weir/spec/gate"
)

// tenancy is an account, its JWT, and an operator's request to delete it.
type tenancy struct {
	*realm
	account          *account
	signed, deletion string
}

func newTenancy() *tenancy {
	r, a := newRealm(), newAccount()
	request := jwt.NewGenericClaims(r.signer.public)
	request.Data["accounts"] = []string{a.public}
	return &tenancy{realm: r, account: a, signed: issuedAt(a.claims, r.signer, time.Unix(100, 0)), deletion: issuedAt(request, r.signer, time.Unix(200, 0))}
}

func (c *tenancy) deleteAt(s *testServer) {
	s.t.Helper()
	if response := c.request(s, "$SYS.REQ.CLAIMS.DELETE", c.deletion); !strings.Contains(response, "deleted 1") {
		s.t.Fatal(response)
	}
}

func (c *tenancy) expect(when string, want bool, servers ...*testServer) {
	for i, s := range servers {
		s.t.Helper()
		if got := s.admits(c.account.user(c.account.key, nil)); got != want {
			s.t.Fatalf("%s, server %d admits the user: %t", when, i, got)
		}
	}
}

// compare gives each of two servers the deletions and the accounts of the other.
func (c *tenancy) compare(a, b *testServer) {
	for _, pair := range [][2]*testServer{{a, b}, {b, a}} {
		from, to := pair[0], pair[1].weir
		if record := c.request(from, deletionsSubject, ""); record != "" {
			must(0, to.mergeDeletions([]string{record}))
		}
		packed := from.weir.lookUp("PACK", nil, nil)
		must(0, to.mergeAccounts(packed[:len(packed)-1]))
	}
}

var hardResolver = strings.Replace(fullResolver, "}", ", hard_delete: true }", 1)

func TestPreloadedAccountStaysDeletedUntilItIsPushedOrSignedAgain(t *testing.T) {
	for _, resolver := range []string{fullResolver, hardResolver, `{ type: cache, dir: "@DIR@/jwt", timeout: "1ms" }`} {
		c := newTenancy()
		text := c.config(resolver, c.signed)
		s := newTestServer(t, true).start(text)
		expectLasting := func(after string, want bool) {
			s.reload(text)
			c.expect(resolver+": after "+after+" and a reload", want, s)
			s.stop()
			c.expect(resolver+": after "+after+" and a restart", want, s.start(text))
		}

		c.deleteAt(s)
		expectLasting("the deletion", false)
		c.push(s, c.signed)
		expectLasting("a push", true)
		c.deleteAt(s)
		expectLasting("the same deletion", false)
		text = c.config(resolver, c.signer.signs(c.account.claims))
		expectLasting("a new JWT", true)
		c.deleteAt(s)
		expectLasting("a deletion that is older than the JWT", false)
	}
}

func TestOlderJWTDoesNotReviveADeletedAccount(t *testing.T) {
	c := newTenancy()
	text := c.config(fullResolver)
	s := newTestServer(t, true).start(text)
	latest := issuedAt(c.account.claims, c.signer, time.Unix(150, 0))
	c.push(s, latest)
	c.deleteAt(s)

	for _, when := range []string{"after the deletion", "after a restart"} {
		if response := c.push(s, c.signed); !strings.Contains(response, "older than the jwt of the deleted account") {
			t.Errorf("%s, the push of an older JWT gets %s", when, response)
		}
		c.expect(when, false, s)
		s.stop()
		s.start(text)
	}

	for i, signed := range []string{latest, issuedAt(c.account.claims, c.signer, time.Unix(160, 0))} {
		c.push(s, signed)
		c.expect(fmt.Sprint("after push ", i, " of a current JWT"), true, s)
		c.deleteAt(s)
	}
}

// A key that has been withdrawn may have signed a JWT with any date.
func TestDeletedJWTOfAFormerOperatorBarsNoPush(t *testing.T) {
	c := newTenancy()
	s := newTestServer(t, true).start(c.config(fullResolver))
	dir := s.weir.Trust.Dir
	must(0, resolver.Store(dir, c.account.public, issuedAt(c.account.claims, newRealm().signer, time.Unix(150, 0))))
	must(0, resolver.Delete(dir, c.account.public))

	c.push(s, c.signed)
	c.expect("after the push", true, s)
}

func TestAbsentServerLearnsOfADeletionAndOfItsUndoing(t *testing.T) {
	for _, resolver := range []string{fullResolver, hardResolver} {
		c := newTenancy()
		present, absent := newTestServer(t, true).start(c.config(resolver)), newTestServer(t, true).start(c.config(resolver))
		for range 2 {
			c.push(present, c.signed)
			c.compare(absent, present)
			c.expect("after the push", true, present, absent)

			c.deleteAt(present)
			c.compare(absent, present)
			c.expect("after the deletion", false, present, absent)
		}
	}
}

// An older server may take a push that the deleting server misses. It keeps no record of that, so it looks as if it had missed the deletion.
func TestDeletionBesideOlderServersIsNotRepeatedLater(t *testing.T) {
	const hub = `leafnodes { remotes: [{ url: "nats://127.0.0.1:1", account: %q, disabled: true }] }`
	for _, tc := range []struct {
		name     string
		more     func(*tenancy) string
		repeated bool
	}{
		{name: "a hub with the system account", more: func(c *tenancy) string { return fmt.Sprintf(hub, c.system.public) }},
		{name: "a hub with another account", more: func(c *tenancy) string { return fmt.Sprintf(hub, c.account.public) }, repeated: true},
	} {
		c := newTenancy()
		deleting := newTestServer(t, true).start(c.config(fullResolver) + "\n" + tc.more(c))
		upgraded := newTestServer(t, true).start(c.config(fullResolver))
		c.push(deleting, c.signed)
		c.deleteAt(deleting)
		c.push(upgraded, c.signed)

		c.compare(deleting, upgraded)
		c.expect(tc.name+", where it was deleted", false, deleting)
		c.expect(tc.name+", where it was pushed again", !tc.repeated, upgraded)
	}
}

func TestPushToAnOlderReleaseUndoesADeletion(t *testing.T) {
	for _, kind := range []string{fullResolver, hardResolver} {
		c := newTenancy()
		back, other := newTestServer(t, true).start(c.config(kind)), newTestServer(t, true).start(c.config(kind))
		c.push(back, c.signed)
		c.push(other, c.signed)
		c.deleteAt(back)

		// This is all that the older release writes for a push.
		back.stop()
		must(0, resolver.Store(back.weir.Trust.Dir, c.account.public, c.signed))
		c.compare(back.start(c.config(kind)), other)
		c.expect("after the upgrade", true, back, other)

		c.deleteAt(back)
		c.compare(back, other)
		c.expect("after the same deletion", false, back, other)
	}
}

func TestMissedDeletionIsCheckedLikeARequest(t *testing.T) {
	c := newTenancy()
	source := newTestServer(t, true).start(c.config(fullResolver, c.signed))
	c.deleteAt(source)
	record, stranger := c.request(source, deletionsSubject, ""), newRealm()

	for name, text := range map[string]string{
		"without allow_delete":   c.config(`{ type: full, dir: "@DIR@/jwt" }`, c.signed),
		"with a later JWT":       c.config(fullResolver, c.signer.signs(c.account.claims)),
		"under another operator": stranger.config(fullResolver, issuedAt(c.account.claims, stranger.signer, time.Unix(100, 0))),
	} {
		s := newTestServer(t, true).start(text)
		if err := s.weir.mergeDeletions([]string{record}); (err != nil) != (name == "under another operator") {
			t.Errorf("%s: %v", name, err)
		}
		c.expect(name, true, s)
	}
}

func TestRunningServerAsksForDeletions(t *testing.T) {
	gate.Only(t, "waits for a comparison")

	c := newTenancy()
	source := newTestServer(t, true).start(c.config(fullResolver, c.signed))
	c.deleteAt(source)
	record := c.request(source, deletionsSubject, "")

	const resolver = `{ type: full, dir: "@DIR@/jwt", allow_delete: true, interval: "10ms" }`
	s := newTestServer(t, true).start(c.config(resolver, c.signed) + `cluster { name: c, listen: "127.0.0.1:-1" }`)
	client, peer := s.logIn(c.account.user(c.account.key, nil)), s.connect(c.admin.option())
	must(peer.Subscribe(deletionsSubject, func(m *nats.Msg) { _ = m.Respond([]byte(record)) })) // the test may be over
	must(0, peer.FlushTimeout(patience))
	s.runInBackground()
	client.expectError(t, "Account Authentication Expired")
}
