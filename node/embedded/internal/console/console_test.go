package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"weir/model/jsapi"
	"weir/node/monitor"
)

const now = jsapi.Time(1e18)

// server is a monitor.Source with a fixed state.
type server struct {
	name      string
	routes    []string
	members   []monitor.ServerVersions
	jetStream monitor.JetStream
	placement *jsapi.PlacementReport
	snapshots int
}

func (s *server) Server() monitor.Server {
	described := monitor.Server{Name: s.name}
	for _, name := range s.routes {
		described.Routes = append(described.Routes, monitor.Route{RemoteID: name})
	}
	return described
}

func (s *server) Snapshot(want monitor.Want) monitor.Snapshot {
	s.snapshots++
	snapshot := monitor.Snapshot{NowNanos: int64(now), JetStream: &s.jetStream}
	if want.Usage {
		snapshot.Versions.Servers = s.members
	}
	if want.Placement {
		snapshot.Cluster = &monitor.Cluster{Placement: s.placement}
	}
	return snapshot
}

func holding(streams ...monitor.Stream) monitor.JetStream {
	return monitor.JetStream{Accounts: []monitor.Account{{Name: "A", Streams: streams}}}
}

// connect returns the console of the first server. All are connected to each other.
func connect(servers ...*server) *Console {
	consoles := map[string]*Console{}
	for _, s := range servers {
		consoles[s.name] = New(Env{
			Source: s, Now: func() time.Time { return time.Unix(1, 0) }, FreeBytes: func(string) (int64, error) { return 1, nil },
			Ask: func(id string, request []byte) []byte {
				if c := consoles[id]; c != nil {
					return c.Answer(request)
				}
				return nil
			},
		})
	}
	return consoles[servers[0].name]
}

func get(c *Console, base, path, query string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	target := base + path
	if base != "" && path == "/" {
		target = base
	}
	c.ServePath(w, httptest.NewRequest(http.MethodGet, target+query, nil), path)
	return w
}

func getState(t *testing.T, c *Console, query string) (s state) {
	t.Helper()
	if err := json.Unmarshal(get(c, "", statePath, query).Body.Bytes(), &s); err != nil {
		t.Fatal(err)
	}
	return s
}

func stream(name, leader string, led bool, followers ...*jsapi.PeerInfo) monitor.Stream {
	return monitor.Stream{Led: led, Info: jsapi.StreamInfo{
		Config: jsapi.StreamConfig{Name: name}, Cluster: &jsapi.ClusterInfo{Leader: leader, Replicas: followers},
	}}
}

func ago(d time.Duration) *jsapi.Time { return new(now - jsapi.Time(d)) }

func consumer(change func(*jsapi.ConsumerInfo)) jsapi.ConsumerInfo {
	c := jsapi.ConsumerInfo{
		Stream: "S", Name: "c", Created: *ago(time.Hour), TimeStamp: now, Config: &jsapi.ConsumerConfig{AckWait: 30 * time.Second, MaxAckPending: 10},
	}
	change(&c)
	return c
}

func TestABadDayIsExplainedFromOneServer(t *testing.T) {
	led := stream("S", "n1", true, &jsapi.PeerInfo{Name: "n2", Lag: 7}, &jsapi.PeerInfo{Name: "n4", Offline: true})
	led.Consumers = []jsapi.ConsumerInfo{consumer(func(c *jsapi.ConsumerInfo) { c.NumAckPending, c.NumPending = 10, 5 })}
	behind := stream("S", "n1", false)
	behind.Behind = "it receives a snapshot"
	n1 := &server{name: "n1", routes: []string{"n2", "n3", "n5"}, jetStream: holding(led)}
	n1.members = []monitor.ServerVersions{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}, {Name: "n4", Offline: true}, {Name: "n5"}}
	n2 := &server{name: "n2", jetStream: holding(behind)}
	n3 := &server{name: "n3", jetStream: monitor.JetStream{Failure: "the disk is full; free some space"}}

	s := getState(t, connect(n1, n2, n3), "")
	var got []string
	for _, p := range s.Problems {
		got = append(got, fmt.Sprintf("%t %s: %s | %.20s", p.Urgent, p.About, p.What, p.Remedy))
	}
	for _, server := range s.Servers {
		got = append(got, server.Name+" "+server.Status)
	}
	want := []string{
		"true n4: it is down or unreachable, so a replica is missing from 1 stream | Start it again with ",
		"true A > S: fewer than a majority of its replicas are current, so writes wait for n2 or n4 | Mend the problems of",
		"true n3: the disk is full | free some space",
		"false n5: it is connected but sent no report, so the streams that it leads are not shown | It runs an earlier r",
		"false A > S > c: the consumer is stuck: nothing was acknowledged for 1h0m0s, and its 10 unacknowledged messages fill max_ack_pending " +
			"while 5 more wait | Check that its worke",
		"false n2: JetStream stream 'A > S' is not current: it receives a snapshot | It catches up by its",
		"n1 ok", "n2 trouble", "n3 trouble", "n4 down", "n5 silent",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if s.StreamsTotal != 1 || len(s.Streams) != 1 || s.Streams[0].Followers[0].Lag != 7 || s.Consumers[0].Status != stuck {
		t.Errorf("rows: %+v", s.Rows)
	}
}

// snapshotOf is a monitor.Source with one fixed snapshot.
type snapshotOf monitor.Snapshot

func (snapshotOf) Server() monitor.Server { return monitor.Server{} }

func (s snapshotOf) Snapshot(monitor.Want) monitor.Snapshot { return monitor.Snapshot(s) }

func TestRemediesAreWholeAndCanBeFollowed(t *testing.T) {
	for _, c := range []struct {
		snapshot     snapshotOf
		what, remedy string
	}{
		{
			snapshotOf{JetStream: &monitor.JetStream{Failure: "the disk is full: new messages are rejected", DiskFull: true}},
			"its disk is full: new messages are rejected", "Writes resume by themselves.",
		},
		{
			snapshotOf{JetStream: &monitor.JetStream{}, Cluster: &monitor.Cluster{Meta: &monitor.MetaGroup{}}},
			"JetStream has not established contact with a meta leader", "rescue the cluster: see weir help clusters.",
		},
	} {
		problems := healthProblems(c.snapshot, "n1")
		if len(problems) != 1 || problems[0].What != c.what || !strings.HasSuffix(problems[0].Remedy, c.remedy) {
			t.Errorf("got %+v, want %q with a remedy that ends in %q", problems, c.what, c.remedy)
		}
	}
}

func TestAStreamWithoutALeaderIsShownOnce(t *testing.T) {
	n1 := &server{name: "n1", routes: []string{"n2"}, jetStream: holding(stream("S", "", false))}
	n2 := &server{name: "n2", jetStream: holding(stream("S", "", false))}
	if s := getState(t, connect(n1, n2), ""); s.StreamsTotal != 1 || len(s.Streams) != 1 || !s.Streams[0].Trouble {
		t.Errorf("rows: %+v", s.Rows)
	}
}

func TestOnlyConsumersThatNeedHelpAreReported(t *testing.T) {
	for _, c := range []struct {
		name, status string
		change       func(*jsapi.ConsumerInfo)
	}{
		{"idle", "", func(*jsapi.ConsumerInfo) {}},
		{"a burst after a quiet hour", "", func(c *jsapi.ConsumerInfo) { c.NumAckPending, c.Delivered.Last = 10, ago(time.Second) }},
		{"busy at its limit", "", func(c *jsapi.ConsumerInfo) {
			c.NumAckPending, c.NumRedelivered, c.AckFloor.Last = 10, 1, ago(time.Second)
		}},
		{"redelivering", stuck, func(c *jsapi.ConsumerInfo) {
			c.NumAckPending, c.NumRedelivered, c.Delivered.Last = 1, 1, ago(time.Second)
		}},
		{"without a client", unread, func(c *jsapi.ConsumerInfo) { c.NumPending = 1 }},
		{"between two pulls", "", func(c *jsapi.ConsumerInfo) { c.NumPending, c.Delivered.Last = 1, ago(time.Second) }},
		{"paused", paused, func(c *jsapi.ConsumerInfo) { c.NumPending, c.Paused = 1, true }},
	} {
		status, problem := diagnose("A", new(consumer(c.change)))
		if status != c.status || (problem != nil) != (status == stuck || status == unread) {
			t.Errorf("%s: status %q, want %q; problem %v", c.name, status, c.status, problem)
		}
	}
}

func TestReportsStaySmallAndCostOneSnapshot(t *testing.T) {
	const streams = 10_000
	var all []monitor.Stream
	for i := range streams {
		s := stream(fmt.Sprintf("%s%05d", strings.Repeat("S", 250), i), "n1", true)
		s.Info.State.Bytes = uint64(i)
		s.Consumers = []jsapi.ConsumerInfo{consumer(func(c *jsapi.ConsumerInfo) { c.Stream, c.NumPending = s.Info.Config.Name, 1 })}
		all = append(all, s)
	}
	n1 := &server{name: "n1", jetStream: holding(all...)}
	c := connect(n1)
	s := getState(t, c, "")
	if s.StreamsTotal != streams || len(s.Streams) != rowsMax || s.Streams[0].Bytes != streams-1 || len(s.Problems) != problemsMax+1 {
		t.Errorf("%d of %d streams, %d problems", len(s.Streams), s.StreamsTotal, len(s.Problems))
	}
	taken := n1.snapshots
	if s := getState(t, c, "?order=name&filter=s0004"); s.StreamsTotal != 10 || s.ConsumersTotal != 10 || s.Streams[0].Bytes != 40 {
		t.Errorf("the filter selects %d streams and %d consumers", s.StreamsTotal, s.ConsumersTotal)
	}
	if n := len(c.Answer(nil)); n > 1<<20 || n1.snapshots != taken {
		t.Errorf("a report has %d bytes, and %d more snapshots were taken", n, n1.snapshots-taken)
	}
}

func TestThePageLoadsOnlyItsOwnFiles(t *testing.T) {
	c := connect(&server{name: "n1"})
	for base, prefix := range map[string]string{"": "./", "/nats": "./nats/"} {
		page := get(c, base, "/", "")
		links := regexp.MustCompile(`(?:href|src)="([^"]*)"`).FindAllStringSubmatch(page.Body.String(), -1)
		if len(links) == 0 || page.Header().Get("Content-Security-Policy") != policy {
			t.Fatalf("the page at %q has no links or no policy", base)
		}
		for _, link := range links {
			path, relative := strings.CutPrefix(link[1], prefix)
			if !relative || strings.HasPrefix(path, "console/") && !Serves("/"+path) {
				t.Errorf("the page at %q links to %s", base, link[1])
			}
		}
	}
	for path := range files {
		w := get(c, "", path, "")
		if w.Code != http.StatusOK || regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write`).Match(w.Body.Bytes()) {
			t.Errorf("%s has status %d, or parses text as markup", path, w.Code)
		}
	}
}
