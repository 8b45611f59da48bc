package api

import (
	"slices"
	"strings"
	"testing"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/readrules"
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
			f.dispatch(&Request{Account: "A", Subject: []byte("$JS.API." + c.tail), Reply: []byte("_INBOX.1"), Body: []byte(c.body)})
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

// getDuringMove sends a get to a stream of 100 messages, the first on s.a and the others on s.b. Once the get waits for the disk and has
// sent the given number of messages, it calls change with the stream's group. It returns the answers.
func getDuringMove(t *testing.T, r Request, sent int, change func(*fleet, ident.Group)) (answers []string) {
	t.Helper()
	f := newFleet(3)
	f.mustAsk(t, "STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"allow_direct":true}`)
	f.publish("s.a", nil, []byte("first"))
	for range 99 {
		f.publish("s.b", nil, []byte("other"))
	}
	f.drain()

	f.replies, f.deferring = nil, true
	r.Account, r.Subject, r.Reply = "A", append([]byte("$JS.API."), r.Subject...), []byte("_INBOX.1")
	f.dispatch(&r)
	for passedBarrier := false; !passedBarrier || len(f.replies) < sent; passedBarrier = true {
		next := f.deferred[0]
		f.deferred = f.deferred[1:]
		next()
	}
	change(f, f.catalog.Stream("A", "S").Group)
	f.drain()

	for _, p := range f.replies {
		answers = append(answers, string(p.header)+string(p.body))
	}
	return answers
}

// moveStream gives a stream to another server. A read of its first message that is waiting fails, as on a replica that was removed.
func moveStream(f *fleet, group ident.Group) {
	f.leaders[group] = ident.Server(f.leads(group)%3 + 1)
	f.unreadable = map[uint64]bool{1: true}
	f.later(func() { f.unreadable = nil })
}

func TestGetsFollowAMovedStream(t *testing.T) {
	for _, c := range []struct{ tail, body string }{
		{"STREAM.MSG.GET.S", `{"seq":1}`},
		{"DIRECT.GET.S", `{"seq":1}`},
		{"DIRECT.GET.S", `{"start_time":"2000-01-01T00:00:00Z"}`},
		{"DIRECT.GET.S.s.a", ``},
		{"DIRECT.GET.S.s.a", `{"no_hdr":true}`},
		{"DIRECT.GET.S", `{"seq":1,"batch":3}`},
		{"DIRECT.GET.S", `{"multi_last":["s.>"],"up_to_seq":5}`},
	} {
		r := Request{Subject: []byte(c.tail), Body: []byte(c.body)}
		want := getDuringMove(t, r, 0, func(*fleet, ident.Group) {})
		got := getDuringMove(t, r, 0, moveStream)
		if len(got) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s %s: got %q, want %q", c.tail, c.body, got, want)
		}
	}
}

func TestGetsThatCannotFollowAMovedStream(t *testing.T) {
	batch := Request{Subject: []byte("DIRECT.GET.S"), Body: []byte(`{"seq":1,"batch":100}`)}
	got := getDuringMove(t, batch, 1, moveStream)
	if len(got) > 100 || !strings.Contains(got[len(got)-1], "500 stream is offline") {
		t.Errorf("a batch that has begun must not start over, but it has %d answers, the last being %q", len(got), got[len(got)-1])
	}

	got = getDuringMove(t, batch, 0, func(f *fleet, group ident.Group) { f.down[f.leaders[group]] = true })
	if len(got) != 1 || !strings.Contains(got[0], "500 stream is offline") {
		t.Errorf("without a leader: got %q", got)
	}
}

// The message that the user may read is deleted during the move, so the same request selects a forbidden message on the next server.
func TestGetStaysCheckedOnAMovedStream(t *testing.T) {
	r := Request{
		Subject: []byte("DIRECT.GET.S"), Header: header.Append(nil, readrules.Field, "+s.a"), Body: []byte(`{"start_time":"2000-01-01T00:00:00Z"}`),
	}
	got := getDuringMove(t, r, 0, func(f *fleet, group ident.Group) {
		moveStream(f, group)
		f.world.Propose(group, new(command.DeleteMsgArgs{Seq: 1, NoErase: true}.Command()), func(*effect.Effect) {})
	})
	if len(got) != 1 || !strings.Contains(got[0], readrules.NotCovered) {
		t.Errorf("got %q", got)
	}
}
