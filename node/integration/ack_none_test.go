package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/broker/exports"
	"weir/node/engine"
	"weir/transport/peerwire"
)

// The log reaches the other servers, and the deliveries do not.
func TestFailoverRepeatsTheDeliveriesWithoutAcksThatHaveNotArrived(t *testing.T) {
	for _, maxDeliver := range []int{-1, 1} {
		f := newFailover(t, 3, "")
		f.startReader("S", fmt.Sprintf(`%s,"max_deliver":%d`, pushesNone, maxDeliver))
		f.listenToPushes()
		f.store("a")
		f.expectReceived("a")

		f.lose(peerwire.Msg, peerwire.Ask)
		f.expect(f.leader, "S", "b", `"seq"`)
		f.run(15)
		f.expectReceived()

		f.killLeader()
		f.store("c")
		if maxDeliver == 1 {
			f.expectReceived("c")
		} else {
			f.expectReceived("b", "c")
		}
	}
}

func TestStepDownRepeatsNoDeliveryWithoutAcks(t *testing.T) {
	f := newFailover(t, 3, "")
	f.startReader("S", pushesNone)
	f.listenToPushes()
	for _, body := range []string{"a", "b", "c"} {
		f.store(body)
		f.stepDownInOrder()
		f.expectReceived(body)
	}
}

// The server of the subscriber gets the deliveries and answers no round trip. That matters only if the subscriber may be the reader.
func TestLossOfASubscriberOfEverythingRepeatsNothing(t *testing.T) {
	for _, config := range []string{pushesNone, pullsNone, pullsAll} {
		f := newFailover(t, 3, "")
		third := f.bystander()
		if config == pullsNone {
			f.origin = f.leader
			f.connectClient()
		}
		f.rigs[third].open(9, `"headers":true`)
		f.rigs[third].send(9, "SUB > 1\r\n")
		f.settle()
		f.startReader("S", config)
		f.listenToPushes()
		f.drops = func(_, to int, frame *peerwire.Frame) bool { return to == third && frame.Kind == peerwire.Ask }
		f.store("a", "b")
		f.expectReceived("a", "b")

		f.kill(third)
		f.store("c")
		f.run(5)
		f.expectReceived("c")
	}
}

func TestPullWithoutAcksPassesOverWhatNoWaitingReaderMayReceive(t *testing.T) {
	const admin, user, next = 1, 2, "$JS.API.CONSUMER.MSG.NEXT.S.c"
	// Unless a publish rule named the consumer, the user's requests would be refused.
	permissions, err := auth.NewPermissions(auth.PermissionsConfig{
		Publish: auth.Rules{Allow: []string{next}}, Subscribe: auth.Rules{Deny: []string{"s.secret"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(c *engine.Config) {
		unlimited := jsapi.Unlimited()
		c.Accounts = []engine.Account{{Name: "A", JetStream: &unlimited}}
		c.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "admin", Account: "A"}, {Name: "user", Account: "A", Permissions: permissions}}})
		if err != nil {
			t.Fatal(err)
		}
	})
	r.open(admin, `"user":"admin","headers":true`)
	r.open(user, `"user":"user","headers":true`)
	r.send(admin, "SUB admin 1\r\n")
	r.send(user, "SUB user 1\r\nSUB s.* 2\r\n") // deliveries are checked once a subscription overlaps the rule
	r.pub(admin, "$JS.API.STREAM.CREATE.S", "admin", `{"name":"S","subjects":["s.*"]}`)
	r.pub(admin, "$JS.API.CONSUMER.CREATE.S.c", "admin", `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"none"}}`)
	for _, subject := range []string{"s.a", "s.secret", "s.secret", "s.b"} {
		r.pub(admin, subject, "", "x")
	}

	r.read(user)
	r.pub(user, next, "user", "2")
	if got := r.read(user); !strings.Contains(got, "MSG s.a ") || !strings.Contains(got, "MSG s.b ") || strings.Contains(got, "secret") {
		t.Errorf("the user has got %q", got)
	}

	r.pub(user, next, "user", "1")
	r.pub(admin, next, "admin", "1")
	r.pub(admin, "s.secret", "", "x")
	if got := r.read(admin); strings.Count(got, "MSG s.secret ") != 1 {
		t.Errorf("the colleague has got %q", got)
	}
}

func TestPullThroughAnImportPassesOverWhatItsReaderMayNotReceive(t *testing.T) {
	permissions, err := auth.NewPermissions(auth.PermissionsConfig{Subscribe: auth.Rules{Deny: []string{"s.secret"}}})
	if err != nil {
		t.Fatal(err)
	}
	users, err := auth.New(auth.Config{Users: []auth.User{{Name: "admin", Account: "A"}, {Name: "user", Account: "B", Permissions: permissions}}})
	if err != nil {
		t.Fatal(err)
	}
	const admin, user, next = 1, 2, "$JS.API.CONSUMER.MSG.NEXT.S.c"
	r := newRig(t, func(c *engine.Config) {
		c.Auth, c.Accounts = users, []engine.Account{{Name: "A", JetStream: new(jsapi.Unlimited())}, {Name: "B"}}
		c.Shared = []exports.Account{
			{Name: "A", Exports: []exports.Export{{Kind: exports.Service, Subject: next, Responses: exports.Streamed}}},
			{Name: "B", Imports: []exports.Import{{Kind: exports.Service, Account: "A", Subject: next}}},
		}
	})
	r.open(admin, `"user":"admin","headers":true`)
	r.open(user, `"user":"user","headers":true`)
	r.send(admin, "SUB admin 1\r\n")
	r.send(user, "SUB user 1\r\nSUB s.* 2\r\n") // deliveries are checked once a subscription overlaps the rule
	r.pub(admin, "$JS.API.STREAM.CREATE.S", "admin", `{"name":"S","subjects":["s.*"]}`)
	r.pub(admin, "$JS.API.CONSUMER.CREATE.S.c", "admin", `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"none"}}`)
	for _, subject := range []string{"s.a", "s.secret", "s.secret", "s.b"} {
		r.pub(admin, subject, "", "x")
	}

	r.read(user)
	r.pub(user, next, "user", "2")
	if got := r.read(user); !strings.Contains(got, "MSG s.a ") || !strings.Contains(got, "MSG s.b ") || strings.Contains(got, "secret") {
		t.Errorf("the user has got %q", got)
	}

	// A reader that has gone costs no message.
	r.pub(user, next, "user", "1")
	r.send(user, "UNSUB 1\r\n")
	r.pub(admin, "s.secret", "", "x")
	r.pub(admin, next, "admin", "1")
	if got := r.read(admin); strings.Count(got, "MSG s.secret ") != 1 {
		t.Errorf("the colleague has got %q", got)
	}
}
