package integration

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"weir/node/event"
	"weir/node/monitor"
	"weir/spec/ident"
	"weir/transport/wire"
)

// costCase is one case of TestCostsGrowNoFasterThanWhatIsAsked. Only ask is measured.
type costCase struct {
	name         string
	size         int // n; large where small sets of sequences are gone through, and large ones are bitmaps
	prepare, ask costStep
}

// costStep does work of size n through connection 1.
type costStep = func(r *rig, n int)

func inOrder(steps ...costStep) costStep {
	return func(r *rig, n int) {
		for _, step := range steps {
			step(r, n)
		}
	}
}

// numbered replaces each # in text with i.
func numbered(text string, i int) string { return strings.ReplaceAll(text, "#", strconv.Itoa(i)) }

// sendEach sends a numbered protocol line for 1 to n, and then a PING.
func sendEach(line string) costStep {
	return func(r *rig, n int) {
		for i := range n {
			r.send(1, numbered(line, i+1)+"\r\n")
		}
		r.send(1, "PING\r\n")
	}
}

// requestOnce sends one request, numbered n.
func requestOnce(to, body string) costStep {
	return func(r *rig, n int) { r.pub(1, numbered(to, n), "in.x", numbered(body, n)) }
}

// requestEach sends a numbered request for 1 to n.
func requestEach(to, body string) costStep {
	return func(r *rig, n int) {
		for i := range n {
			requestOnce(to, body)(r, i+1)
		}
	}
}

// verbCosts covers the verbs of the client protocol.
func verbCosts() []costCase {
	cases := []costCase{{"PING and PONG", 400, nil, sendEach("PING\r\nPONG")}}
	for _, c := range []struct{ name, sub string }{
		{"equal subscriptions", "SUB x.1 s#"}, {"distinct wildcards", "SUB *.# s#"},
		{"queue groups", "SUB x.1 q# s#"}, {"members of a queue group", "SUB x.1 q s#"},
	} {
		subscribe := sendEach(c.sub)
		cases = append(cases,
			costCase{"SUB of " + c.name, 400, nil, subscribe},
			costCase{"PUB and UNSUB with " + c.name, 400, subscribe, inOrder(requestOnce("x.1", ""), sendEach("UNSUB s#"))},
			costCase{"disconnect with " + c.name, 400, subscribe, func(r *rig, _ int) {
				r.send(1, "PING\r\n")
				r.node.Step(event.Input{Kind: event.Closed, Conn: 1, Reason: wire.ClientClosed})
			}})
	}
	return append(cases, costCase{"CONNECT", 40, nil, func(r *rig, n int) {
		for i := range ident.Conn(n) {
			r.open(2+i, `"headers":true`)
		}
		r.send(1, "PING\r\n")
	}})
}

// storedCosts covers n small requests, or one that concerns everything, against n streams, consumers, messages or pending deliveries.
func storedCosts() []costCase {
	const api = "$JS.API."
	stream := requestOnce(api+"STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"allow_direct":true}`)
	streams := requestEach(api+"STREAM.CREATE.S#", `{"name":"S#"}`)
	messages := inOrder(stream, requestEach("s.#", "x"))
	consumers := requestEach(api+"CONSUMER.CREATE.S.c#", `{"stream_name":"S","config":{"durable_name":"c#","ack_policy":"explicit"}}`)
	pinned := requestEach(api+"CONSUMER.DURABLE.CREATE.S.c#",
		`{"stream_name":"S","config":{"durable_name":"c#","ack_policy":"explicit","priority_policy":"pinned_client","priority_groups":["g"]}}`)
	filtered := requestEach(api+"CONSUMER.CREATE.S.c#", `{"stream_name":"S","config":{"durable_name":"c#","filter_subject":"s.#"}}`)
	consumer := inOrder(messages, requestOnce(api+"CONSUMER.CREATE.S.c",
		`{"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","ack_wait":3600000000000}}`))
	pull := requestOnce(api+"CONSUMER.MSG.NEXT.S.c", `{"batch":#}`)
	cases := []costCase{
		{"creates of streams", 100, nil, streams},
		{"list and names of streams", 100, streams, inOrder(requestOnce(api+"STREAM.LIST", ""), requestOnce(api+"STREAM.NAMES", ""), requestOnce(api+"INFO", ""))},
		{"deletes of streams", 100, streams, requestEach(api+"STREAM.DELETE.S#", "")},
		{"gets of messages", 400, messages, requestEach(api+"STREAM.MSG.GET.S", `{"seq":1,"next_by_subj":"s.#"}`)},
		{"deletes of messages", 400, messages, requestEach(api+"STREAM.MSG.DELETE.S", `{"seq":#,"no_erase":true}`)},
		{"creates of consumers", 200, messages, consumers},
		{"publishes that no consumer selects", 200, inOrder(stream, filtered), requestEach("s.other", "x")},
		{"pauses of consumers", 200, inOrder(stream, consumers), requestEach(api+"CONSUMER.PAUSE.S.c#", `{"pause_until":"2100-01-01T00:00:00Z"}`)},
		{"names of consumers", 200, inOrder(stream, consumers), requestOnce(api+"CONSUMER.NAMES.S", "")},
		{"unpins of consumers", 100, inOrder(stream, pinned), requestEach(api+"CONSUMER.UNPIN.S.c#", `{"group":"g"}`)},
		{"deletes of consumers", 200, inOrder(stream, consumers), requestEach(api+"CONSUMER.DELETE.S.c#", "")},
		{"delete of a stream with consumers", 200, inOrder(messages, consumers), requestOnce(api+"STREAM.DELETE.S", "")},
		{"infos of a consumer", 400, inOrder(consumer, pull), requestEach(api+"CONSUMER.INFO.S.c", "")},
		{"pull and reset", 400, consumer, inOrder(pull, requestOnce(api+"CONSUMER.RESET.S.c", ""))},
	}
	cases = append(cases, deadLetterCosts())
	for _, ack := range []string{"+ACK", "-NAK", "+WPI", "+TERM"} {
		var replies []string
		collect := func(r *rig, n int) {
			if replies = regexp.MustCompile(`\$JS\.ACK\.\S+`).FindAllString(r.read(1), -1); len(replies) != n {
				r.t.Fatalf("%d deliveries, want %d", len(replies), n)
			}
		}
		cases = append(cases, costCase{ack + " from last to first", 400, inOrder(consumer, pull, collect), func(r *rig, _ int) {
			for _, reply := range slices.Backward(replies) {
				r.pub(1, reply, "in.x", ack)
			}
		}})
	}
	return cases
}

// deadLetterCosts lists the problems of a stream whose n consumers each have an unread dead letter on a subject of their own.
func deadLetterCosts() costCase {
	const consumer = `{"stream_name":"S","config":{"durable_name":"c#","ack_policy":"explicit","filter_subject":"s.#",` +
		`"metadata":{"weir.dead_letter_subject":"dead.#"}}}`
	prepare := inOrder(
		requestOnce("$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>","dead.>"]}`), requestEach("s.#", "x"),
		requestEach("$JS.API.CONSUMER.CREATE.S.c#", consumer), requestEach("$JS.API.CONSUMER.MSG.NEXT.S.c#", "1"),
		requestEach("$JS.ACK.S.c#.1.#.1.1.0", "+TERM"))
	list := func(r *rig, n int) {
		if problems := monitor.Problems(source{r}); len(problems) != n {
			r.t.Fatalf("%d problems, want %d", len(problems), n)
		}
		r.send(1, "PING\r\n")
	}
	return costCase{"problems of dead letters", 200, prepare, list}
}

// archiveCosts covers backup and restore of a stream with n messages and n consumers.
func archiveCosts() []costCase {
	const config = `{"name":"S","subjects":["s.>"]}`
	fill := inOrder(requestOnce("$JS.API.STREAM.CREATE.S", config), requestEach("s.#", "x"),
		requestEach("$JS.API.CONSUMER.CREATE.S.c#", `{"stream_name":"S","config":{"durable_name":"c#","ack_policy":"explicit"}}`))
	var archive []byte
	backup := func(r *rig, _ int) {
		r.send(1, "SUB answer 2\r\nSUB chunks 3\r\n")
		archive, _ = r.backup("S", nil)
	}
	restore := func(r *rig, _ int) { r.restore(config, archive) }
	last := requestOnce("$JS.API.CONSUMER.INFO.S.c#", "")
	return []costCase{
		{"backup", 100, fill, inOrder(backup, last)},
		{"restore", 100, inOrder(fill, backup, requestOnce("$JS.API.STREAM.DELETE.S", "")), inOrder(restore, last)},
	}
}

// adminCost is a request to a cluster with n replicated streams. If its subject is numbered, it is sent for each of them, and an @ in
// its body stands for the stream's leader.
type adminCost struct{ user, subject, body string }

var adminCosts = []adminCost{
	{"app", "STREAM.LEADER.STEPDOWN.S#", ""},
	{"app", "CONSUMER.LEADER.STEPDOWN.S#.c", ""},
	{"app", "STREAM.PEER.REMOVE.S#", `{"peer":"@"}`},
	{"app", "STREAM.PEER.EVACUATE.S#", `{"peer":"@"}`},
	{"sys", "ACCOUNT.STREAM.MOVE.APP.S#", `{"server":"@"}`},
	{"app", "STREAM.CANCEL_MOVE.S#", ""},
	{"sys", "ACCOUNT.STREAM.CANCEL_MOVE.APP.S#", ""},
	{"sys", "ACCOUNT.PURGE.APP", ""},
	{"sys", "META.LEADER.STEPDOWN", ""},
	{"sys", "META.RESCUE", `{"quorum_needed":1}`},
	{"sys", "SERVER.EVACUATE", `{"peer":"n4"}`},
	{"sys", "SERVER.DRAIN", `{"peer":"n4","max_moves":256}`},
	{"sys", "META.PLACEMENT", ""},
	{"sys", "META.RESCUE.PLAN", ""},
	{"sys", "SERVER.REMOVE", `{"peer":"n4"}`},
}

func (a adminCost) work(t *testing.T, n int, ask bool) {
	c := newClusterOf(t, 4, systemUsers(t))
	request := func(user, subject, body string, i int) string {
		got := c.as(user, 0, numbered("$JS.API."+subject, i), numbered(body, i))
		if got == "" || strings.Contains(got, `"error"`) {
			t.Fatalf("%s: %q", numbered(subject, i), got)
		}
		return got
	}
	leaders := make([]string, n)
	for i := range n {
		_, rest, _ := strings.Cut(request("app", "STREAM.CREATE.S#", `{"name":"S#","num_replicas":3}`, i), `"leader":"`)
		leaders[i], _, _ = strings.Cut(rest, `"`)
		request("app", "CONSUMER.CREATE.S#.c", `{"stream_name":"S#","config":{"durable_name":"c"}}`, i)
	}
	for i := 1; i < len(c.rigs) && a.subject == "META.RESCUE"; i++ {
		c.kill(i)
	}
	c.run(60)
	defer c.run(60) // also without the request, so that the cost of an idle cluster cancels out
	if !ask {
		return
	}
	if !strings.Contains(a.subject, "#") {
		leaders = leaders[:1]
	}
	for i, leader := range leaders {
		if strings.Contains(a.subject, "CANCEL_MOVE") {
			request("sys", "ACCOUNT.STREAM.MOVE.APP.S#", `{"server":"`+leader+`"}`, i)
		}
		request(a.user, a.subject, strings.ReplaceAll(a.body, "@", leader), i)
	}
}
