package monitor

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"net/url"
	"strconv"
	"testing"

	"weir/spec/gate"
)

// options are the names that any path, or any question on $SYS, understands; the values stand for the edges of what each can
// be given.
var (
	options = []string{
		"offset", "limit", "cid", "sort", "auth", "subs", "state", "user", "acc", "mqtt_client", "test", "accounts", "streams", "consumers",
		"config", "raft", "leader-only", "stream-leader-only", "direct-consumers", "unused", "js-enabled", "js-enabled-only", "js-server-only",
		"js-meta-only", "account", "stream", "consumer", "details", "subscriptions", "subscriptions_detail", "include_unused", "server_name",
		"cluster", "host", "exact_match", "tags", "domain", "filter_subject",
	}
	values = []string{
		"", "0", "1", "2", "-1", strconv.Itoa(math.MaxInt), strconv.Itoa(math.MinInt), strconv.Itoa(math.MaxInt - 1), "18446744073709551615",
		"18446744073709551616", "1e3", "true", "false", "detail", "any", "closed", "open", "stop", "reason", "rtt", "uptime", "idle",
		"$G", "A", "ORDERS", "c1", "n1", ">", "*", "foo.*", "foo.1", "a..b", ".", " ", "\x00", "\xff", "null",
	}
	pageValues = 11 // the first of values, which are numbers
	sources    = []Source{fixed{}, fixed{jetStream: true}, fixed{jetStream: true, broken: true},
		fixed{jetStream: true, clustered: true, leads: true}, fixed{jetStream: true, clustered: true, leaderless: true}}
)

// checkOptions asks every path and every question with the same options, and requires an answer from each.
func checkOptions(t *testing.T, options map[string]string, source Source) {
	t.Helper()
	query, body := url.Values{}, map[string]any{}
	for name, value := range options {
		query.Set(name, value)
		body[name] = value
		if _, err := strconv.ParseInt(value, 10, 64); err == nil {
			body[name] = json.Number(value)
		}
	}
	for _, path := range append(Paths(), "/unknown") {
		if a := Handle(path, query, source); a.Fault != "" || len(a.Body) == 0 {
			t.Fatalf("%s?%s: %d %q %s", path, query.Encode(), a.Status, a.Body, a.Fault)
		}
	}
	encoded, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	checkQuestions(t, encoded, source)
}

func checkQuestions(t *testing.T, body []byte, source Source) {
	t.Helper()
	for _, what := range Questions() {
		for _, account := range []string{"", "A"} {
			r, meant := Ask(Question{What: what, Body: body, Account: account}, source)
			if r.Fault != "" || meant && r.Code == 0 && !json.Valid(r.Data) {
				t.Fatalf("%s of %q %s: %+v", what, account, body, r)
			}
		}
	}
}

// TestEveryOptionTakesEveryValue tries each value for each option, alone and beside each edge of the page, then mixtures.
func TestEveryOptionTakesEveryValue(t *testing.T) {
	gate.Only(t, "tries many requests")

	source := sources[3]
	for _, value := range values {
		for _, name := range options {
			checkOptions(t, map[string]string{name: value}, source)
		}
	}
	for _, offset := range values[:pageValues] {
		for _, limit := range values[:pageValues] {
			checkOptions(t, map[string]string{"offset": offset, "limit": limit, "subs": "1", "accounts": "1"}, source)
		}
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range 300 {
		mix := map[string]string{}
		for range 1 + random.IntN(6) {
			mix[options[random.IntN(len(options))]] = values[random.IntN(len(values))]
		}
		checkOptions(t, mix, sources[random.IntN(len(sources))])
	}
}

// FuzzOptions asks with arbitrary queries and bodies.
func FuzzOptions(f *testing.F) {
	f.Add("offset=1&limit=9223372036854775807", []byte(`{"offset":1,"limit":9223372036854775807}`), uint8(0))
	f.Add("subs=detail&state=any&sort=stop", []byte(`{"state":"any","accounts":["A",{}],"subscriptions_detail":true}`), uint8(3))
	f.Fuzz(func(t *testing.T, query string, body []byte, source uint8) {
		s := sources[int(source)%len(sources)]
		q, _ := url.ParseQuery(query) // what it understood is still a query
		for _, path := range Paths() {
			if a := Handle(path, q, s); a.Fault != "" {
				t.Fatal(a.Fault)
			}
		}
		checkQuestions(t, body, s)
	})
}

// broken is a source that fails.
type broken struct{ Source }

func (broken) Snapshot(Want) Snapshot { panic("the snapshot is broken") }

func TestAPanicCostsOneAnswer(t *testing.T) {
	if a := Handle("/connz", nil, broken{fixed{}}); a.Status != statusFault || a.Fault == "" {
		t.Errorf("over HTTP: %+v", a)
	}
	if r, meant := Ask(Question{What: "CONNZ"}, broken{fixed{}}); !meant || r.Code != codeFailed || r.Fault == "" {
		t.Errorf("on $SYS: %+v", r)
	}
}
