package recorder

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"weir/linearizability/check"
	"weir/linearizability/history"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/sim/internal/invariant"
)

// script plays the clients and the servers of the stream S. Each step takes a millisecond.
type script struct {
	*Stream
	run Run
	now time.Duration
	// subject is that of the messages that are published.
	subject string
}

func (s *script) Now() int64 {
	s.now += time.Millisecond
	return int64(s.now)
}

func (*script) Boots() int                     { return 1 }
func (*script) Damaged(func(string) bool) bool { return false }

func newScript() *script {
	s := &script{subject: "a"}
	s.Stream = s.run.Add("main", s, &invariant.Checker{}).streamNamed("$G", "S")
	s.group = 1
	return s
}

func headerOf(fields string) []byte { return []byte("NATS/1.0\r\n" + fields + "\r\n\r\n") }

func (s *script) store(fields string) {
	s.site.noteStored(s.group, &effect.Effect{Seq: s.stored().last + 1, Subject: []byte(s.subject), Header: headerOf(fields)})
}

// publish sends and stores a message. answer has the fields of the answer, and is "" if there is none.
func (s *script) publish(fields, answer string) {
	q := &request{Message: Message{Subject: s.subject, Header: headerOf(fields)}}
	call := s.begin(s.decodePublish(&q.Message), q)
	s.store(fields)
	if answer != "" {
		call.End(nil, []byte(`{"stream":"S",`+answer+`}`))
	}
}

func (s *script) ask(subject, body, answer string) {
	s.site.Begin(Message{Subject: subject, Body: []byte(body)}).End(nil, []byte(answer))
}

func (s *script) create(name, config string) {
	s.ask("$JS.API.CONSUMER.CREATE.S."+name, fmt.Sprintf(`{"config":{"durable_name":%q,%s}}`, name, config), fmt.Sprintf(`{"name":%q}`, name))
}

func (s *script) deliver(seq, pending int, fields string) {
	s.site.Receive(Message{Subject: "a", Reply: fmt.Sprintf("$JS.ACK.S.c.1.%d.1.0.%d", seq, pending), Header: headerOf(fields)})
}

func (s *script) info(first, last int) {
	s.ask("$JS.API.STREAM.INFO.S", "", fmt.Sprintf(`{"state":{"first_seq":%d,"last_seq":%d,"messages":%d}}`, first, last, last+1-first))
}

func (s *script) watchTwoValues(policy string) {
	s.publish("", `"seq":1`)
	s.publish("", `"seq":2`)
	s.create("c", `"deliver_policy":"`+policy+`"`)
}

func (s *script) ackByOneOfTwo(retention jsapi.RetentionPolicy, filterOfOther string) {
	s.Limits.Retention = retention
	s.create("c", `"ack_policy":"explicit"`)
	s.create("d", `"ack_policy":"explicit","filter_subject":"`+filterOfOther+`"`)
	s.publish("", `"seq":1`)
	s.ask("$JS.ACK.S.c.1.1.1.0.0", "+ACK", "")
}

// Each story is right if off is 0, and wrong if it is 1.
func TestAWrongAnswerReachesTheSearch(t *testing.T) {
	for name, story := range map[string]func(s *script, off int){
		"an outdated value": func(s *script, off int) {
			s.watchTwoValues("last_per_subject")
			s.deliver(2-off, off, "")
		},
		"a skipped value": func(s *script, off int) {
			s.watchTwoValues("all")
			s.deliver(1+off, 1-off, "")
		},
		"an early end": func(s *script, off int) {
			s.watchTwoValues("all")
			s.deliver(1, 1-off, "")
		},
		"another header": func(s *script, off int) {
			s.publish("Colour: 0", `"seq":1`)
			s.create("c", `"ack_policy":"explicit"`)
			s.deliver(1, 0, fmt.Sprint("Colour: ", off))
		},
		"a second holder of a lease": func(s *script, off int) {
			s.publish(fmt.Sprint("Nats-TTL: ", 1+off), `"seq":1`)
			s.now += time.Second
			s.publish("Nats-Expected-Last-Subject-Sequence: 0", `"seq":2`)
		},
		"a history that ends before its key": func(s *script, off int) {
			s.name, s.subject = "KV_b", "$KV.b.a"
			s.publish("", `"seq":1`)
			s.publish(fmt.Sprint("Nats-TTL: ", 1+off), `"seq":2`)
			s.now += time.Second
			s.site.noteRemoved(s.group, &effect.Effect{Kind: effect.Forget, Seq: 1, LastSeq: 1})
			s.publish("", `"seq":3`)
			s.info(2, 3)
		},
		"a broken condition beside a malformed one": func(s *script, off int) {
			s.publish("", `"seq":1`)
			s.publish(fmt.Sprint("Nats-Expected-Last-Sequence: x\r\nNats-Expected-Last-Subject-Sequence: ", 1-off), `"seq":2`)
		},
		"an early marker": func(s *script, off int) {
			s.publish(fmt.Sprint("Nats-TTL: ", 1+off), `"seq":1`)
			s.now += time.Second
			s.store("Nats-Marker-Reason: MaxAge\r\nNats-Rollup: sub")
			s.info(2, 2)
		},
		"a wrong total": func(s *script, off int) {
			s.publish("Nats-Incr: +2", `"seq":1,"val":"2"`)
			s.publish("Nats-Incr: -5", fmt.Sprintf(`"seq":2,"val":"%d"`, off-3))
		},
		"an ignored condition in a batch": func(s *script, off int) {
			s.publish(fmt.Sprint("Nats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\nNats-Expected-Last-Sequence: ", off), "")
			s.publish("Nats-Batch-Id: b\r\nNats-Batch-Sequence: 2\r\nNats-Batch-Commit: 1", `"seq":2,"count":2`)
		},
		"a finished job that stays": func(s *script, off int) {
			s.ackByOneOfTwo(jsapi.WorkQueueRetention, "b")
			s.info(2-off, 1)
		},
		"a removal despite an interest": func(s *script, off int) {
			s.ackByOneOfTwo(jsapi.InterestRetention, "a")
			s.info(1+off, 1)
		},
	} {
		for off, want := range []check.Verdict{check.Linearizable, check.Violated} {
			s := newScript()
			story(s, off)
			s.resolve(false)

			rules := &check.Rules{Complete: true, StoredAt: s.StoredAt, AcksRemove: s.Limits.AcksRemove()}
			if result := check.Decide(s.Records, nil, rules, check.Options{}); result.Verdict != want {
				t.Errorf("%s: %v, want %s", name, result, want)
			}
		}
	}
}

func TestAStoredRefusalIsNotTakenForAnotherWriter(t *testing.T) {
	s := newScript()
	s.publish("", `"error":{"code":503,"err_code":10008,"description":"the message was not stored"}`)
	s.resolve(false)
	if len(s.Records) != 1 || s.Records[0].Code != 10008 || s.StoredAt[s.Records[0].ID] != 1 {
		t.Errorf("%+v, stored at %v", s.Records, s.StoredAt)
	}
}

// The users of the scenario "reload" are not recorded, and their forged heartbeats are as empty as the owner's message.
func TestAForgedHeartbeatIsNotTakenForARefusedPublish(t *testing.T) {
	s := newScript()
	q := &request{Message: Message{Subject: "a"}}
	s.begin(s.decodePublish(&q.Message), q).End([]byte("NATS/1.0 503\r\n\r\n"), nil)
	s.store("Status: 100")
	s.resolve(false)
	if refused := s.Records[0]; refused.Outcome != history.Rejected || s.StoredAt[refused.ID] != 0 {
		t.Errorf("%+v, stored at %v", s.Records, s.StoredAt)
	}
}

// Each unanswered delete doubles the orders to try, and only the info shows which of them have taken effect.
func TestTheRemovalsOfTheServersGuideTheSearch(t *testing.T) {
	for _, c := range []struct {
		unanswered, counted int
		guided              bool
		want                check.Verdict
	}{
		{unanswered: 20, counted: 29, guided: true, want: check.Linearizable},
		{unanswered: 20, counted: 29, guided: false, want: check.Undecided},
		{unanswered: 4, counted: 25, guided: true, want: check.Violated},
	} {
		s := newScript()
		for seq := range 30 {
			s.publish("", fmt.Sprint(`"seq":`, seq+1))
		}
		for i := range c.unanswered {
			s.site.Begin(Message{Subject: "$JS.API.STREAM.MSG.DELETE.S", Body: fmt.Appendf(nil, `{"seq":%d}`, i+2)})
		}
		s.site.checker.OnRemoved(s.group, &effect.Effect{Kind: effect.Forget, Seq: 3, LastSeq: 3})
		s.publish("", `"seq":31`)
		s.site.checker.OnRemoved(s.group, &effect.Effect{Kind: effect.Forget, Seq: 2, LastSeq: 3})
		s.ask("$JS.API.STREAM.INFO.S", "", fmt.Sprintf(`{"state":{"first_seq":1,"last_seq":31,"messages":%d}}`, c.counted))
		s.resolve(false)

		if want := map[uint64]uint64{2: 31, 3: 30}; !maps.Equal(s.RemovedAfter, want) {
			t.Fatalf("removed after %v, want %v", s.RemovedAfter, want)
		}
		rules := &check.Rules{Complete: true}
		if c.guided {
			rules.RemovedAfter = s.RemovedAfter
		}
		if result := check.Decide(s.Records, nil, rules, check.Options{Steps: 200_000}); result.Verdict != c.want {
			t.Errorf("%+v: %v", c, result)
		}
	}
}
