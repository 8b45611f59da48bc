package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
)

func TestACheckedUserPurgesAndIsNamedThroughEveryServer(t *testing.T) {
	permissions, err := auth.NewPermissions(auth.PermissionsConfig{
		CheckReads: true,
		Publish:    auth.Rules{Allow: []string{"$JS.API.>", "$KV.b.own"}},
		Subscribe:  auth.Rules{Allow: []string{"_INBOX.q.*", "$KV.b.>"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	users, err := auth.New(auth.Config{NoAuthUser: "admin", Users: []auth.User{{Name: "admin"}, {Name: "alice", Password: "p", Permissions: permissions}}})
	if err != nil {
		t.Fatal(err)
	}
	c := newClusterOf(t, 3, func(config *engine.Config) { config.Auth = users })
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["$KV.b.>"],"allow_rollup_hdrs":true,"num_replicas":3}`, `"created"`)

	var log strings.Builder
	for _, r := range c.rigs {
		r.logged = func(line event.LogLine) { fmt.Fprintln(&log, line.Text) }
	}
	for i := range c.rigs {
		log.Reset()
		c.expect(i, "$KV.b.own", "value", `"seq"`)
		for key, want := range map[string]string{"own": `"purged":1`, "shared": `"code":403`} {
			if got := c.as("alice", i, "$JS.API.STREAM.PURGE.S", `{"filter":"$KV.b.`+key+`"}`); !strings.Contains(got, want) {
				t.Errorf("server %d, key %s: got %s, want %s", i, key, got, want)
			}
		}
		if want := fmt.Sprintf(`via n%d - cid:901 - "$G/user:alice" - Request Violation`, i+1); strings.Count(log.String(), want) != 1 {
			t.Errorf("the log has %q, want one line with %s", &log, want)
		}
	}
}
