package api

import (
	"strings"
	"testing"

	"weir/spec/ident"
)

// TestRequestsGoToTheNextLeader changes the responsible group's leader while a request waits for its barrier. Nothing has been applied yet,
// so the client gets the next leader's response instead of an error.
func TestRequestsGoToTheNextLeader(t *testing.T) {
	for _, follows := range []bool{false, true} {
		for _, c := range []struct{ tail, body string }{
			{"CONSUMER.DURABLE.CREATE.S.d", `{"stream_name":"S","config":{"durable_name":"d","ack_policy":"explicit"}}`},
			{"CONSUMER.PAUSE.S.c", `{"pause_until":"2099-01-01T00:00:00Z"}`},
			{"CONSUMER.INFO.S.c", ``},
			{"CONSUMER.LIST.S", ``},
			{"STREAM.MSG.GET.S", `{"seq":1}`},
		} {
			f := newFleet(3)
			f.mustAsk(t, "STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"num_replicas":3}`)
			f.mustAsk(t, "CONSUMER.DURABLE.CREATE.S.c", `{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}`)
			group := f.catalog.Stream("A", "S").Group
			f.follows, f.replies = follows, nil
			f.dispatch(&Request{Account: "A", Subject: "$JS.API." + c.tail, Reply: "_INBOX.1", Body: []byte(c.body)})
			f.leaders[group] = ident.Server(f.leads(group)%3 + 1)
			f.drain()
			answers := 0
			for _, p := range f.replies {
				if strings.HasPrefix(p.subject, "_INBOX.") {
					answers++
					if strings.Contains(string(p.body), `"code":503`) {
						t.Errorf("reads of followers %v: %s is answered with %s", follows, c.tail, p.body)
					}
				}
			}
			if answers != 1 {
				t.Errorf("reads of followers %v: %s has %d answers", follows, c.tail, answers)
			}
		}
	}
}
