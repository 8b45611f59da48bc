package integration

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"weir/node/auth"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/wire"
)

// interrupted is a source that pauses at every opportunity and calls meanwhile with the number of the pause.
type interrupted struct {
	source
	pauses    int
	meanwhile func(pause int)
}

func (s *interrupted) Snapshot(want monitor.Want) monitor.Snapshot {
	want.Pacer = s
	return s.source.Snapshot(want)
}

func (s *interrupted) Yield() bool {
	s.pauses++
	s.meanwhile(s.pauses)
	return true
}

func (s *interrupted) Aside(work func()) {
	s.Yield()
	work()
}

// TestListsOfMonitoringSurviveChangesWhileTheyAreCollected removes half of all clients, streams and consumers during one pause, for each
// pause in turn. The others must be listed exactly once.
func TestListsOfMonitoringSurviveChangesWhileTheyAreCollected(t *testing.T) {
	gate.Only(t, "builds a large state")

	const each, admin = 4, 100
	for request, entry := range map[string]string{ // order-free: each by itself
		"/connz?subs=1&state=any":          `"name": "client%d"`,
		"/connz?acc=$G&filter_subject=a.b": `"name": "client%d"`,
		"/subsz?subs=1":                    `"sid": "sub%d"`,
		"/subsz?subs=1&test=a.b":           `"sid": "sub%d"`,
		"/jsz?streams=1":                   `"name": "S%d"`,
		"/jsz?consumers=1":                 `"name": "C%d"`,
	} {
		u, err := url.Parse(request)
		if err != nil {
			t.Fatal(err)
		}
		for at, reached := 1, true; reached; at++ {
			r := newRig(t, nil)
			r.open(admin, `"name":"admin"`)
			for i := 1; i <= each; i++ {
				r.open(ident.Conn(i), fmt.Sprintf(`"name":"client%d"`, i))
				r.send(ident.Conn(i), fmt.Sprintf("SUB a.* sub%d\r\n", i))
				r.pub(admin, fmt.Sprint("$JS.API.STREAM.CREATE.S", i), "", fmt.Sprintf(`{"name":"S%d","storage":"memory"}`, i))
			}
			for i := 1; i <= each; i++ {
				for _, stream := range []string{"S1", "S2"} {
					body := fmt.Sprintf(`{"stream_name":%q,"config":{"name":"C%d"}}`, stream, i)
					r.pub(admin, fmt.Sprint("$JS.API.CONSUMER.CREATE.", stream, ".C", i), "", body)
				}
			}
			s := &interrupted{source: source{r}, meanwhile: func(pause int) {
				for i := 1; i <= each && pause == at; i += 2 {
					r.node.Step(event.Input{Kind: event.Closed, Conn: ident.Conn(i), Reason: wire.ClientClosed})
					r.pub(admin, fmt.Sprint("$JS.API.STREAM.DELETE.S", i), "", "")
					r.pub(admin, fmt.Sprint("$JS.API.CONSUMER.DELETE.S2.C", i), "", "")
				}
			}}
			a := monitor.Handle(u.Path, u.Query(), s)
			if reached = s.pauses >= at; s.pauses < each/2 || a.Status != 200 {
				t.Fatalf("%s, change in pause %d of %d: status %d %s", request, at, s.pauses, a.Status, a.Fault)
			}
			body := string(a.Body)
			if i := strings.Index(body, `"name": "S2"`); i >= 0 {
				body = body[i:] // S1 has consumers of the same names
			}
			for i := 2; i <= each; i += 2 {
				if n := strings.Count(body, fmt.Sprintf(entry, i)); n != 1 {
					t.Fatalf("%s, change in pause %d: entry %d is listed %d times:\n%s", request, at, i, n, a.Body)
				}
			}
		}
	}
}

// TestListOfAnAccountLeavesOutAClientThatLogsInElsewhere has a CONNECT arrive during each pause in turn. Until then the connection counts as
// the user for clients without credentials, whose account may ask for the list.
func TestListOfAnAccountLeavesOutAClientThatLogsInElsewhere(t *testing.T) {
	for at, reached := 1, true; reached; at++ {
		r := newRig(t, func(c *engine.Config) {
			c.Accounts = []engine.Account{{Name: "A"}, {Name: "B"}}
			var err error
			if c.Auth, err = auth.New(auth.Config{NoAuthUser: "a", Users: []auth.User{{Name: "a", Account: "A"}, {Name: "b", Account: "B"}}}); err != nil {
				t.Fatal(err)
			}
		})
		r.parsers[1], r.out[1] = wire.NewParser(wire.Limits{ControlLineBytes: 4096}), &strings.Builder{}
		r.node.Step(event.Input{Kind: event.Opened, Conn: 1, Text: "127.0.0.1:5000"})
		s := &interrupted{source: source{r}, meanwhile: func(pause int) {
			if pause == at {
				r.send(1, "CONNECT {\"user\":\"b\",\"name\":\"secret\"}\r\nSUB secret 1\r\n")
			}
		}}
		reply, _ := monitor.Ask(monitor.Question{What: "CONNZ", Account: "A", Body: []byte(`{"subscriptions":true,"auth":true}`)}, s)
		if reached = s.pauses >= at; reply.Code != 0 || strings.Contains(string(reply.Data), "secret") {
			t.Fatalf("login in pause %d: %s%s", at, reply.Data, reply.Error)
		}
	}
}

// TestMatchesOfATestSubjectLeaveOutThoseThatHaveEnded has enough subscriptions to be collected in slices. Half of them belong to a client
// that has gone.
func TestMatchesOfATestSubjectLeaveOutThoseThatHaveEnded(t *testing.T) {
	const each = 3000
	r := newRig(t, nil)
	for id := ident.Conn(1); id <= 2; id++ {
		r.open(id, `"name":"n"`)
		for i := range each / 2 {
			r.send(id, fmt.Sprintf("SUB a.* p%d\r\nSUB a.> group q%[1]d\r\n", i))
		}
	}
	r.node.Step(event.Input{Kind: event.Closed, Conn: 1, Reason: wire.ClientClosed})
	page := &monitor.SubscriptionPage{Test: "a.b", Limit: 1}
	s := &interrupted{source: source{r}, meanwhile: func(int) {}}
	if shown := s.Snapshot(monitor.Want{List: page}).Connections; page.Total != each || len(shown) != 1 || shown[0].ID != 2 {
		t.Errorf("%d matches, want %d; the page is %+v", page.Total, each, shown)
	}
}

func TestFilterOfConnectionsIsBounded(t *testing.T) {
	r := newRig(t, nil)
	for length, want := range map[int]int{monitor.FilterBytesMax: 200, monitor.FilterBytesMax + 1: 400} { // order-free: each by itself
		query := url.Values{"acc": {"$G"}, "filter_subject": {strings.Repeat("a", length)}}
		if a := monitor.Handle("/connz", query, source{r}); a.Status != want {
			t.Errorf("%d bytes: status %d, want %d", length, a.Status, want)
		}
	}
}

// TestNewStreamDoesNotFailTheHealthCheck asks after every step of a create.
func TestNewStreamDoesNotFailTheHealthCheck(t *testing.T) {
	r := newRig(t, nil)
	r.now.Wall += 1e9
	r.now.Mono += 1e9
	r.open(1, `"name":"n"`)
	r.roundsMax = 2
	for r.pub(1, "$JS.API.STREAM.CREATE.S", "", `{"name":"S"}`); len(r.ops) > 0; r.settle() {
		if a := monitor.Handle("/healthz", nil, source{r}); a.Status != 200 {
			t.Fatalf("%d %s", a.Status, a.Body)
		}
	}
}
