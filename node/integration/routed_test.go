package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// TestUpdateOfSubjectsIsAnsweredOnceAllRouteByIt withholds the catalog from one server while a stream changes its subjects. The response
// waits for that server, up to a timeout, and messages that it still relays for a removed subject are not stored.
func TestUpdateOfSubjectsIsAnsweredOnceAllRouteByIt(t *testing.T) {
	c := newCluster(t, 3)
	var created jsapi.StreamCreateResponse
	c.ask(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["one"]}`, &created)
	behind := 0
	for c.rigs[behind].replica(meta.Group).Serving() || created.Cluster.Leader == c.rigs[behind].config.ServerName {
		behind++
	}
	asker := (behind + 1) % 3
	c.request(asker, "$JS.API.INFO", "") // its client is there
	r, client := c.rigs[asker], ident.Conn(900)
	update := func(subject string) {
		c.unaware = behind
		r.pub(client, "$JS.API.STREAM.UPDATE.S", "_INBOX.q.1", `{"name":"S","subjects":["`+subject+`"]}`)
		c.settle()
	}

	update("two")
	if c.run(5); r.out[client].Len() > 0 {
		t.Fatalf("the update is answered although a server does not route by it: %s", r.read(client))
	}
	c.unaware = -1
	if c.run(5); !strings.Contains(r.read(client), `"subjects":["two"]`) {
		t.Fatal("the update is not answered once all route by it")
	}
	for i := range c.rigs {
		if got := c.request(i, "one", ""); !strings.Contains(got, "503") {
			t.Errorf("through n%d a subject that was removed gets %s", i+1, got)
		}
		if got := c.request(i, "two", ""); !strings.Contains(got, `"seq":`) {
			t.Errorf("through n%d a subject that was added gets %s", i+1, got)
		}
	}

	update("three")
	if c.run(15); !strings.Contains(r.read(client), `"subjects":["three"]`) {
		t.Fatal("the update waits for ever for a server that hears nothing of it")
	}
	if got := c.request(behind, "two", ""); !strings.Contains(got, "503") {
		t.Errorf("a subject that was removed gets %s through a server that does not know", got)
	}
}

// TestMessageWaitsForALeaderWhileItsSubjectIsGivenUp removes a subject from a leaderless stream while a message to that subject is waiting.
// The next leader knows the new configuration but has not applied it yet.
func TestMessageWaitsForALeaderWhileItsSubjectIsGivenUp(t *testing.T) {
	c := newCluster(t, 3)
	var created jsapi.StreamCreateResponse
	name, leader := "", -1
	for n := 0; leader < 0 || c.rigs[leader].replica(meta.Group).Serving(); n++ {
		name = fmt.Sprint("S", n)
		c.ask(0, "$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"num_replicas":3,"subjects":["one%d","two%d"]}`, name, n, n), &created)
		leader = slices.IndexFunc(c.rigs, func(r *rig) bool { return r.config.ServerName == created.Cluster.Leader })
	}
	one, two := "one"+name[1:], "two"+name[1:]
	var left []int
	for i := range c.rigs {
		c.request(i, "$JS.API.INFO", "") // its client is there
		if i != leader {
			left = append(left, i)
		}
	}
	for group := range c.members(leader) { // the newest stream has the highest group
		c.mute = max(c.mute, group)
	}
	c.kill(leader)
	client := ident.Conn(900)
	for _, i := range left {
		c.rigs[i].out[client].Reset()
		c.rigs[i].pub(client, two, fmt.Sprint("_INBOX.q.n", i), "")
	}
	c.settle()
	c.rigs[left[0]].open(901, `"headers":true`)
	c.rigs[left[0]].pub(901, "$JS.API.STREAM.UPDATE."+name, "", fmt.Sprintf(`{"name":%q,"num_replicas":3,"subjects":[%q]}`, name, one))
	c.run(2)
	c.mute = 0
	c.run(30)
	for _, i := range left {
		if got := c.rigs[i].read(client); strings.Count(got, fmt.Sprintf("MSG _INBOX.q.n%d ", i)) != 1 {
			t.Errorf("the publisher at n%d was told %q, want one answer", i+1, got)
		}
		if got := c.request(i, two, ""); !strings.Contains(got, "503") {
			t.Errorf("through n%d a subject that was given up gets %s", i+1, got)
		}
	}
}
