package integration

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/spec/ident"
)

func TestLeadershipGoesWhereARequestThroughAnyServerSendsIt(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	var done jsapi.SuccessResponse
	for i := range 6 {
		to := fmt.Sprintf("n%d", i%3+1)
		if c.leaderOf("S") == to {
			continue
		}
		c.ask((i+1)%3, "$JS.API.STREAM.LEADER.STEPDOWN.S", fmt.Sprintf(`{"placement":{"preferred":%q}}`, to), &done)
		if got := c.leaderOf("S"); got != to {
			t.Errorf("%s leads, not %s", got, to)
		}
	}
	before := c.leaderOf("S")
	c.ask(0, "$JS.API.STREAM.LEADER.STEPDOWN.S", "", &done)
	if c.leaderOf("S") == before {
		t.Errorf("%s leads after it stepped down", before)
	}
}

// TestRequestsDuringAnElectionAreAnsweredAfterIt: a request that arrives while the stream has no leader waits for the next one.
func TestRequestsDuringAnElectionAreAnsweredAfterIt(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	lead := int(c.leaderOf("S")[1] - '1')
	var info jsapi.StreamInfoResponse
	through := (lead + 1) % 3
	c.ask(through, "$JS.API.STREAM.INFO.S", "", &info) // the client is there
	c.kill(lead)
	c.ask(through, "$JS.API.STREAM.INFO.S", "", &info)
	if info.Cluster.Leader == fmt.Sprintf("n%d", lead+1) || info.Cluster.Leader == "" {
		t.Errorf("%q leads", info.Cluster.Leader)
	}
	offline := 0
	for _, p := range info.Cluster.Replicas {
		if p.Offline {
			offline++
		}
	}
	if offline != 1 || len(info.Cluster.Replicas) != 2 {
		t.Errorf("other members: %+v", info.Cluster.Replicas)
	}
}

// TestRequestsWithoutQuorumAreRefused: a request gets an error if no leader is ever elected.
func TestRequestsWithoutQuorumAreRefused(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	c.leaderOf("S")
	c.kill(1)
	c.kill(2)
	c.run(40)
	got := c.request(0, "$JS.API.STREAM.INFO.S", "")
	if !strings.Contains(got, `"err_code":10008`) || !strings.Contains(got, "stream_info_response") {
		t.Errorf("answered: %s", got)
	}
	if got := c.request(0, "$JS.API.STREAM.NAMES", ""); !strings.Contains(got, `"err_code":10008`) {
		t.Errorf("answered: %s", got)
	}
}

func TestAccountUsageIsTheSameThroughEveryServer(t *testing.T) {
	c := newCluster(t, 3)
	for i, replicas := range []int{1, 3, 2} {
		c.create(fmt.Sprintf("S%d", i), replicas)
		for range 3 {
			c.request(1, fmt.Sprintf("S%d", i), "hello")
		}
	}
	var one jsapi.StreamInfoResponse
	c.ask(0, "$JS.API.STREAM.INFO.S0", "", &one)
	for i := range c.rigs {
		var info jsapi.AccountInfoResponse
		c.ask(i, "$JS.API.INFO", "", &info)
		if info.Streams != 3 || info.Store != 6*one.State.Bytes || one.State.Msgs != 3 {
			t.Errorf("through n%d: %d streams, %d bytes; one has %+v", i+1, info.Streams, info.Store, one.State)
		}
	}
}

func TestListsThroughEveryServerShowEveryStream(t *testing.T) {
	c := newCluster(t, 3)
	for i := range 5 {
		c.create(fmt.Sprintf("S%d", i), 1+i%3)
		c.request(i%3, fmt.Sprintf("S%d", i), "hello")
	}
	for i := range c.rigs {
		var list jsapi.StreamListResponse
		c.ask(i, "$JS.API.STREAM.LIST", "", &list)
		if len(list.Streams) != 5 || len(list.Missing) > 0 {
			t.Fatalf("through n%d: %d streams, missing %v", i+1, len(list.Streams), list.Missing)
		}
		for k, s := range list.Streams {
			if s.Config.Name != fmt.Sprintf("S%d", k) || s.State.Msgs != 1 || s.Cluster.Leader == "" || len(s.Cluster.Replicas) != k%3 {
				t.Errorf("through n%d: %s has %d messages, cluster %+v", i+1, s.Config.Name, s.State.Msgs, s.Cluster)
			}
		}
	}
}

// TestUpdateIsAnsweredWithWhatItChanged: the response waits until the stream has the new configuration, wherever it is led.
func TestUpdateIsAnsweredWithWhatItChanged(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	for i := range 6 {
		var done jsapi.SuccessResponse
		c.ask(0, "$JS.API.STREAM.LEADER.STEPDOWN.S", "", &done)
		var updated jsapi.StreamUpdateResponse
		c.ask(i%3, "$JS.API.STREAM.UPDATE.S", fmt.Sprintf(`{"name":"S","num_replicas":3,"description":"no %d"}`, i), &updated)
		if want := fmt.Sprintf("no %d", i); updated.Config.Description != want {
			t.Errorf("update to %q is answered with %q", want, updated.Config.Description)
		}
	}
}

// systemUsers adds a system account and an account of users to a configuration.
func systemUsers(t *testing.T) func(*engine.Config) {
	return func(config *engine.Config) {
		limits := jsapi.Unlimited()
		config.Accounts = []engine.Account{{Name: "APP", JetStream: &limits}, {Name: "SYS"}}
		config.SystemAccount = "SYS"
		var err error
		config.Auth, err = auth.New(auth.Config{Users: []auth.User{
			{Name: "app", Password: "p", Account: "APP"}, {Name: "sys", Password: "p", Account: "SYS"},
		}})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestEveryServerAnswersForItself(t *testing.T) {
	c := newClusterOf(t, 3, systemUsers(t))
	got := c.as("sys", 1, "$SYS.REQ.SERVER.PING", "")
	for i := range 3 {
		if n := strings.Count(got, fmt.Sprintf(`"server":{"name":"n%d","host":"127.0.0.1","id":"NTEST%d","cluster":"C"`, i+1, i+1)); n != 1 {
			t.Errorf("n%d answers %d times: %s", i+1, n, got)
		}
	}
	if n := strings.Count(got, `"active_servers":3`); n != 3 {
		t.Errorf("%d servers know of three: %s", n, got)
	}
	if got := c.as("sys", 0, "$SYS.REQ.SERVER.NTEST3.IDZ", ""); !strings.Contains(got, `"name":"n3"`) {
		t.Errorf("n3 answers: %s", got)
	}
	if got := c.as("sys", 2, "$SYS.REQ.SERVER.PING.JSZ", `{"leader_only":true}`); strings.Count(got, `"server":`) != 1 ||
		!strings.Contains(got, `"meta_cluster":{"name":"C","leader":"n`) {
		t.Errorf("the leader answers: %s", got)
	}
	if got := c.as("app", 0, "$SYS.REQ.SERVER.PING", ""); !strings.Contains(got, "503") {
		t.Errorf("an account that may not ask is told: %s", got)
	}
}

func TestARemovedServerIsReplacedByAnother(t *testing.T) {
	c := newClusterOf(t, 4, systemUsers(t))
	if got := c.as("app", 0, "$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`); !strings.Contains(got, `"did_create":true`) {
		t.Fatalf("create: %s", got)
	}
	info := c.as("app", 0, "$JS.API.STREAM.INFO.S", "")
	members := regexp.MustCompile(`"(?:leader|name)":"(n\d)"`).FindAllStringSubmatch(info, -1)
	if len(members) != 3 {
		t.Fatalf("members: %s", info)
	}
	gone := int(members[1][1][1] - '1') // one that does not lead
	c.kill(gone)
	c.run(40)
	through := (gone + 1) % 4
	body := fmt.Sprintf(`{"peer":"n%d"}`, gone+1)
	if got := c.as("sys", through, "$JS.API.SERVER.REMOVE", body); !strings.Contains(got, `"success":true`) {
		t.Fatalf("remove: %s", got)
	}
	if got := c.as("sys", through, "$JS.API.SERVER.REMOVE", body); !strings.Contains(got, `"err_code":10044`) {
		t.Errorf("removed again: %s", got)
	}
	c.run(100)
	info = c.as("app", through, "$JS.API.STREAM.INFO.S", "")
	if strings.Contains(info, fmt.Sprintf(`"name":"n%d"`, gone+1)) || strings.Count(info, `"current":true`) != 2 || strings.Contains(info, "pending\"") {
		t.Errorf("members afterwards: %s", info)
	}
}

func TestAReplicaThatIsTakenOffItsServerMovesWithItsMessages(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 1)
	for range 10 {
		c.request(0, "S", "hello")
	}
	from := c.leaderOf("S")
	var done jsapi.SuccessResponse
	c.ask(0, "$JS.API.STREAM.PEER.REMOVE.S", fmt.Sprintf(`{"peer":%q}`, from), &done)
	c.run(100)
	if to := c.leaderOf("S"); to == from {
		t.Errorf("%s still leads", from)
	}
	var info jsapi.StreamInfoResponse
	c.ask(1, "$JS.API.STREAM.INFO.S", "", &info)
	if info.State.Msgs != 10 || len(info.Cluster.Replicas) != 0 {
		t.Errorf("state %+v, cluster %+v", info.State, info.Cluster)
	}
}

func TestHealthSaysWhatIsMissing(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	c.run(10)
	health := func(i int) string { return string(monitor.Handle("/healthz", nil, source{c.rigs[i]}).Body) }
	for i := range c.rigs {
		if got := health(i); got != `{"status":"ok"}` {
			t.Errorf("n%d: %s", i+1, got)
		}
	}
	c.kill(1)
	c.kill(2)
	c.run(40)
	if got := health(0); !strings.Contains(got, "has not established contact with a meta leader") {
		t.Errorf("alone: %s", got)
	}
	c.restart(1)
	c.run(120) // a few elections
	if got := health(0); got != `{"status":"ok"}` {
		t.Errorf("with a majority: %s", got)
	}
}

// source adapts a rig to the monitoring endpoints.
type source struct{ *rig }

func (s source) Server() monitor.Server { return monitor.Server{ID: "NTEST"} }

func (s source) Snapshot(want monitor.Want) monitor.Snapshot {
	return s.node.Engine().Snapshot(s.now, want)
}

func TestAStreamWhoseServersAreGoneIsOffline(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 1)
	on := int(c.leaderOf("S")[1] - '1')
	c.kill(on)
	c.run(40)
	if got := c.request((on+1)%3, "$JS.API.STREAM.INFO.S", ""); !strings.Contains(got, `"err_code":10118`) {
		t.Errorf("answered: %s", got)
	}
	if got := c.request((on+1)%3, "$JS.API.STREAM.NAMES", ""); !strings.Contains(got, `"streams":["S"]`) {
		t.Errorf("names: %s", got)
	}
}

func TestALeaderThatIsTakenOffItsServerHandsOver(t *testing.T) {
	c := newCluster(t, 5)
	c.create("S", 3)
	for range 10 {
		c.request(0, "S", "hello")
	}
	for range 4 {
		from := c.leaderOf("S")
		var done jsapi.SuccessResponse
		c.ask(0, "$JS.API.STREAM.PEER.REMOVE.S", fmt.Sprintf(`{"peer":%q}`, from), &done)
		c.run(100)
		var info jsapi.StreamInfoResponse
		c.ask(1, "$JS.API.STREAM.INFO.S", "", &info)
		if info.Cluster.Leader == from || len(info.Cluster.Replicas) != 2 || info.State.Msgs != 10 {
			t.Fatalf("without %s: state %+v, cluster %+v", from, info.State, info.Cluster)
		}
		for _, p := range info.Cluster.Replicas {
			if p.Name == from || !p.Current || p.Pending {
				t.Errorf("without %s: %+v", from, p)
			}
		}
	}
}

// TestAnIsolatedLeaderSaysThatItLostItsQuorum expects a QUORUM_LOST advisory from it, and LEADER_ELECTED from the others.
func TestAnIsolatedLeaderSaysThatItLostItsQuorum(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	lead := int(c.leaderOf("S")[1] - '1')
	other := (lead + 1) % 3
	for _, i := range []int{lead, other} {
		c.rigs[i].open(7, `"headers":true`)
		c.rigs[i].send(7, "SUB $JS.EVENT.ADVISORY.STREAM.*.S 1\r\n")
	}
	c.settle()
	for i := range c.rigs {
		if i != lead {
			c.rigs[i].node.Step(event.Input{Kind: event.PeerDown, Peer: ident.Server(101 + lead)})
			c.rigs[lead].node.Step(event.Input{Kind: event.PeerDown, Peer: ident.Server(101 + i)})
		}
	}
	c.run(60)
	if got := c.rigs[lead].read(7); !strings.Contains(got, "STREAM.QUORUM_LOST.S") || !strings.Contains(got, `"stream":"S"`) {
		t.Errorf("the leader said %q", got)
	}
	if got := c.rigs[other].read(7); !strings.Contains(got, "STREAM.LEADER_ELECTED.S") || strings.Contains(got, "QUORUM_LOST") {
		t.Errorf("the others said %q", got)
	}
}

// TestListDoesNotWaitForAStreamThatIsDeleted: a deleted stream has no leader, and is not reported as missing.
func TestListDoesNotWaitForAStreamThatIsDeleted(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 1)
	c.create("T", 1)
	var done jsapi.SuccessResponse
	c.ask(0, "$JS.API.STREAM.DELETE.S", "", &done)
	var list jsapi.StreamListResponse
	c.ask(1, "$JS.API.STREAM.LIST", "", &list)
	if len(list.Streams) != 1 || len(list.Missing) > 0 {
		t.Errorf("%d streams, missing %v", len(list.Streams), list.Missing)
	}
}

func TestAccountInfoCountsTheRequestsOfAllServers(t *testing.T) {
	c := newCluster(t, 3)
	for i := range 3 { // each has another leader, which answers for it
		name := fmt.Sprintf("S%d", i)
		c.create(name, 1)
		c.expect(0, "$JS.API.CONSUMER.INFO."+name+".none", "", "consumer not found")
	}

	for i := range c.rigs {
		var info jsapi.AccountInfoResponse
		c.ask(i, "$JS.API.INFO", "", &info)
		if want := (jsapi.APIStats{Level: jsapi.APILevel, Total: uint64(6 + i), Errors: 3}); info.API != want {
			t.Errorf("through n%d: %+v, want %+v", i+1, info.API, want)
		}
	}
}

// catalogLeader returns the index of the server that leads the catalog.
func (c *cluster) catalogLeader() int {
	return int(source{c.rigs[0]}.Snapshot(monitor.Want{}).Cluster.Meta.Leader[1] - '1')
}

func TestEveryServerListsTheOtherMembersOfTheCatalog(t *testing.T) {
	c := newCluster(t, 3)
	leader := c.catalogLeader()
	for i, r := range c.rigs {
		var got, want []string
		for j := range c.rigs {
			if j != i {
				want = append(want, fmt.Sprintf("n%d %t", j+1, i == leader || j == leader))
			}
		}

		var jsz struct {
			Meta struct{ Replicas []jsapi.PeerInfo } `json:"meta_cluster"`
		}
		if err := json.Unmarshal(monitor.Handle("/jsz", nil, source{r}).Body, &jsz); err != nil {
			t.Fatal(err)
		}
		for _, p := range jsz.Meta.Replicas {
			got = append(got, fmt.Sprintf("%s %t", p.Name, p.Current))
		}
		if !slices.Equal(got, want) {
			t.Errorf("n%d lists %q, want %q", i+1, got, want)
		}
	}
}

func TestTheLastServerSaysWhyItCannotPlaceAStream(t *testing.T) {
	c := newCluster(t, 3)
	last := c.catalogLeader()
	c.kill((last + 1) % 3)
	c.expect(last, "$JS.API.STREAM.CREATE.T", `{"name":"T","num_replicas":3}`, `"created"`)

	c.kill((last + 2) % 3)
	const config = `{"name":"S","num_replicas":3}`
	c.expect(last, "$JS.API.STREAM.CREATE.S", config, "no suitable peers for placement, peer offline")
	c.expect(last, "$JS.API.STREAM.RESTORE.S", `{"config":`+config+`}`, "no suitable peers for placement, peer offline")
}

func TestARestoredStreamHasALeaderOnlyOnceItExists(t *testing.T) {
	c := newCluster(t, 3)
	watcher := c.rigs[0]
	watcher.open(7, `"headers":true`)
	watcher.send(7, "SUB $JS.EVENT.ADVISORY.STREAM.*.S 1\r\n")
	c.settle()
	advisories := func() (kinds []string) {
		c.run(10)
		for _, m := range watcher.messages(7) {
			kinds = append(kinds, strings.Split(m.subject, ".")[4])
		}
		slices.Sort(kinds)
		return kinds
	}

	var begun jsapi.RestoreResponse
	c.ask(0, "$JS.API.STREAM.RESTORE.S", `{"config":{"name":"S","num_replicas":3}}`, &begun)
	if got := advisories(); !slices.Equal(got, []string{"RESTORE_CREATE"}) {
		t.Errorf("before the upload: %q", got)
	}

	c.request(0, begun.DeliverSubject, string(oneMessageArchive(watcher.now.Wall)))
	c.expect(0, begun.DeliverSubject, "", `"messages":1`)
	if got := advisories(); !slices.Equal(got, []string{"CREATED", "LEADER_ELECTED", "RESTORE_COMPLETE"}) {
		t.Errorf("after the upload: %q", got)
	}
}

func TestRepeatedStepDownsReachEveryReplica(t *testing.T) {
	for _, replicas := range []int{3, 5} {
		c := newCluster(t, replicas)
		c.create("S", replicas)

		led := map[string]bool{}
		for range replicas {
			var done jsapi.SuccessResponse
			c.ask(0, "$JS.API.STREAM.LEADER.STEPDOWN.S", "", &done)
			led[c.leaderOf("S")] = true
		}
		if len(led) != replicas {
			t.Errorf("after %d step-downs only %v have led", replicas, led)
		}
	}
}
