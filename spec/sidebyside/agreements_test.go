package sidebyside

import (
	"testing"
	"testing/synctest"

	"weir/spec/gate"
)

// agreements are cases that random sequences seldom or never reach. The last answer of both servers contains shown.
var agreements = []struct{ what, script, shown string }{
	{
		what:   "a stream that never held a message has no deleted sequences",
		script: "api STREAM.CREATE.S {\"name\":\"S\"}\napi STREAM.INFO.S {\"deleted_details\":true}",
		shown:  `"last_seq":0,"last_ts":"0001-01-01T00:00:00Z","consumer_count":0`,
	},
	{
		what: "last_per_subject goes on behind messages that were removed",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			pub s.a x
			pub s.b x
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","deliver_policy":"last_per_subject","filter_subject":"s.>"}}
			pub s.c x
			api STREAM.MSG.DELETE.S {"seq":1}
			next S.c {"expires":1000000000}`,
		shown: `$JS.ACK.S.c.1.2.1`,
	},
	{
		what: "the removal of a message acknowledges none before it",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"all"}}
			pub s.a x
			pub s.b x
			next S.c {"no_wait":true,"batch":2}
			api STREAM.MSG.DELETE.S {"seq":2}
			api CONSUMER.INFO.S.c`,
		shown: `"num_ack_pending":1`,
	},
	{
		what: "a purge does not move the ack floor over an unacknowledged message",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}
			pub s.a x
			pub s.b x
			next S.c {"no_wait":true,"batch":2}
			api STREAM.PURGE.S {"filter":"s.b"}
			api CONSUMER.INFO.S.c`,
		shown: `"ack_floor":{"consumer_seq":0`,
	},
	{
		what: "a purged message is not pending",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"retention":"interest"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","filter_subject":"s.a"}}
			pub s.b x
			pub s.a x
			pub s.b x
			pub s.b x
			next S.c {"expires":1000000000}
			pub s.b x
			pub s.b x
			api STREAM.PURGE.S {"seq":6}
			api CONSUMER.INFO.S.c`,
		shown: `"num_ack_pending":0`,
	},
	{
		what: "a purge does not postpone redeliveries",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}
			pub s.a x
			next S.c {"no_wait":true}
			wait 40s
			pub s.a x
			api STREAM.PURGE.S {"filter":"s.b"}
			next S.c {"no_wait":true}`,
		shown: `$JS.ACK.S.c.2.1.2`,
	},
}

func TestBothServersGiveTheRightAnswer(t *testing.T) {
	gate.Only(t, "starts both servers for each case")

	for _, a := range agreements {
		t.Run(a.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startPair(t)
				defer p.reference.close()
				p.send(receiver, "SUB in in\r\n")
				if want, got := p.run(t, a.script); !shows(want, a.shown) || !shows(got, a.shown) {
					t.Errorf("expected %q of both servers", a.shown)
				}
			})
		})
	}
}
