package forward

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/readrules"
	"weir/node/broker/bridge"
	"weir/node/internal/backpressure"
	"weir/node/multiraft"
	"weir/node/multiraft/multirafttest"
	"weir/spec/ident"
)

// openConns is a broker whose connections are open until closed is set.
type openConns struct {
	bridge.Broker
	closed bool
}

func (b *openConns) Sender(ident.Conn) backpressure.Sender {
	if b.closed {
		return nil
	}
	return struct{ backpressure.Sender }{}
}

func TestReadersAroundTheirBound(t *testing.T) {
	x := start()
	conns := &openConns{Broker: x.fw.Broker}
	x.fw.Broker = conns

	const cost = 1 << 20
	add := func(i int) bool {
		r := &reader{account: "A", group: x.Stream.ID, name: fmt.Sprintf("%03d", i), cost: cost - readerBytes - len("000")}
		return x.fw.Readers.add(r) != nil
	}
	for i := range ReadersBytesMax/cost + 1 {
		if fits := i < ReadersBytesMax/cost; add(i) != fits {
			t.Fatalf("reader %d is added: %t", i, !fits)
		}
	}

	conns.closed = true
	x.Step.Mono += sweepAllNanos
	if !add(999) || x.fw.Readers.bytes != cost {
		t.Errorf("the readers take %d bytes after their clients have gone, want %d", x.fw.Readers.bytes, cost)
	}
}

func TestStoredMessageDoesNotPassForAConsumerBeyondThePermissions(t *testing.T) {
	const config = `"config":{"ack_policy":"none","idle_heartbeat":5000000000,"num_replicas":1,"mem_storage":true,` +
		`"deliver_subject":"inbox","filter_subject":"a.>"%s}`

	// tail ends the subject of the request. asked and answered are further members of the configuration, which override those above.
	for name, c := range map[string]struct {
		tail, rules, asked, answered string
		followed                     bool
	}{
		"as asked":                  {tail: ".C.a.>", followed: true},
		"named by the leader":       {followed: true},
		"a pull consumer":           {asked: `,"deliver_subject":""`, answered: `,"deliver_subject":""`, followed: true},
		"narrowed":                  {tail: ".C.a.>", rules: "+a.own", answered: `,"filter_subject":"a.own"`, followed: true},
		"beyond the rules":          {rules: "+a.own"},
		"another name":              {tail: ".D"},
		"another filter":            {tail: ".C.a.>", answered: `,"filter_subject":"b"`},
		"no filter":                 {tail: ".C.a.>", answered: `,"filter_subject":""`},
		"another deliver subject":   {answered: `,"deliver_subject":"denied"`},
		"hidden from the summary":   {answered: `,"Deliver_Subject":"denied"`},
		"shown only to the summary": {answered: `,"deliver_subject":"denied","Deliver_Subject":"inbox"`},
		"without its queue group":   {asked: `,"deliver_group":"q"`},
		"an invalid request":        {asked: `,`},
	} {
		request := bridge.Message{Subject: []byte("$JS.API.CONSUMER.CREATE.S" + c.tail), Payload: fmt.Appendf(nil, "{"+config+"}", c.asked)}
		if c.rules != "" {
			request.Header = header.Append(nil, readrules.Field, c.rules)
		}

		x := start()
		to := origin{"A", "reply"}
		permit := permitOf(&request, nil, readrules.Cluster{}, true, &x.fw.Readers.subscribers)
		x.fw.Readers.creations[to] = creation{group: x.Stream.ID, permit: permit}
		x.fw.Readers.noteResponse(to.account, []byte(to.reply), nil, fmt.Appendf(nil, `{"name":"C",`+config+`,"delivered":{"consumer_seq":0},"num_pending":0}`, c.answered))
		if followed := x.fw.Readers.byName[x.Stream.ID]["C"] != nil; followed != c.followed {
			t.Errorf("%s: the consumer is followed: %t", name, followed)
		}
	}
}

func TestStoredMessageDoesNotPassForAConsumerBeyondTheSubscribeRules(t *testing.T) {
	const config = `"config":{"ack_policy":"none","num_replicas":1,"mem_storage":true,"filter_subject":%q}`
	throughDomain := &jsapi.StreamSource{Name: "S", External: &jsapi.ExternalStream{APIPrefix: "$JS.hub.API"}}
	ofUsers := func(n int) string { return "+a.own" + strings.Repeat("\r\n"+readrules.SubscriberField+": +a.own", n-1) }

	// The stream captures "a.>", and may copy the subject "s". The request asks for "a.own", and the response has the filter answered.
	for _, c := range []struct {
		name, rules, answered string
		sources               []*jsapi.StreamSource
		followed              bool
	}{
		{name: "allowed", rules: "+a.own", answered: "a.own", followed: true},
		{name: "not allowed", rules: "+a.own", answered: "a.other"},
		{name: "rules that do not mention the stream", rules: "+inbox", answered: "a.other", followed: true},
		{name: "not allowed to a link", rules: "+a.>\r\n" + readrules.SubscriberField + ": +a.own", answered: "a.other"},
		{name: "the most users", rules: ofUsers(readrules.UsersMax), answered: "a.own", followed: true},
		{name: "too many users", rules: ofUsers(readrules.UsersMax + 1), answered: "a.own"},
		{name: "invalid rules", rules: "a.own", answered: "a.own"},
		{name: "denied in a source", rules: "+> -s", answered: "s", sources: []*jsapi.StreamSource{{Name: "S"}}},
		{name: "denied in a source that names this domain", rules: "+> -s", answered: "s", sources: []*jsapi.StreamSource{throughDomain}},
	} {
		x := start()
		x.fw.Readers.Domain = "hub"
		stream := &jsapi.StreamConfig{Name: "T", Subjects: []string{"a.>"}, Sources: c.sources}
		g := &multiraft.Group{ID: x.Stream.ID + 1, Entry: &meta.Stream{Config: stream}}
		request := multirafttest.Message("$JS.API.CONSUMER.CREATE.T.C", "reply", fmt.Sprintf("{"+config+"}", "a.own"))
		request.Header = header.Append(nil, readrules.SubscriberField, c.rules)

		x.fw.Readers.noteRequest(g, x.Stream.Account, request, Path{}, false)
		response := fmt.Appendf(nil, `{"name":"C",`+config+`,"delivered":{"consumer_seq":0},"num_pending":0}`, c.answered)
		x.fw.Readers.noteResponse("A", []byte("reply"), nil, response)
		if followed := x.fw.Readers.byName[g.ID]["C"] != nil; followed != c.followed {
			t.Errorf("%s: the consumer is followed: %t", c.name, followed)
		}
	}
}

// orderedKeeper is a keeper whose pull requests are for one ordered consumer. Its barriers get no answer.
type orderedKeeper struct {
	keeper
	reader reader
}

func (*orderedKeeper) SendBarrier(ident.Server, ident.Group) {}

func (k *orderedKeeper) ResumePuller(ident.Server, ident.Group, []byte, ident.Conn) *reader {
	return &k.reader
}

// The client has got two messages when the route to the leader breaks. The leader goes on answering over the next route.
func TestBrokenRouteHidesOnlyTheResponsesThatShowAGap(t *testing.T) {
	delivery := func(consumer string, seq int) *bridge.Message {
		return &bridge.Message{Reply: fmt.Appendf(nil, "$JS.ACK.S.%s.1.%d.%[2]d.1700000000000000000.0", consumer, seq)}
	}
	heartbeat := func(sent uint64) *bridge.Message {
		return &bridge.Message{Header: header.AppendEnd(header.AppendUintField(statusLine(jsapi.StatusIdleHeartbeat), header.LastConsumer, sent))}
	}
	timeout := &bridge.Message{Header: header.AppendEnd(statusLine(jsapi.StatusRequestTimeout))}

	for _, c := range []struct {
		name               string
		response           *bridge.Message
		ignored, unlocated bool
		hidden             bool
		// lost is the number of deliveries by which the next pull request may have the consumer moved back.
		lost uint64
	}{
		{name: "the next delivery", response: delivery("C", 3)},
		{name: "a later delivery", response: delivery("C", 4), hidden: true},
		{name: "a later delivery of a consumer that is no longer followed", response: delivery("C", 4), ignored: true},
		{name: "a later delivery while the position is unknown", response: delivery("C", 4), unlocated: true},
		{name: "a delivery of another consumer", response: delivery("D", 4)},
		{name: "a heartbeat at the position", response: heartbeat(2)},
		{name: "a heartbeat beyond the position", response: heartbeat(3), hidden: true},
		{name: "the end of the request", response: timeout, lost: 8},
	} {
		k := &orderedKeeper{reader: reader{name: "C", located: true}}
		k.relay = newRelay(k)
		pull := Message{Request: true, From: 5, Subject: []byte("$JS.API.CONSUMER.MSG.NEXT.S.C"), Reply: []byte("r"), Payload: []byte("10")}
		k.relay.Send(1, group, &pull)
		k.relay.Responded(&k.last, 0, delivery("C", 1), false)
		k.relay.Responded(&k.last, 0, delivery("C", 2), false)
		k.relay.ServerDown(k.Leader(group))
		k.reader.ignored, k.reader.located = c.ignored, !c.unlocated

		hidden := !k.relay.Responded(&k.last, 0, c.response, false)
		if r := &k.reader; hidden != c.hidden || r.lost != c.lost || r.interrupted != (c.lost > 0) {
			t.Errorf("%s: hidden %t, interrupted %t, %d deliveries count as lost", c.name, hidden, r.interrupted, r.lost)
		}
	}
}

func TestFollowingDeliveriesAllocatesNothing(t *testing.T) {
	x := start()
	pushed := x.fw.Readers.add(&reader{account: "A", group: x.Stream.ID, name: "C", deliverSubject: "inbox", located: true})
	pulled := &reader{name: "C", located: true}

	const deliveries = 100
	var messages []bridge.Message
	for i := 1; i <= deliveries+1; i++ { // AllocsPerRun warms up with one call
		messages = append(messages, bridge.Message{Reply: fmt.Appendf(nil, "$JS.ACK.S.C.1.%d.%[1]d.1700000000000000000.0", i)})
	}
	account, subject, leader := []byte("A"), []byte("inbox"), x.Groups.Leader(x.Stream.ID)
	allocations := testing.AllocsPerRun(deliveries, func() {
		x.fw.Readers.Admits(leader, account, subject, messages[0].Reply, nil)
		pulled.pulled(&messages[0])
		messages = messages[1:]
	})

	if allocations != 0 || pushed.at.Consumer != deliveries+1 || pulled.at != pushed.at {
		t.Errorf("%v allocations for each delivery, and the positions %v and %v", allocations, pushed.at, pulled.at)
	}
}

func TestReaderIsForgottenOnlyOnceItsConsumerHasExpired(t *testing.T) {
	for _, c := range []struct {
		name      string
		pull      *jsapi.PullRequest
		newLeader bool
		forgotten bool
	}{
		{name: "no pull request", forgotten: true},
		{name: "a request that does not wait", pull: &jsapi.PullRequest{NoWait: true}, forgotten: true},
		{name: "a request that has long expired", pull: &jsapi.PullRequest{Expires: time.Second}, forgotten: true},
		{name: "a request that has just expired", pull: &jsapi.PullRequest{Expires: 6 * time.Second}},
		{name: "a request that waits", pull: &jsapi.PullRequest{Expires: time.Minute}},
		{name: "a request without an expiry", pull: &jsapi.PullRequest{Batch: 1}},
		{name: "a failover", newLeader: true},
	} {
		x := start()
		x.fw.Broker = &openConns{Broker: x.fw.Broker}
		r := x.fw.Readers.add(&reader{account: "A", group: x.Stream.ID, name: "C", createdAt: x.Step.Mono, inactiveThreshold: 5 * time.Second})
		r.term = x.Groups.LeaderTerm(r.group)
		if c.newLeader {
			r.term--
		}
		if c.pull != nil {
			x.fw.Relay.KeepLocal(r.group, &Message{Subject: []byte("$JS.API.CONSUMER.MSG.NEXT.S.C"), Payload: jsapi.AppendJSON(nil, c.pull), reader: r})
		}

		x.Step.Mono += int64(10 * time.Second)
		x.fw.Readers.sweep()
		if forgotten := x.fw.Readers.bytes == 0; forgotten != c.forgotten {
			t.Errorf("after %s, the reader is forgotten: %t", c.name, forgotten)
		}
	}
}

func TestInterruptedReaderIsResumedEvenIfNothingWasLost(t *testing.T) {
	x := start()
	r := x.fw.Readers.add(&reader{account: "A", group: x.Stream.ID, name: "C", located: true})
	r.term = x.Groups.LeaderTerm(r.group) // the next leader has not announced its term yet
	request := keptRequest{Message: Message{reader: r}, owed: jsapi.PullRequest{Batch: 5}, unserved: 5}
	request.interrupt()

	x.fw.Readers.resumePuller(x.fw.Server+1, r.group, []byte("$JS.API.CONSUMER.MSG.NEXT.S.C"), 0)
	if r.requests != 1 {
		t.Errorf("the next leader is told the position %d times, want once", r.requests)
	}
}
