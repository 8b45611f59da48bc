package integration

import (
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/engine"
)

// TestOwnPrefixesLeadIntoNoStream has a user name subjects that it may subscribe to but not publish to.
func TestOwnPrefixesLeadIntoNoStream(t *testing.T) {
	permissions, err := auth.NewPermissions(auth.PermissionsConfig{
		Publish: auth.Rules{Allow: []string{"$JS.API.CONSUMER.>", "$JS.API.STREAM.CREATE.*", "$JS.API.STREAM.SNAPSHOT.*"}, Deny: []string{"own.denied.x"}},
		Subscribe: auth.Rules{
			Allow: []string{"own.>", "$JS.>", "_R_.>", "*.*.*.*", "jobs workers", "s", "n.*"}, Deny: []string{"own.hidden.x"},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	push := func(to, group string) [2]string {
		return [2]string{"CONSUMER.CREATE.S.p", `{"stream_name":"S","config":{"name":"p","deliver_subject":"` + to + `","deliver_group":"` + group + `"}}`}
	}
	republish := func(to string) [2]string {
		return [2]string{"STREAM.CREATE.N", `{"name":"N","subjects":["n.*"],"republish":{"src":"n.*","dest":"` + to + `"}}`}
	}
	backup := func(to string) [2]string { return [2]string{"STREAM.SNAPSHOT.S", `{"deliver_subject":"` + to + `"}`} }
	for request, allowed := range map[[2]string]bool{
		push("own.x", ""): true, push("own.watched.x", ""): true, push("own.shared", "q"): true, push("jobs", "workers"): true,
		push("jobs", ""): false, push("jobs", "others"): false, push("foreign", ""): false, push("own.stored.x", ""): false,
		push("own.service", ""): false, push("own.denied.x", ""): false, push("own.hidden.x", ""): false, push("_R_.x", ""): false,
		push("$JS.API.STREAM.DELETE.S", ""): false, push("$JS.ACK.S.c.1.1.1.1.0", ""): false, push("$JS.hub.API.INFO", ""): false,
		push("own.remote.x", ""): false, backup("own.x"): true, backup("own.stored.x"): false,
		republish("own.free.$1"): true, republish("own.stored.$1"): false, republish("own.$1.x"): false, republish("own.denied.$1"): false,
		republish("own.hidden.$1"): false, republish("$1.REQ.USER.INFO"): false,
	} {
		r := newRig(t, func(c *engine.Config) {
			c.Linked = true
			if c.Auth, err = auth.New(auth.Config{Users: []auth.User{{Name: "admin"}, {Name: "user", Permissions: permissions}}}); err != nil {
				t.Fatal(err)
			}
		})
		r.open(1, `"user":"admin"`)
		r.open(2, `"user":"user"`)
		r.openLeaf(3, `"user":"admin"`)
		r.send(1, "SUB answer 1\r\nSUB own.watched.* 2\r\nSUB own.shared q 3\r\nSUB own.service 4\r\n")
		r.send(2, "SUB own.inbox 1\r\n")
		r.send(3, "LS+ own.remote.>\r\nLS+ >\r\n") // a stream may be behind the former
		r.api("STREAM.CREATE.S", `{"name":"S","subjects":["s","own.stored.x"]}`)
		r.pub(2, "$JS.API."+request[0], "own.inbox", request[1])
		got := r.read(2)
		if !strings.Contains(got, "MSG own.inbox") || strings.Contains(got, `"error"`) == allowed || strings.Contains(got, `"code":403`) == allowed {
			t.Errorf("%s: allowed %t, but the client gets %q", request, allowed, got)
		}
	}
}
