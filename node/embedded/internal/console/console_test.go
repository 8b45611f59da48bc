package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"weir/model/jsapi"
	"weir/node/monitor"
)

func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s: %s", what, diff)
	}
}

func each[T any](rows []T, describe func(T) string) (lines []string) {
	for _, row := range rows {
		lines = append(lines, describe(row))
	}
	return lines
}

func streamAndLeader(s Stream) string { return s.Name + "@" + s.Leader }

func TestEveryStreamAndProblemIsShownOnce(t *testing.T) {
	c := newCluster("n1", "n2", "down", "silent")
	for _, name := range c.names {
		c.add("ON_"+name, name)
	}
	down := monitor.Problem{Kind: monitor.ProblemServerDown, Urgent: true, Server: "down", About: "down"}
	c.servers["n1"].problems = []monitor.Problem{down}
	c.servers["n2"].problems = []monitor.Problem{down, {Kind: monitor.ProblemCatchingUp, Server: "n2", About: "n2"}}
	c.servers["down"].down = true
	c.servers["silent"].answer = func([]byte) []byte { return nil }

	s := getState(t, c.console("n1"), "")
	expect(t, "problems", each(s.Problems, func(p monitor.Problem) string { return p.About }), []string{"down", "n2", "silent"})
	expect(t, "servers", each(s.Servers, func(s Server) string { return s.Status }), []string{"down", "ok", "trouble", "silent"})
	expect(t, "streams", each(s.Streams, streamAndLeader), []string{"ON_down@", "ON_silent@", "ON_n1@n1", "ON_n2@n2"})
	expect(t, "total", s.StreamsTotal, 4)

	for name, served := range map[string]bool{"ON_down": false, "ON_n2": true} {
		s := getState(t, c.console("n1"), "?view=stream&account=A&stream="+name)
		expect(t, "rows of "+name, len(s.Streams), 1)
		expect(t, "configuration and state of "+name, []bool{s.Detail.Config != nil, s.Detail.State != nil}, []bool{true, served})
	}
}

func TestACauseOfManyStreamsIsShownOnceWithTheirCount(t *testing.T) {
	const streams = 10 * problemsMax
	c := newCluster("n1", "n2")
	for i := range streams {
		name := fmt.Sprintf("S%03d", i)
		leader := c.servers[c.names[i%2]]
		leader.problems = append(leader.problems, monitor.Problem{Kind: monitor.ProblemNoQuorum, Account: "A", Stream: name})
		for _, server := range c.names {
			s := c.servers[server]
			s.problems = append(s.problems, monitor.Problem{Kind: monitor.ProblemReplicasMissing, Account: "A", Stream: name})
		}
	}
	counted := func(p monitor.Problem) string { return fmt.Sprint(p.Kind, " ", p.Streams) }

	s := getState(t, c.console("n1"), "")
	expect(t, "problems", each(s.Problems, counted), []string{"no_quorum 200", "replicas_missing 200"})
	expect(t, "further problems", s.MoreProblems, 0)

	s = getState(t, c.console("n1"), "?view=stream&account=A&stream=S007")
	own := each(s.Concerning, func(i int) string { return counted(s.Problems[i]) + " " + s.Problems[i].Stream })
	expect(t, "problems of a stream", own, []string{"no_quorum 0 S007", "replicas_missing 0 S007"})
}

func TestNamesStayNamesInCommands(t *testing.T) {
	for name, want := range map[string]string{"S": "S", "a'$(b)": `'a'\''$(b)'`, "--force": "-- --force", "@file": "-- '@file'"} {
		expect(t, name, streamCommands(name)[0].Line, "nats stream info "+want)
	}
}

func TestAccountsAreChargedAsTheirLimitsCount(t *testing.T) {
	c := newCluster("n1", "n2")
	c.add("S", "n2", &jsapi.PeerInfo{}, &jsapi.PeerInfo{}).Info.State.Bytes = 100
	for used, limits := range map[uint64]jsapi.AccountLimits{300: {MaxStore: 300}, 100: {Tiers: map[string]jsapi.AccountLimits{"R3": {MaxStore: 300}}}} {
		c.limits = limits
		c.record()
		s := getState(t, c.console("n1"), "?view=account&account=A")
		expect(t, "file storage", s.Detail.Limits[0].Used, used)
		expect(t, "clients of both servers", s.Accounts[0].Clients, 2)
	}
}

func TestTenThousandStreamsCostOneSnapshot(t *testing.T) {
	const streams = 10_000
	c := newCluster("n1")
	n1 := c.servers["n1"]
	for i := range streams {
		s := c.add(fmt.Sprintf("S%05d", i), "n1")
		s.Info.State.Bytes = uint64(i)
		s.Consumers = []jsapi.ConsumerInfo{consumer(func(*jsapi.ConsumerInfo) {})}
		n1.problems = append(n1.problems, monitor.Problem{Kind: monitor.ProblemConsumerUnread, Account: "A", Stream: s.Info.Config.Name, Consumer: "c"})
	}

	n1.problems[0] = monitor.Problem{Kind: monitor.ProblemMQTTAbandoned, Account: "A", Session: "laptop"}

	s := getState(t, n1.console, "")
	expect(t, "streams", []int{s.StreamsTotal, len(s.Streams), int(s.Streams[0].Bytes)}, []int{streams, rowsMax, streams - 1})
	expect(t, "problems", []int{len(s.Problems), s.MoreProblems}, []int{problemsMax, streams - problemsMax})

	s = getState(t, n1.console, "?order=name&filter=s0004")
	expect(t, "filtered", []int{s.StreamsTotal, s.ConsumersTotal, int(s.Streams[0].Bytes)}, []int{10, 10, 40})

	s = getState(t, n1.console, "?view=consumer&account=A&stream=S09999&consumer=c")
	expect(t, "problems of the page", each(s.Concerning, func(i int) string { return s.Problems[i].Stream }), []string{"S09999"})
	expect(t, "snapshots", n1.snapshots, 1)
}

func TestPagesHaveEachRowOnceEvenIfReportsAreCut(t *testing.T) {
	c := newCluster("n1", "n2")
	var want, got []string
	for i := range 2 * rowsMax {
		leader := c.names[min(i%3, 1)]
		s := c.add(fmt.Sprintf("S%03d\xff", i), leader)
		for range listedMax + 1 {
			s.Info.Config.Subjects = append(s.Info.Config.Subjects, strings.Repeat("<", 2*textBytesMax))
		}
		want = append(want, fmt.Sprintf("S%03d\uFFFD@%s", i, leader))
	}
	if n := len(c.console("n2").Answer(nil)); n > reportBytesMax {
		t.Errorf("a report has %d bytes", n)
	}

	for after := []byte{}; string(after) != "null"; {
		s := getState(t, c.console("n1"), "?view=streams&after="+url.QueryEscape(string(after)))
		got = append(got, each(s.Streams, streamAndLeader)...)
		after, _ = json.Marshal(s.Next)
	}
	expect(t, "rows", got, want)
}

func TestTheFlowOfAStreamFollowsItsMessages(t *testing.T) {
	c := newCluster("n1", "n2")
	c.add("A", "n1")
	c.add("ALONE", "n1")
	b := c.add("B", "n2")
	addSource(b, jsapi.StreamSourceInfo{Name: "A"})
	addSource(c.add("C", "n1"), jsapi.StreamSourceInfo{Name: "B"})
	addSource(c.add("SIBLING", "n1"), jsapi.StreamSourceInfo{Name: "A"})
	for i := range originsMax {
		addSource(b, jsapi.StreamSourceInfo{Name: "ALONE", Lag: uint64(i), External: &jsapi.ExternalStream{APIPrefix: fmt.Sprint(i)}})
	}
	b.Info.Config.Description = strings.Repeat("x", configBytesMax)

	s := getState(t, c.console("n1"), "?view=stream&account=A&stream=B")
	expect(t, "streams", each(s.Streams, streamAndLeader), []string{"B@n2", "A@n1", "C@n1"})
	flow := s.Streams[0].Flow
	expect(t, "origins", []int{len(flow.Origins), flow.OriginsTotal, int(flow.Origins[0].Lag)}, []int{originsMax, originsMax + 1, originsMax - 1})
	expect(t, "a note in place of the configuration", strings.Contains(string(s.Detail.Config), "too large"), true)
	expect(t, "connected streams", getState(t, c.console("n1"), "?view=flow").StreamsTotal, 4)
}

func TestThePageLoadsOnlyItsOwnFiles(t *testing.T) {
	c := newCluster("n1").console("n1")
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
	entries, _ := web.ReadDir("web")
	for _, entry := range entries {
		path := strings.Replace("/console/"+entry.Name(), "console/page.html", "", 1)
		w := get(c, "", path, "")
		if w.Code != http.StatusOK || regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write`).Match(w.Body.Bytes()) {
			t.Errorf("%s has status %d, or parses text as markup", path, w.Code)
		}
	}
}
