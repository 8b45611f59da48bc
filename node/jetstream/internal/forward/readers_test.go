package forward

import (
	"fmt"
	"testing"
	"time"

	"weir/model/header"
	"weir/model/jsapi"
	"weir/model/readrules"
	"weir/node/broker/bridge"
	"weir/node/internal/backpressure"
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
		x.fw.Readers.creations[to] = creation{group: x.Stream.ID, permit: permitOf(&request, nil)}
		x.fw.Readers.noteResponse(to, nil, fmt.Appendf(nil, `{"name":"C",`+config+`,"delivered":{"consumer_seq":0},"num_pending":0}`, c.answered))
		if followed := x.fw.Readers.byName[x.Stream.ID]["C"] != nil; followed != c.followed {
			t.Errorf("%s: the consumer is followed: %t", name, followed)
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
