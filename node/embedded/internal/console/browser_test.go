package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// probe is added to the page. It records what goes wrong there, and types the page's query into the filter.
const probe = `
const complain = text => document.body.append('COMPLAINT ' + text);
addEventListener('error', e => complain(e.message));
addEventListener('unhandledrejection', e => complain(e.reason));
addEventListener('securitypolicyviolation', e => complain(e.blockedURI));
addEventListener('load', () => setTimeout(() => {
  const filter = document.getElementById('filter');
  filter.value = location.search.slice(1);
  filter.dispatchEvent(new Event('input'));
}, 1000));
`

// render returns the document that Chromium makes of a console after some refreshes, in virtual time.
func render(t *testing.T, c *Console, filter string) string {
	t.Helper()
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("needs chromium on the PATH")
	}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case path == "/probe.js":
			w.Header().Set("Content-Type", "text/javascript")
			fmt.Fprint(w, probe)
		case path == "/":
			page := get(c, "", "/", "")
			w.Header().Set("Content-Security-Policy", page.Header().Get("Content-Security-Policy"))
			fmt.Fprint(w, strings.Replace(page.Body.String(), "</head>", `<script src="./probe.js"></script></head>`, 1))
		case Serves(path):
			c.ServePath(w, r, path)
		case path != "/favicon.ico":
			t.Errorf("the page asks for %s", path)
		}
	}))
	defer web.Close()
	args := []string{
		"--headless", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--user-data-dir=" + t.TempDir(),
		"--disable-background-networking", "--disable-component-update", "--no-proxy-server",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--virtual-time-budget=6000", "--dump-dom",
	}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // it does not start as root otherwise
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var log strings.Builder
	browser := exec.CommandContext(ctx, chromium, append(args, web.URL+"/?"+filter)...)
	browser.Stderr = &log
	document, err := browser.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, &log)
	}
	return string(document)
}

func TestChromiumShowsABadDayWithNamesAsText(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a process")
	}

	hostile := stream(`<img src=x onerror="alert(1)">keep`, "n1", true, &jsapi.PeerInfo{Name: "n2", Lag: 7}, &jsapi.PeerInfo{Name: "n3", Offline: true})
	hostile.Consumers = []jsapi.ConsumerInfo{consumer(func(c *jsapi.ConsumerInfo) {
		c.Name = "<b>keep</b>"
		c.NumAckPending = 10
	})}
	streams := []monitor.Stream{hostile}
	for i := range 10_000 {
		streams = append(streams, stream(fmt.Sprint("OTHER", i), "n1", true))
	}
	n1 := &server{name: "n1", routes: []string{"n2"}, jetStream: holding(streams...)}
	n1.members = []monitor.ServerVersions{{Name: "n1"}, {Name: "n2"}, {Name: "n3", Offline: true}}
	n1.placement = &jsapi.PlacementReport{
		Servers:   []jsapi.ServerPlacement{{Name: "n2", Drain: "draining", Replicas: 2}},
		Rebalance: &jsapi.RebalanceInfo{State: jsapi.RebalanceRunning, Moved: 3, Remaining: 5},
		Stuck:     []jsapi.StuckReplica{{Account: "A", Stream: "S", Server: "n2", Reason: "no peers"}},
	}
	n2 := &server{name: "n2", jetStream: monitor.JetStream{Failure: "log: ENOSPC; free some space", DiskFull: true}}
	for filter, count := range map[string]string{"": "100 of 10,001; filter to see others", "keep": "1"} {
		document := render(t, connect(n1, n2), filter)
		for _, want := range []string{
			`>n3</strong>: it is down or unreachable`, `>n2</strong>: its disk is full`, "the consumer is stuck", "n2 7 behind",
			"n2 is draining, with 2 replicas left", "A rebalance has moved 3 replicas, with about 5 to go", "it cannot be emptied",
			`>&lt;img src=x onerror="alert(1)"&gt;keep<`, ">&lt;b&gt;keep&lt;/b&gt;<", `<line `, `id="streams-count">` + count + "<",
		} {
			if !strings.Contains(document, want) {
				t.Errorf("with the filter %q the page lacks %s", filter, want)
			}
		}
		if _, complaint, found := strings.Cut(document, "COMPLAINT"); found {
			t.Errorf("the page has an error: %.200s", complaint)
		}
		if t.Failed() {
			t.Fatalf("the page is %.6000s", cmp.Or(document, "empty"))
		}
	}
}
