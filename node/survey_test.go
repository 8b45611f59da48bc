package node_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"weir/node/event"
	"weir/node/monitor"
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
