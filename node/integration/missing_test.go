package integration

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"weir/node/engine"
)

// TestMissingReplicaIsPlacedWhenThereIsRoom removes a server of a stream with three replicas while the fourth server has no room for it.
// Once another stream is deleted there, the missing replica is placed automatically.
func TestMissingReplicaIsPlacedWhenThereIsRoom(t *testing.T) {
	users := systemUsers(t)
	c := newClusterOf(t, 4, func(config *engine.Config) {
		users(config)
		config.JetStream.Limits.ServerMaxStore = 1000
	})
	create := func(name string, replicas int) {
		t.Helper()
		body := fmt.Sprintf(`{"name":%q,"num_replicas":%d,"max_bytes":600}`, name, replicas)
		if got := c.as("app", 0, "$JS.API.STREAM.CREATE."+name, body); !strings.Contains(got, `"did_create":true`) {
			t.Fatal(got)
		}
	}
	create("S", 3)
	create("T", 1)
	members := regexp.MustCompile(`"(?:leader|name)":"(n\d)"`).FindAllStringSubmatch(c.as("app", 0, "$JS.API.STREAM.INFO.S", ""), -1)
	if len(members) != 3 {
		t.Fatalf("members %v", members)
	}
	gone := int(members[1][1][1] - '1') // one that does not lead
	through := (gone + 1) % 4
	c.kill(gone)
	c.run(40)
	if got := c.as("sys", through, "$JS.API.SERVER.REMOVE", fmt.Sprintf(`{"peer":"n%d"}`, gone+1)); !strings.Contains(got, `"success":true`) {
		t.Fatal(got)
	}
	c.run(100)
	replicas := func() int {
		return strings.Count(c.as("app", through, "$JS.API.STREAM.INFO.S", ""), `"current":true`)
	}
	if got := replicas(); got != 1 {
		t.Fatalf("%d replicas beside the leader while there is no room", got)
	}
	if got := c.as("app", through, "$JS.API.STREAM.DELETE.T", ""); !strings.Contains(got, `"success":true`) {
		t.Fatal(got)
	}
	c.run(200)
	if got := replicas(); got != 2 {
		t.Fatalf("%d replicas beside the leader when there is room", got)
	}
}
