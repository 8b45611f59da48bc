package sidebyside

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"weir/spec/gate"
)

// difference is something that Weir does otherwise than the reference server on purpose.
type difference struct {
	what, why string
	// script shows it: the last answer of the reference server contains reference, that of Weir contains weir. An empty reference means
	// that the reference server does not say what Weir says, and the other way round.
	script, reference, weir string
	// racy says that the reference server shows it only sometimes, so that the script checks Weir alone.
	racy bool
	// avoid keeps random configurations of streams away from it; nil if nothing has to.
	avoid func(stream object)
	// ignore names members of JSON objects that are not compared because of it.
	ignore []string
	// forgive changes JSON objects of both servers so that it does not show.
	forgive func(said object)
	// explains recognises a difference that can be neither avoided nor hidden, from what one client got in the last step. The servers
	// are in different states afterwards, so the sequence ends there.
	explains func(s *sequence, want, got []delivery) bool
}

// differences are all differences that are known. Whatever else random sequences find is a fault.
var differences = slices.Concat(stateDifferences, orderDifferences, rareDifferences, restoreDifferences, limitDifferences)

// stateDifferences concern what streams and consumers keep and report.
var stateDifferences = []difference{
	{
		what: "a sign of progress is no delivery",
		why: "last_active of delivered is documented as the time of the last delivery. The reference server also sets it when a client " +
			"says that it is still working (+WPI).",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"storage":"memory"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}
			pub s.a x
			next S.c {"no_wait":true}
			wait 3s
			pub $JS.ACK.S.c.1.1.1.1.0 +WPI
			api CONSUMER.INFO.S.c`,
		reference: `"last_active":"2000-01-01T00:00:04`, weir: `"last_active":"2000-01-01T00:00:01`,
		ignore: []string{"last_active"},
	},
	{
		what: "a life time that is none is refused even if nobody wants the message",
		why: "The reference server looks at Nats-TTL when it stores a message. In a stream with interest retention whether a publisher " +
			"hears of its mistake would depend on who listens.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"retention":"interest","allow_msg_ttl":true}
			pub s.a [Nats-TTL: x] x`,
		reference: `"seq":1`, weir: `"err_code":10165`,
	},
	{
		what: "the position of a consumer is the last message that it delivered",
		why: "The position of the reference server is the last message that it looked at, and so depends on whether somebody was waiting " +
			"when messages came that the filters do not select.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"storage":"memory"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","filter_subject":"s.b"}}
			pub s.a x
			next S.c {"expires":10000000000}
			api CONSUMER.INFO.S.c`,
		reference: `"delivered":{"consumer_seq":0,"stream_seq":1}`, weir: `"delivered":{"consumer_seq":0,"stream_seq":0}`,
		forgive: func(said object) {
			for _, name := range []string{"delivered", "ack_floor"} {
				if position, ok := said[name].(object); ok {
					delete(position, "stream_seq")
				}
			}
		},
	},
	{
		what: "a consumer without filters gets everything, also if it had filters",
		why:  "The reference server does not count new messages for a consumer whose filters were taken away, and so answers 404 instead of them.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","filter_subject":"s.b"}}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c"}}
			pub s.a x
			next S.c {"no_wait":true}`,
		reference: "404 No Messages", weir: "$JS.ACK", // random updates neither take away filters nor give the first ones
	},
	{
		what: "a message before the start of a consumer does not count for it",
		why: "The reference server counts what is stored before the sequence at which a consumer is to begin, and so answers as if there " +
			"were messages for those who wait.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","deliver_policy":"by_start_sequence","opt_start_seq":4}}
			next S.c {"batch":2,"expires":43000000000}
			pub s.a x
			next S.c {"no_wait":true}`,
		reference: "408 Requests Pending", weir: "404 No Messages",
	},
	{
		what: "a message before the start of a consumer is not kept for it",
		why: "In a stream with interest retention the reference server keeps messages for a consumer that begins at a later sequence: for " +
			"ever, as it never gets them.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"retention":"interest"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","deliver_policy":"by_start_sequence","opt_start_seq":60}}
			pub s.a x
			api STREAM.INFO.S`,
		reference: `"messages":1`, weir: `"messages":0`,
	},
	{
		what: "a message counts once for a consumer, however many of its filters select it",
		why:  "num_pending of the reference server is higher than the number of messages that come if filters overlap.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","filter_subjects":["s.*.x","s.a.>"]}}
			pub s.a.x x
			pub s.b x
			api CONSUMER.INFO.S.c`,
		reference: `"num_pending":2`, weir: `"num_pending":1`,
	},
	{
		what: "who does not want to wait does not wait",
		why: "When a consumer reaches max_ack_pending, the reference server leaves requests with no_wait that have got some of their " +
			"messages waiting without an answer, until somebody acknowledges.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","max_ack_pending":1}}
			pub s.a x
			next S.c {"no_wait":true,"batch":2}
			api CONSUMER.INFO.S.c`,
		reference: `"num_waiting":1`, weir: `"num_waiting":0`,
		explains: func(s *sequence, want, got []delivery) bool {
			return s.bounded && len(want) > 0 && len(got) == len(want)+1 && shows(got, "404 No Messages") && !shows(want, "404 No Messages")
		},
	},
	{
		what: "an update to interest retention removes what nobody wants, before it is answered",
		why: "The reference server keeps what no consumer selects for ever, although it stores no such message afterwards. What an update " +
			"removes it removes later: its answer tells of the state before.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","filter_subject":"s.b"}}
			pub s.a x
			api STREAM.UPDATE.S {"name":"S","subjects":["s.>"],"retention":"interest"}`,
		reference: `"messages":1`, weir: `"messages":0`, // and it stays so: random updates leave the retention alone
		forgive: func(said object) {
			if said["type"] == "io.nats.jetstream.api.v1.stream_update_response" {
				delete(said, "state")
			}
		},
	},
	{
		what: "the report of a message that ended counts all of its deliveries",
		why:  "When a message that was delivered several times is removed, the reference server reports one delivery less than there were.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}
			pub s.a x
			next S.c {"no_wait":true}
			pub $JS.ACK.S.c.1.1.1.1.0 -NAK
			next S.c {"no_wait":true}
			pub $JS.ACK.S.c.2.1.2.1.0 -NAK
			next S.c {"no_wait":true}
			api STREAM.MSG.DELETE.S {"seq":1}`,
		reference: `"deliveries":2`, weir: `"deliveries":3`,
		forgive: func(said object) {
			if said["reason"] == "Unacknowledged message was deleted" {
				delete(said, "deliveries")
			}
		},
	},
	{
		what: "a message that reached max_deliver is done with",
		why:  "In the info of the reference server it holds the ack floor back until a later message is acknowledged.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"storage":"memory"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","ack_wait":1000000000,"max_deliver":2}}
			pub s.a x
			next S.c {"batch":2,"expires":5000000000}
			wait 10s
			api CONSUMER.INFO.S.c`,
		reference: `"ack_floor":{"consumer_seq":0`, weir: `"ack_floor":{"consumer_seq":2`,
		forgive: func(said object) {
			if config, ok := said["config"].(object); ok && config["max_deliver"] != nil && config["max_deliver"] != -1.0 {
				delete(said, "ack_floor")
			}
		},
	},
	{
		what: "a message that is refused for the last time is done with at once",
		why:  "The reference server notices only when somebody asks for messages again, and reports it then.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","max_deliver":1}}
			pub s.a x
			next S.c {"no_wait":true}
			ack -NAK
			api CONSUMER.INFO.S.c`,
		reference: `"num_ack_pending":1`, weir: `"num_ack_pending":0`, // random sequences acknowledge the last delivery instead
		explains: func(s *sequence, want, got []delivery) bool { // an update can make a past delivery the last one
			return s.lastStepHas(`"max_deliver":1`) && backlog(want, "max_deliver") > backlog(got, "max_deliver")
		},
	},
	{
		what: "a late acknowledgement counts with every policy",
		why: "A message that reached max_deliver is kept in a stream with interest retention until it is acknowledged after all. With ack " +
			"policy all the reference server does not take that acknowledgement, and keeps it for ever.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"retention":"interest"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"all","max_deliver":1,"ack_wait":1000000000}}
			pub s.a x
			next S.c {"no_wait":true}
			wait 5s
			pub $JS.ACK.S.c.1.1.1.1.0 +ACK
			api STREAM.INFO.S`,
		reference: `"messages":1`, weir: `"messages":0`, // random sequences have such consumers only in streams that keep all
		forgive: func(said object) {
			if config, ok := said["config"].(object); ok && config["ack_policy"] == "all" && config["max_deliver"] != -1.0 {
				delete(said, "num_redelivered")
			}
		},
	},
	{
		what: "an unacknowledged message keeps a consumer for one ack_wait",
		why: "The inactive threshold counts from the time up to which a client may have worked on a message. The reference server adds " +
			"ack_wait again when that is over.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","inactive_threshold":53000000000}}
			pub s.a x
			next S.c {"no_wait":true}
			wait 100s`,
		reference: "", weir: `CONSUMER.DELETED.S.c`, // in random sequences such consumers have no threshold
	},
	{
		what: "messages that the filters no longer select are not delivered again",
		why:  "After an update of the filters the reference server goes on to deliver what was delivered before and not acknowledged.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","filter_subject":"s.a"}}
			pub s.a x
			next S.c {"no_wait":true}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","filter_subject":"s.b"}}
			wait 40s
			next S.c {"no_wait":true}`,
		reference: `$JS.ACK.S.c.2.1.2`, weir: `404 No Messages`, // in random sequences consumers keep their filters
	},
	{
		what: "an update removes no more than its limits ask for",
		why: "Where an update lowers the limit per subject and that of the stream, the reference server removes the oldest messages of the " +
			"stream first, also if those of the subjects made room enough.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"storage":"memory"}
			pub s.a x
			pub s.b x
			pub s.b x
			api STREAM.UPDATE.S {"name":"S","subjects":["s.>"],"storage":"memory","max_msgs":2,"max_msgs_per_subject":1}
			api STREAM.INFO.S`,
		reference: `"messages":1`, weir: `"messages":2`, // random updates leave the limit per subject alone
	},
	{
		what: "an update that leaves a consumer paused reports no pause",
		why:  "The reference server reports one with each update of a consumer that is paused.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c"}}
			api CONSUMER.PAUSE.S.c {"pause_until":"2000-01-01T01:00:00Z"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","max_batch":2}}`,
		reference: "CONSUMER.PAUSE.S.c", weir: `"paused":true`,
	},
	{
		what:      "a mirror says at once that its origin is not there",
		why:       "The reference server looks for it a little later. Only then does its info show the error, and the filters.",
		script:    `api STREAM.CREATE.M {"name":"M","mirror":{"name":"S"}}`,
		reference: "", weir: `"description":"stream not found"`,
		forgive: func(said object) {
			if said["lag"] != nil {
				delete(said, "error")
			}
			if mirror, ok := said["mirror"].(object); ok && said["did_create"] != nil {
				delete(mirror, "filter_subject")
				delete(mirror, "subject_transforms")
			}
		},
	},
	{
		what: "what the server adds to a schedule does not count for max_msg_size",
		why:  "The reference server refuses a schedule that fits because of the field for roll-ups that it adds itself.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"allow_msg_schedules":true,"max_msg_size":80}
			pub s.a [Nats-Schedule: @every 13s][Nats-Schedule-Target: s.b] 1234567890`,
		reference: `"err_code":10054`, weir: `"seq":1`, // random streams with schedules have no such limit
	},
	{
		what: "a refused message counts for the flow of a fast batch",
		why: "Where a batch goes on after a refused message, a publisher that waits for the acknowledgement of what it sent would wait for " +
			"ever at the reference server.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"allow_batched":true}
			fast f.1.ok.1.0 s.a x
			fast f.1.ok.2.1 s.a [Nats-Expected-Stream: T] x`,
		reference: "", weir: `{"type":"ack","seq":2,"msgs":1}`, // random streams with batches refuse none because of limits
	},
	{
		what: "messages that an update of the filters lets in are delivered at once",
		why:  "The reference server pushes them only when the next message is stored.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			sub to
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","filter_subjects":["s.b","s.c"],"deliver_subject":"to"}}
			pub s.a x
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","filter_subjects":["s.a","s.b"],"deliver_subject":"to"}}`,
		reference: "", weir: `$JS.ACK.S.c.1.1.1`, // as above
	},
	{
		what: "a purge reports every delivery that it ends",
		why: "Whether the reference server reports deliveries that a purge or roll-up ends depends on the kind of storage, and on how many " +
			"messages were removed.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}
			pub s.a x
			pub s.a x
			next S.c {"no_wait":true,"batch":2}
			api STREAM.PURGE.S {"filter":"s.a"}`,
		reference: "", weir: `Unacknowledged message was deleted`, // random sequences do not compare these reports
	},
	{
		what: "the time until an acknowledgement counts from the delivery",
		why:  "The reference server forgets when it delivered a message that is refused with a delay, and reports times below zero.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","ack_wait":3000000000,"sample_freq":"100"}}
			pub s.a x
			next S.c {"no_wait":true}
			ack -NAK {"delay":7000000000}
			ack +ACK`,
		reference: `"ack_time":-`, weir: `"ack_time":1`, // random sequences do not compare it after such a delay
	},
	{
		what: "a negative sample_freq is refused with a reason",
		why:  "The reference server has the same error code, but prints a nil error.",
		script: `api STREAM.CREATE.S {"name":"S"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"name":"c","sample_freq":"-1"}}`,
		reference: `nil`, weir: `must not be negative`,
		forgive: func(said object) {
			if text, _ := said["description"].(string); said["err_code"] == 10095.0 && !strings.Contains(text, "parsing") {
				delete(said, "description")
			}
		},
	},
	{
		what:      "a stream may not capture the deliveries of its external source",
		why:       "The reference server compares the deliver prefix with the subjects of local sources, but not with the stream's own.",
		script:    `api STREAM.CREATE.S {"name":"S","subjects":["d.>"],"sources":[{"name":"O","external":{"api":"other","deliver":"d"}}]}`,
		reference: `did_create`, weir: `"err_code":10022`, // random prefixes lie outside of all streams
	},
	{
		what: "a deliver subject may be a subject of JetStream",
		why:  "The reference server refuses it for every client. Weir checks the deliver subject against the client's permissions.",
		script: `api STREAM.CREATE.S {"name":"S"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","deliver_subject":"$JS.EVENT.x"}}`,
		reference: `"err_code":10112`, weir: `"num_pending":0`, // random deliver subjects lie outside of $JS
	},
	{
		what: "a message ends in time although there is no room for its delete marker",
		why: "The reference server keeps a message for ever whose marker finds no room in a stream that discards new messages: what was " +
			"to be gone stays, and the stream stays full.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"storage":"memory","max_age":7000000000,"max_msgs":1,"discard":"new","subject_delete_marker_ttl":3000000000}
			pub s.a x
			wait 100s
			api STREAM.INFO.S`,
		reference: `"messages":1`, weir: `"messages":0`,
		avoid: func(stream object) {
			if stream["subject_delete_marker_ttl"] != nil {
				delete(stream, "discard")
				delete(stream, "max_msg_size")
			}
		},
	},
}

// avoidDifferences changes the configuration of a stream so that no known difference shows.
func avoidDifferences(stream object) {
	for _, d := range differences {
		if d.avoid != nil {
			d.avoid(stream)
		}
	}
}

// ignored are the members that no comparison looks at: random names, what depends on the moment, and those of the table.
var ignored = func() []string {
	names := []string{"id", "timestamp", "active", "pinned_id", "pinned_client_id"}
	for _, d := range differences {
		names = append(names, d.ignore...)
	}
	return names
}()

// TestDifferencesAreStillThere fails for a difference that is gone: then it leaves the table, and random sequences look there too.
func TestDifferencesAreStillThere(t *testing.T) {
	gate.Only(t, "tries many cases")

	for _, d := range differences {
		t.Run(d.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startPair(t)
				defer p.reference.close()
				p.send(receiver, "SUB in in\r\n")
				want, got := p.run(t, d.script)
				if d.reference == "" && !d.racy && shows(want, d.weir) || d.reference != "" && (!shows(want, d.reference) || shows(got, d.reference)) || d.weir != "" && !shows(got, d.weir) {
					t.Errorf("expected %q of the reference server and %q of Weir", d.reference, d.weir)
				}
			})
		})
	}
}

func shows(all []delivery, text string) bool {
	for _, d := range all {
		if strings.Contains(d.String(), text) {
			return true
		}
	}
	return false
}
