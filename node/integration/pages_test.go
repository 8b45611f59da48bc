package integration

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"weir/model/subject"
	"weir/node/event"
	"weir/node/monitor"
	"weir/spec/ident"
	"weir/transport/wire"
)

// TestPagesOfMonitoringAreThoseOfTheWholeList pages through the connections and subscriptions of clients with random subscriptions, some
// since removed, and compares the result with the unpaged list.
func TestPagesOfMonitoringAreThoseOfTheWholeList(t *testing.T) {
	r := newRig(t, nil)
	random := rand.New(rand.NewPCG(1, 1))
	const clients = 40
	for id := ident.Conn(1); id <= clients; id++ {
		r.open(id, fmt.Sprintf(`"name":"c%d"`, id))
		for sid := range random.IntN(20) {
			r.send(id, fmt.Sprintf("SUB %s %s %d\r\n", []string{"a.b", "a.*", "*.b", ">", "c"}[random.IntN(5)], []string{"", "q"}[random.IntN(2)], sid))
		}
		r.pub(id, "a.b", "", strings.Repeat("x", random.IntN(9)))
	}
	for id := ident.Conn(1); id <= clients; id += 3 {
		r.node.Step(event.Input{Kind: event.Closed, Conn: id, Reason: wire.ClientClosed})
	}
	whole := r.node.Engine().Snapshot(r.now, monitor.Want{Connections: true, Closed: true, Subscriptions: true})
	ids := func(list []monitor.Connection) (ids []ident.Conn) {
		for _, c := range list {
			ids = append(ids, c.ID)
		}
		return ids
	}
	for state, want := range map[string][]ident.Conn{
		"open": ids(whole.Connections), "closed": ids(whole.Closed), "any": append(ids(whole.Connections), ids(whole.Closed)...),
	} {
		slices.Sort(want)
		for _, sort := range []string{"cid", "subs", "msgs_to", "bytes_from", "idle", "uptime"} {
			query := url.Values{"state": {state}, "sort": {sort}, "subs": {"detail"}}
			got := pages(t, r, "/connz", "connections", query)
			if all := pages(t, r, "/connz", "connections", query, 1000); !slices.Equal(got, all) {
				t.Errorf("%s by %s: pages\n%s\nare not\n%s", state, sort, got, all)
			}
			var found []ident.Conn
			for _, text := range got {
				var c struct {
					ID   ident.Conn `json:"cid"`
					Subs int        `json:"subscriptions"`
					List []any      `json:"subscriptions_list_detail"`
				}
				if err := json.Unmarshal([]byte(text), &c); err != nil || len(c.List) != c.Subs {
					t.Errorf("%s: %v", text, err)
				}
				found = append(found, c.ID)
			}
			if slices.Sort(found); !slices.Equal(found, want) {
				t.Errorf("%s by %s: connections %v, want %v", state, sort, found, want)
			}
		}
	}
	for _, test := range []string{"", "a.b", "c", "x.y"} {
		var want []string
		for _, c := range whole.Connections {
			for _, s := range c.List {
				if test == "" || subject.Matches(test, s.Subject) {
					want = append(want, fmt.Sprint(c.ID, s.SID))
				}
			}
		}
		var got []string
		for _, text := range pages(t, r, "/subsz", "subscriptions_list", url.Values{"subs": {"1"}, "test": {test}}) {
			var s struct {
				CID uint64 `json:"cid"`
				SID string `json:"sid"`
			}
			if err := json.Unmarshal([]byte(text), &s); err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprint(s.CID, s.SID))
		}
		if !slices.Equal(got, want) {
			t.Errorf("subscriptions that match %q: %v, want %v", test, got, want)
		}
	}
}

// pages asks for a list page by page, of 7 entries or as many as are given, and returns the entries of all.
func pages(t *testing.T, r *rig, path, member string, query url.Values, limit ...int) (entries []string) {
	t.Helper()
	length := 7
	if len(limit) > 0 {
		length = limit[0]
	}
	for {
		query.Set("limit", fmt.Sprint(length))
		query.Set("offset", fmt.Sprint(len(entries)))
		a := monitor.Handle(path, query, source{r})
		var doc map[string]json.RawMessage
		var page []json.RawMessage
		if err := json.Unmarshal(a.Body, &doc); err != nil || a.Status != 200 {
			t.Fatalf("%s?%s: %s", path, query.Encode(), a.Body)
		}
		if list := doc[member]; list != nil {
			if err := json.Unmarshal(list, &page); err != nil {
				t.Fatal(err)
			}
		}
		for _, entry := range page {
			entries = append(entries, string(entry))
		}
		total := 0
		if err := json.Unmarshal(doc["total"], &total); err != nil || len(entries) > total || len(page) == 0 && len(entries) < total {
			t.Fatalf("%s?%s: %d entries so far, of %s", path, query.Encode(), len(entries), doc["total"])
		}
		if len(entries) == total {
			return entries
		}
	}
}
