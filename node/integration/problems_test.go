package integration

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/transport/mqttwire"
)

func TestProblemsNameAStreamThatNoRunningServerHolds(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 1)
	c.expect(0, "S", "x", `"seq":1`)
	c.expectProblems()

	holder := c.holders(meta.FirstGroup)[0]
	killedAt := c.rigs[holder].now.Wall
	c.kill(holder)
	c.runFor(20 * time.Second)
	down := c.expectProblems(fmt.Sprint("server_down n", holder+1), "no_leader $G > S")[0]
	if !strings.Contains(down.Remedy, "last copy") || strings.Contains(down.Remedy, "peer-remove") {
		t.Errorf("the remedy gives up the only replica: %s", down.Remedy)
	}
	if off := time.Duration(int64(down.Since) - killedAt); off.Abs() > 2*time.Second {
		t.Errorf("since is off by %v", off)
	}

	heir := c.wipe(holder, unchanged)
	c.runFor(20 * time.Second)
	c.expectProblems("lost $G > S")

	c.expect(heir, "$JS.API.STREAM.DELETE.S", "", `"success":true`)
	c.expectProblems()
}

func TestProblemsAdviseRemovingAServerOnlyWithAMajority(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 3)
	c.kill(2)
	c.runFor(10 * time.Second)
	if down := c.expectProblems("server_down n3")[0]; !strings.HasSuffix(down.Remedy, "peer-remove n3") {
		t.Errorf("with a majority: %s", down.Remedy)
	}

	c.kill(1)
	c.runFor(10 * time.Second)
	for _, p := range c.expectProblems("server_down n2", "server_down n3", "no_leader The cluster", "no_leader $G > S") {
		if !strings.Contains(p.Remedy, "none can be removed") {
			t.Errorf("without a majority: %+v", p)
		}
	}
}

func TestProblemsTellAStoppedMirrorFromOneThatWaits(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.M", `{"name":"M","mirror":{"name":"S"}}`, `"created"`)
	c.runFor(15 * time.Second)
	c.expectProblems("source_failing $G > M")

	c.create("S", 1)
	c.expect(0, "S", "x", `"seq":1`)
	c.runFor(15 * time.Second)
	c.expectProblems()

	c.expect(0, "$JS.API.STREAM.DELETE.S", "", `"success":true`)
	c.create("S", 1)
	c.runFor(15 * time.Second)
	if p := c.expectProblems("mirror_stopped $G > M")[0]; p.Command != "nats stream backup M BACKUP" {
		t.Errorf("the remedy does not begin with a backup: %+v", p)
	}

	c.expect(0, "$JS.API.STREAM.PURGE.M", "", `"success":true`)
	c.runFor(15 * time.Second)
	c.expectProblems()
}

func TestProblemsOfConsumers(t *testing.T) {
	for _, test := range []struct {
		name, stream, consumer string
		pulls                  bool
		want                   []string
	}{
		{name: "served", consumer: `"ack_policy":"none"`, pulls: true},
		{name: "paused", consumer: `"pause_until":"2100-01-01T00:00:00Z"`},
		{name: "no client", consumer: `"ack_policy":"explicit"`, want: []string{"unread"}},
		{name: "no acks", consumer: `"ack_policy":"explicit","max_ack_pending":1`, pulls: true, want: []string{"stuck"}},
		{name: "foreign filter", consumer: `"filter_subject":"order.new"`, want: []string{"filter"}},
		{name: "rare subject", consumer: `"ack_policy":"explicit","filter_subject":"orders.refund"`},
		{name: "max_msgs", stream: `,"max_msgs":2`, consumer: `"ack_policy":"explicit"`, want: []string{"loss", "unread"}},
		{name: "max_age", stream: `,"max_age":30000000000`, consumer: `"ack_policy":"explicit"`, want: []string{"loss"}},
		{name: "caught up after a loss", stream: `,"max_msgs":2`, consumer: `"ack_policy":"none"`, pulls: true},
		{name: "expiry after delivery", stream: `,"max_age":30000000000`, consumer: `"ack_policy":"none"`, pulls: true},
		{name: "replaced values", stream: `,"max_msgs_per_subject":1`, consumer: `"ack_policy":"none"`, want: []string{"unread"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t, 3)
			c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["orders.*"],"num_replicas":3`+test.stream+`}`, `"created"`)
			c.expect(0, "$JS.API.CONSUMER.DURABLE.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C",`+test.consumer+`}}`, `"created"`)
			for range 5 {
				c.expect(0, "orders.new", "x", `"seq"`)
			}
			if test.pulls {
				c.expect(0, "$JS.API.CONSUMER.MSG.NEXT.S.C", "10", "x")
			}
			c.runFor(70 * time.Second)

			var want []string
			for _, kind := range test.want {
				want = append(want, "consumer_"+kind+" $G > S > C")
			}
			c.expectProblems(want...)
		})
	}
}

func TestAPauseDoesNotCountAsTimeWithoutProgress(t *testing.T) {
	for _, test := range []struct {
		name, want     string
		pulls, elapses bool
	}{
		{name: "resumed", want: "consumer_unread"},
		{name: "elapsed", want: "consumer_unread", elapses: true},
		{name: "ack wait ends during the pause", want: "consumer_stuck", pulls: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			const pause = "$JS.API.CONSUMER.PAUSE.S.C"
			c := newCluster(t, 3)
			c.create("S", 3)
			c.expect(0, "$JS.API.CONSUMER.DURABLE.CREATE.S.C",
				`{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit","max_ack_pending":1}}`, `"created"`)
			c.expect(0, "S", "x", `"seq"`)
			if test.pulls {
				c.expect(0, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1", "x")
			}

			until := time.Unix(0, c.rigs[0].now.Wall).Add(time.Hour)
			if test.elapses {
				until = until.Add(70*time.Second - time.Hour)
			}
			c.expect(0, pause, fmt.Sprintf(`{"pause_until":%q}`, until.UTC().Format(time.RFC3339)), `"paused":true`)
			c.runFor(75 * time.Second)
			if !test.elapses {
				c.expect(0, pause, "", `"paused":false`)
			}
			c.expectProblems()

			c.runFor(61 * time.Second)
			c.expectProblems(test.want + " $G > S > C")
		})
	}
}

func TestSubjectBehindAFailingMessageIsAProblem(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.*"],"num_replicas":3}`, `"created"`)
	c.expect(0, "$JS.API.CONSUMER.DURABLE.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit",`+
		`"ack_wait":3000000000,"metadata":{"weir.order_per_subject":"true"}}}`, `"created"`)
	c.expect(0, "s.ann", "fails", `"seq":1`)
	c.expect(0, "s.ann", "waits", `"seq":2`)

	// In each round the first message fails again, and one on another subject succeeds.
	work := func(rounds int, fails string) {
		for range rounds {
			c.expect(0, "s.bob", "succeeds", `"seq"`)
			for range 2 {
				got := c.request(0, "$JS.API.CONSUMER.MSG.NEXT.S.C", "1")
				if ack := regexp.MustCompile(`\$JS\.ACK\S+`).FindString(got); !strings.Contains(got, fails) {
					c.request(0, ack, "+ACK")
				}
			}
			c.runFor(4 * time.Second)
		}
	}
	work(4, "fails")
	c.expectProblems()

	work(1, "fails")
	const want = `the subject "s.ann" is stuck behind message 1, which has been delivered 5 times`
	if problems := c.expectProblems("consumer_stuck $G > S > C"); len(problems) == 1 && !strings.Contains(problems[0].What, want) {
		t.Errorf("the problem is %q", problems[0].What)
	}

	work(1, "nothing fails")
	c.expectProblems()
}

func TestProblemsOfRefusalsEnd(t *testing.T) {
	c := newClusterOf(t, 3, func(config *engine.Config) { config.Limits.Connections = 1 })
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","discard":"new","max_bytes":1000,"max_consumers":1}`, `"created"`)
	c.expect(0, "S", strings.Repeat("x", 2000), "maximum bytes exceeded")
	c.expect(0, "$JS.API.CONSUMER.DURABLE.CREATE.S.A", `{"stream_name":"S","config":{"durable_name":"A"}}`, `"created"`)
	c.expect(0, "$JS.API.CONSUMER.DURABLE.CREATE.S.B", `{"stream_name":"S","config":{"durable_name":"B"}}`, "maximum consumers")
	c.rigs[0].open(1, `"name":"second"`)
	c.rigs[0].node.Step(event.Input{Kind: event.Closed, Conn: 1})
	c.expectProblems("stream_full $G > S", "connections_full n1", "create_refused "+c.rigs[c.holders(meta.FirstGroup)[0]].config.ServerName)

	c.runFor(61 * time.Second)
	c.expectProblems()

	// A stream that is really full stays listed although its publisher has given up.
	c.expect(0, "S", strings.Repeat("x", 600), `"seq":1`)
	c.expect(0, "S", strings.Repeat("x", 600), "maximum bytes exceeded")
	c.runFor(20 * time.Second)
	c.expect(0, "$JS.API.CONSUMER.DELETE.S.A", "", `"success":true`)
	c.expectProblems("stream_full $G > S")

	c.expect(0, "$JS.API.STREAM.PURGE.S", "", `"success":true`)
	c.expectProblems()
}

func TestProblemsNameAnAbandonedMQTTSession(t *testing.T) {
	c := newClusterOf(t, 3, func(config *engine.Config) { config.Limits.Connections = 1000 })
	c.visitByMQTT("laptop", mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte("news"), QoS: 1}}})
	c.visitByMQTT("laptop", mqttwire.Packet{Type: mqttwire.DISCONNECT})
	for range 100 {
		c.visitByMQTT("sender", mqttwire.Packet{Type: mqttwire.PUBLISH, ID: 1, QoS: 1, Topic: []byte("news"), Payload: []byte("x")})
	}
	c.expectProblems("mqtt_abandoned $G > laptop")

	c.visitByMQTT("laptop", mqttwire.Packet{Type: mqttwire.PINGREQ})
	c.expectProblems()
}

func TestProblemsNameALargeMQTTQueueLongBeforeTheStoreIsFull(t *testing.T) {
	for _, filter := range []string{"news", "$share/readers/news"} {
		c := newClusterOf(t, 1, func(config *engine.Config) {
			config.Limits.Connections, config.JetStream.Limits.ServerMaxStore = 1000, 10_000
		})
		c.visitByMQTT("laptop", mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte(filter), QoS: 1}}})
		c.visitByMQTT("laptop", mqttwire.Packet{Type: mqttwire.DISCONNECT})
		publish := mqttwire.Packet{Type: mqttwire.PUBLISH, ID: 1, QoS: 1, Topic: []byte("news"), Payload: make([]byte, 750)}
		c.visitByMQTT("sender", publish)
		c.expectProblems()

		c.visitByMQTT("sender", publish)
		c.expectProblems("mqtt_abandoned $G > " + map[bool]string{true: "laptop", false: filter}[filter == "news"])
	}
}

func TestProblemsNameASlowMQTTSubscriberBeforeAnythingIsRefused(t *testing.T) {
	for _, filter := range []string{"news", "$share/readers/news"} {
		c := newClusterOf(t, 1, func(config *engine.Config) {
			config.Limits.Connections, config.JetStream.Limits.ServerMaxStore, config.MQTT.MaxAckPending = 1000, 10_000, 1
		})
		publish := mqttwire.Packet{Type: mqttwire.PUBLISH, ID: 1, QoS: 1, Topic: []byte("news"), Payload: make([]byte, 2000), Retain: true}
		c.visitByMQTT("sender", publish)
		c.visitByMQTT("logger", mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte(filter), QoS: 1}}})
		publish.Payload, publish.Retain = make([]byte, 600), false
		c.visitByMQTT("sender", publish)
		c.expectProblems() // the retained message is no backlog

		c.visitByMQTT("sender", publish)
		c.visitByMQTT("sender", publish)
		c.expectProblems("mqtt_slow $G > " + map[bool]string{true: "logger", false: filter}[filter == "news"])
	}
}

func TestProblemsNameTheLargestOfManyMQTTQueuesThatFillTheStoreTogether(t *testing.T) {
	c := newClusterOf(t, 1, func(config *engine.Config) {
		config.Limits.Connections, config.JetStream.Limits.ServerMaxStore = 1000, 10_000
	})
	queue := func(device string, size int, topics ...string) {
		for _, topic := range topics {
			c.visitByMQTT(device, mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte(topic), QoS: 1}}})
		}
		c.visitByMQTT(device, mqttwire.Packet{Type: mqttwire.DISCONNECT})
		c.visitByMQTT("sender", mqttwire.Packet{Type: mqttwire.PUBLISH, ID: 1, QoS: 1, Topic: []byte(topics[0]), Payload: make([]byte, size)})
	}
	queue("a", 10, "a", "all")
	queue("b", 10, "b", "all")
	queue("c", 500, "all")
	c.expectProblems() // the three queues share that message

	queue("d", 750, "d")
	c.expectProblems("mqtt_abandoned $G > d")
}

func TestProblemsNameEveryMQTTQueueThatStopsPublishers(t *testing.T) {
	c := newClusterOf(t, 1, func(config *engine.Config) {
		config.Limits.Connections, config.JetStream.Limits.ServerMaxStore = 1000, 100_000
	})
	var want []string
	for i, messages := range []int{20, 6, 4, 3} {
		device := string(rune('a' + i))
		c.visitByMQTT(device, mqttwire.Packet{Type: mqttwire.SUBSCRIBE, ID: 1, Filters: []mqttwire.Filter{{Topic: []byte(device), QoS: 1}}})
		c.visitByMQTT(device, mqttwire.Packet{Type: mqttwire.DISCONNECT})
		for range messages {
			c.visitByMQTT(device+"-sender", mqttwire.Packet{Type: mqttwire.PUBLISH, ID: 1, QoS: 1, Topic: []byte(device), Payload: make([]byte, 3000)})
		}
		want = append(want, "mqtt_abandoned $G > "+device)
	}

	c.runFor(61 * time.Second) // until the limit mqtt_state is no longer a problem
	for _, p := range c.expectProblems(want...) {
		if !strings.Contains(p.What, "and its queue is full") {
			t.Errorf("%s: %s", p.About, p.What)
		}
	}
}

// Each case publishes a burst of messages every five seconds, and then lets a worker take its turn.
func TestProblemsCountHowMessagesEnd(t *testing.T) {
	const (
		queue    = `"retention":"workqueue",`
		expiring = `"max_age":2000000000,`
		durable  = `"durable_name":"C",`

		consumerLoss, consumerUnacked = "consumer_loss $G > S > C", "unacknowledged $G > S > C"
	)
	pull := func(c *cluster, n int) { c.expect(0, "$JS.API.CONSUMER.MSG.NEXT.S.C", fmt.Sprint(n), "$JS.ACK.") }
	answer := func(c *cluster, seq int, with string) {
		c.request(0, fmt.Sprintf("$JS.ACK.S.C.1.%d.%[1]d.1.0", seq), with)
	}
	answers := func(with string, after time.Duration) func(*cluster, int) {
		return func(c *cluster, seq int) {
			pull(c, 1)
			c.runFor(after)
			answer(c, seq, with)
		}
	}

	for _, test := range []struct {
		name, stream, consumer string
		backlog, burst         int
		work                   func(c *cluster, last int)
		want                   string
		lasts                  bool
	}{
		{name: "given up", consumer: durable + `"max_deliver":1,`, work: answers("-NAK", 0), want: consumerUnacked},
		{name: "dead letters", consumer: durable + `"max_deliver":1,"filter_subject":"s.job","metadata":{"weir.dead_letter_subject":"s.dead"},`,
			work: func(c *cluster, _ int) { pull(c, 1) }, want: "dead_letters $G > S", lasts: true},
		{name: "terminated", stream: queue, consumer: durable, work: answers("+TERM", 0)},
		{name: "served queue", stream: queue + expiring, consumer: durable, work: answers("+ACK", 0)},
		{name: "queue without a consumer", stream: queue + expiring, want: "consumer_loss $G > S"},
		{name: "queue overflows", stream: queue + `"max_msgs":2,`, want: "consumer_loss $G > S"},
		{name: "subject of a queue overflows", stream: queue + `"max_msgs_per_subject":2,`, want: "consumer_loss $G > S"},
		{name: "subject without a consumer", stream: queue + expiring, consumer: durable + `"filter_subject":"s.other",`, want: "unacknowledged $G > S"},
		{name: "queue without a worker", stream: queue + expiring, consumer: durable, burst: 5, want: consumerLoss},
		{name: "expiry with markers", stream: expiring + `"allow_msg_ttl":true,"subject_delete_marker_ttl":1000000000,`, consumer: durable, want: consumerLoss},
		{name: "expired at the worker", stream: queue + expiring, consumer: durable, burst: 5, work: func(c *cluster, _ int) { pull(c, 5) }, want: consumerUnacked},
		{name: "acknowledged after its expiry", stream: expiring, consumer: durable, work: answers("+ACK", 3*time.Second)},
		{name: "log without readers", stream: expiring},
		{name: "last values", stream: `"max_msgs_per_subject":1,`, consumer: durable, burst: 2, work: answers("+ACK", 0)},
		{name: "one value", stream: `"max_msgs":1,`, consumer: durable, burst: 2, work: answers("+ACK", 0)},
		{name: "queue of one job", stream: queue + `"max_msgs":1,`, consumer: durable, burst: 2, work: answers("+ACK", 0), want: consumerLoss},
		{name: "new on a full stream", stream: `"max_msgs":40,`, consumer: durable, backlog: 40, burst: 2, work: func(c *cluster, last int) {
			pull(c, 1)
			answer(c, last-39, "+ACK")
		}},
		{name: "reader has left", stream: `"max_msgs":2,`, consumer: `"inactive_threshold":300000000000,`},
		{name: "long job", stream: queue, consumer: durable + `"max_ack_pending":1,`, work: func(c *cluster, last int) {
			if last == 1 {
				pull(c, 1)
			}
			answer(c, 1, "+WPI")
		}},
		{name: "full and nothing refused", stream: `"discard":"new","max_msgs":14,`},
	} {
		t.Run(test.name, func(t *testing.T) {
			c, last := newCluster(t, 1), 0
			publish := func(n int) {
				for range n {
					c.expect(0, "s.job", "x", `"seq"`)
					last++
				}
			}

			c.expect(0, "$JS.API.STREAM.CREATE.S", `{`+test.stream+`"name":"S","subjects":["s.*"]}`, `"created"`)
			publish(test.backlog)
			if test.consumer != "" {
				c.expect(0, "$JS.API.CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{`+test.consumer+`"name":"C","ack_policy":"explicit"}}`, `"created"`)
			}
			for range 14 {
				publish(max(test.burst, 1))
				if test.work != nil {
					test.work(c, last)
				}
				c.runFor(5 * time.Second)
			}

			if test.want != "" {
				c.expectProblems(test.want)
				c.runFor(time.Minute)
			}
			if test.lasts {
				c.expectProblems(test.want)
			} else {
				c.expectProblems()
			}
		})
	}
}

func TestAHeldLockIsNoProblem(t *testing.T) {
	c := newCluster(t, 1)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","discard":"new","max_msgs":1}`, `"created"`)
	c.expect(0, "S", "x", `"seq":1`)
	c.expect(0, "S", "x", "maximum messages exceeded")
	c.expectProblems("stream_full $G > S")

	c.runFor(11 * time.Second)
	c.expectProblems()
}

func TestTheFiltersOfACopyAreNoProblem(t *testing.T) {
	c := newCluster(t, 1)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.*"]}`, `"created"`)
	c.expect(0, "$JS.API.CONSUMER.DURABLE.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","filter_subject":"s.a"}}`, `"created"`)
	c.expect(0, "s.b", "x", `"seq":1`)
	c.expect(0, "$JS.API.STREAM.UPDATE.S", `{"name":"S"}`, `"created"`)
	c.expectProblems()

	// Without such messages, the stream's subjects were forgotten.
	c.expect(0, "$JS.API.STREAM.PURGE.S", "", `"success":true`)
	c.expectProblems("consumer_filter $G > S > C")
}

func TestProblemsNameAnUnfinishedImport(t *testing.T) {
	c := newCluster(t, 1)
	c.expect(0, "$JS.API.STREAM.RESTORE.S", `{"config":{"name":"S"},"weir_stage":{"action":"append","label":"1:a"}}`, "deliver_subject")
	c.runFor(time.Minute)
	c.expectProblems("import_unfinished $G > S")

	c.expect(0, "$JS.API.STREAM.RESTORE.S", `{"weir_stage":{"action":"discard","label":"1:a"}}`, "weir_staged")
	c.expectProblems()
}

func TestHealthWaitsForTheReplicasOfAnImport(t *testing.T) {
	c := newCluster(t, 3)
	c.expect(0, "$JS.API.STREAM.RESTORE.S", `{"config":{"name":"S","num_replicas":2},"weir_stage":{"action":"append","label":"1:a"}}`, "deliver_subject")
	c.runFor(time.Minute)
	holders := c.holders(meta.FirstGroup)

	c.kill(holders[1])
	c.runFor(10 * time.Second)
	if got := c.rigs[holders[0]].health(); !strings.Contains(got, "S' is not current") {
		t.Errorf("without a majority for the copy, health is %s", got)
	}

	c.restart(holders[1])
	c.runFor(10 * time.Second)
	if got := c.rigs[holders[0]].health(); got != healthy {
		t.Errorf("with both replicas, health is %s", got)
	}
}

func TestStartupWaitsForAStreamWhileItsServersMayReturn(t *testing.T) {
	c := newCluster(t, 3)
	c.create("S", 2)
	holders := c.holders(meta.FirstGroup)
	expectStartup := func(want string) {
		t.Helper()
		got := monitor.Handle("/healthz", url.Values{"startup": {"true"}}, source{c.rigs[holders[0]]}).Body
		if !strings.Contains(string(got), want) {
			t.Fatalf("the startup probe says %s, want %s", got, want)
		}
	}

	c.kill(holders[0])
	c.kill(holders[1])
	c.restart(holders[0])
	c.runFor(2 * monitor.StartupGrace)
	expectStartup("S' is not current")

	c.restart(holders[1])
	c.runFor(10 * time.Second)
	expectStartup(healthy)
}
