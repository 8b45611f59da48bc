package sidebyside

import (
	"cmp"
	"slices"
	"strings"

	"weir/model/jsapi"
)

// orderDifferences are the rows of the table of differences that mostly concern who gets a message, and when.
var orderDifferences = []difference{
	{
		what: "requests of a priority group keep their order when one of them expires",
		why:  "The reference server moves the oldest waiting request to the end when it finds an expired one while it can serve none.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","priority_groups":["A"],"priority_policy":"overflow"}}
			pub s.a x
			next S.c {"group":"A","min_pending":2,"batch":5,"expires":20000000000}
			next S.c {"group":"A","min_pending":2,"batch":9,"expires":20000000000}
			next S.c {"group":"A","min_pending":2,"expires":1000000000}
			wait 2s
			pub s.a x
			wait 20s`,
		reference: `Nats-Pending-Messages: 8`, weir: `Nats-Pending-Messages: 4`, // random requests that may be passed over do not expire
	},
	{
		what: "a client that lost its pin learns so with the next message",
		why:  "The reference server lets its request wait until it reaches the head of the queue.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","priority_groups":["A"],"priority_policy":"pinned_client"}}
			next S.c {"group":"A","batch":2}
			next S.c {"group":"A","batch":2}
			pub s.a x
			api CONSUMER.UNPIN.S.c {"group":"A"}
			pub s.a x`,
		reference: "", weir: `423 Nats-Wrong-Pin-Id`, // where random pins expire, requests take one message
	},
	{
		what: "a purge that makes room under max_ack_pending lets the next message through",
		why:  "The reference server delivers it only when something else wakes the consumer.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			sub to
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","deliver_subject":"to","max_ack_pending":1}}
			pub s.a x
			pub s.b x
			api STREAM.PURGE.S {"filter":"s.a"}`,
		reference: "", weir: `$JS.ACK.S.c.1.2.2`,
		explains: func(s *sequence, want, got []delivery) bool {
			return s.bounded && s.steps[len(s.steps)-1].purges() && len(ackReplies(got)) > len(ackReplies(want))
		},
	},
	{
		what: "the id of a message that nobody wants stays in the duplicate window",
		why:  "With interest retention the reference server forgets it early, so that a repeated publish takes a second sequence.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"retention":"interest"}
			pub s.a [Nats-Msg-Id: 1] x
			api STREAM.UPDATE.S {"name":"S","subjects":["s.>"],"retention":"interest","duplicate_window":60000000000}
			pub s.a [Nats-Msg-Id: 1] x`,
		reference: `"seq":2`, weir: `"duplicate"`, // see drawID
	},
	{
		what: "a mirror does not answer reads of its origin",
		why:  "It may lack acknowledged messages, and reads are linearizable.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"allow_direct":true}
			api STREAM.CREATE.M {"name":"M","mirror":{"name":"S"}}
			pub s.a x
			wait 20s
			api STREAM.UPDATE.S {"name":"S","subjects":["s.>"]}
			api DIRECT.GET.S {"seq":1}`,
		reference: `Nats-Stream: M`, weir: `NATS/1.0 503`,
		explains: func(s *sequence, want, got []delivery) bool {
			direct := s.lastStepHas("DIRECT.GET")
			return s.copied && direct && (shows(want, "Nats-Stream: "+s.name+"M") || shows(want, "NATS/1.0 404") && shows(got, "NATS/1.0 503"))
		},
	},
	{
		what: "the pause of a deleted consumer does not end",
		why:  "The reference server reports its end all the same.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c"}}
			api CONSUMER.PAUSE.S.c {"pause_until":"2000-01-01T00:00:30Z"}
			api CONSUMER.DELETE.S.c
			wait 40s`,
		reference: `"paused":false`, // see expectsNoReport
	},
	{
		what: "the time until a late acknowledgement counts from the delivery",
		why:  "The reference server counts from the end of the ack wait.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","ack_wait":3000000000,"sample_freq":"100"}}
			pub s.a x
			pub s.a x
			next S.c {"no_wait":true,"batch":2}
			wait 4s
			ack +ACK`,
		reference: `"ack_time":1`, weir: `"ack_time":4`, // see sequence.ack
	},
	{
		what: "an update can turn sampling off",
		why:  "The reference server goes on with the former sample_freq if the new configuration has none.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","sample_freq":"100"}}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}
			pub s.a x
			next S.c {"no_wait":true}
			ack +ACK`,
		reference: `METRIC.CONSUMER.ACK`, // random updates keep it
	},
	{
		what: "a consumer with several filters stops counting purged messages",
		why:  "The reference server can miss a purge of messages that such a consumer selects, and goes on counting them as pending.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"storage":"memory"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","filter_subjects":["s.a.*","s.*"]}}
			pub s.b.x x
			pub s.a.x x
			next S.c
			api STREAM.PURGE.S {"filter":"s.*.x"}
			api CONSUMER.INFO.S.c`,
		reference: `"num_ack_pending":1`, weir: `"num_ack_pending":0`,
		explains: func(s *sequence, want, got []delivery) bool {
			w, g := ackReplies(want), ackReplies(got)
			counts := backlog(want, "filter_subjects") > backlog(got, "filter_subjects") ||
				len(w) > 0 && len(g) > 0 && w[0].Consumer == "c3" && w[0].StreamSeq == g[0].StreamSeq && w[0].Pending > g[0].Pending
			endsLater := s.waited() && len(want) >= len(got) && // Weir may report the removal in the same step
				(shows(want, "MSG_TERMINATED."+s.stream()+".c3") || shows(want, "MAX_DELIVERIES."+s.stream()+".c3"))
			return slices.ContainsFunc(s.steps, step.purges) && (counts || endsLater)
		},
	},
	{
		what: "an update leaves an empty destination of republish empty",
		why:  "The reference server replaces it by a wildcard in an update, though not at creation, and so accepts a cycle.",
		script: `api STREAM.CREATE.S {"name":"S"}
			api STREAM.UPDATE.S {"name":"S","republish":{}}`,
		reference: `"dest":"\u003e"`, weir: `"dest":""`, // random configurations name a destination
	},
	{
		what: "a request without a batch size expires with one message missing",
		why:  "Both servers would deliver one message to it, but the reference server reports that none is missing.",
		script: `api STREAM.CREATE.S {"name":"S"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c"}}
			next S.c {"expires":1000000000}
			wait 2s`,
		reference: `Nats-Pending-Messages: 0`, weir: `Nats-Pending-Messages: 1`, // random requests name a size
	},
	{
		what: "a request without a batch size is refused with one message missing",
		why:  "As at its expiry: the request is for one message in both servers, and that message was not delivered.",
		script: `api STREAM.CREATE.S {"name":"S"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c"}}
			pub S x
			next S.c {"no_wait":true,"max_bytes":10}`,
		reference: `Nats-Pending-Messages: 0`, weir: `Nats-Pending-Messages: 1`,
	},
	{
		what: "a consumer with several filters that starts at a time skips nothing",
		why:  "The reference server skips to the first match of one filter, over messages of a filter that also has earlier matches.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"storage":"memory"}
			pub s.c x
			wait 20s
			pub s.b x
			pub s.b.x x
			pub s.a.y x
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"name":"c","filter_subjects":["s.*.x","s.*"],"deliver_policy":"by_start_time","opt_start_time":"2000-01-01T00:00:10Z"}}`,
		reference: `"num_pending":1`, weir: `"num_pending":2`,
		explains: func(s *sequence, want, got []delivery) bool {
			return s.lastStepHas("opt_start_time") && backlog(want, "filter_subjects") < backlog(got, "filter_subjects")
		},
	},
	{
		what: "a schedule samples what an earlier schedule has just published",
		why:  "The reference server fires schedules that are due within a moment together, and reads all of their sources first.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"allow_msg_schedules":true}
			pub s.p [Nats-Schedule: @at 2000-01-01T00:00:01.1Z][Nats-Schedule-Target: s.a] new
			pub s.q [Nats-Schedule: @at 2000-01-01T00:00:01.2Z][Nats-Schedule-Target: s.b][Nats-Schedule-Source: s.a] own
			wait 5s
			api STREAM.MSG.GET.S {"last_by_subj":"s.b"}`,
		reference: `"data":"b3du"`, weir: `"data":"bmV3"`, // random schedules do not sample the targets of others
	},
	{
		what: "of several mistakes in sources, one that needs no other stream is reported first",
		why:  "The reference server compares each source with its origin before it validates the next, and checks external prefixes last.",
		script: `api STREAM.CREATE.S {"name":"S","max_msg_size":100}
			api STREAM.CREATE.T {"name":"T","max_msg_size":50,"sources":[{"name":"S"},{"name":"a.b"}]}`,
		reference: `"err_code":10046`, weir: `"err_code":10141`,
		explains: func(_ *sequence, want, got []delivery) bool {
			return shows(want, `"err_code":10046`) && shows(got, `"err_code":1014`)
		},
	},
	{
		what: "a stream of counters cannot be given delete markers",
		why: "The reference server accepts them in a new stream. But it then refuses that configuration in an update and at its next start, " +
			"and a marker makes its counter refuse increments.",
		script:    `api STREAM.CREATE.S {"name":"S","allow_msg_counter":true,"subject_delete_marker_ttl":1000000000}`,
		reference: `"allow_msg_ttl":true`, weir: `cannot use message TTLs`,
		explains: func(s *sequence, _, _ []delivery) bool {
			return s.lastStepHas("allow_msg_counter") && s.lastStepHas("subject_delete_marker_ttl")
		},
	},
	{
		what: "a sealed stream accepts the configuration that it reports",
		why:  "Sealing sets the discard policy to new, which the reference server then refuses beside counters and schedules.",
		script: `api STREAM.CREATE.S {"name":"S","allow_msg_counter":true}
			api STREAM.UPDATE.S {"name":"S","allow_msg_counter":true,"sealed":true}
			api STREAM.UPDATE.S {"name":"S","allow_msg_counter":true,"sealed":true,"discard":"new","deny_delete":true,"deny_purge":true}`,
		reference: `cannot use discard new`, weir: `"sealed":true`,
		explains: func(s *sequence, want, _ []delivery) bool {
			overridden := shows(want, "cannot use discard new") || shows(want, "roll-ups are disabled")
			return s.lastStepHas("STREAM.UPDATE") && s.lastStepHas(`"sealed":true`) && overridden
		},
	},
	{
		what: "a delivery that is overdue under a shortened ack wait is repeated at once",
		why:  "Both servers apply the new wait to earlier deliveries, but the reference server looks at them 100 ms after the update.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			sub to
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","deliver_subject":"to"}}
			pub s.a x
			wait 4s
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","deliver_subject":"to","ack_wait":3000000000}}`,
		reference: "", weir: `$JS.ACK.S.c.2.1.2`,
		explains: func(s *sequence, want, got []delivery) bool {
			g := ackReplies(got)
			other := func(r jsapi.AckReply) bool {
				return r.Delivered == 1 || !s.lastStepHas("CONSUMER.CREATE."+r.Stream+"."+r.Consumer)
			}
			return (s.lastStepHas("ack_wait") || s.lastStepHas("backoff")) && len(want) == 0 && len(g) == len(got) && !slices.ContainsFunc(g, other)
		},
	},
	{
		what: "a later backoff step of 0 is stored as one nanosecond",
		why:  "Both servers redeliver at once after it. In logs of Weir a wait of 0 has always meant that there is no timer.",
		script: `api STREAM.CREATE.S {"name":"S"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","backoff":[1000000000,0]}}`,
		reference: `"backoff":[1000000000,0]`, weir: `"backoff":[1000000000,1]`, // random steps are not 0
	},
	{
		what: "a later backoff step of 0 is refused in pedantic mode",
		why:  "It would be corrected, as above.",
		script: `api STREAM.CREATE.S {"name":"S"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","pedantic":true,"config":{"durable_name":"c","ack_policy":"explicit","ack_wait":1000000000,"backoff":[1000000000,0]}}`,
		reference: `"backoff":[1000000000,0]`, weir: "must not be zero",
	},
	{
		what: "beside a request with max_bytes, requests get a backlog in runs",
		why:  "The reference server lets them take turns message by message, which would cost Weir a sync for each.",
		script: `api STREAM.CREATE.S {"name":"S"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","pause_until":"2000-01-01T00:00:05Z"}}
			next S.c {"batch":2,"max_bytes":1000}
			next S.c {"batch":2}
			pub S x
			pub S x
			pub S xxxxxxxxxxx
			pub S x
			wait 10s`,
		reference: "Nats-Pending-Bytes: 910", weir: "Nats-Pending-Bytes: 920",
		explains: func(s *sequence, want, got []delivery) bool {
			w := ackReplies(want)
			same := func(a, b jsapi.AckReply) bool { return a.Consumer == b.Consumer && a.StreamSeq == b.StreamSeq }
			return slices.EqualFunc(w, ackReplies(got), same) && s.mayComeInRuns(w)
		},
	},
}

// mayComeInRuns reports whether several of the deliveries are from one consumer that has had several requests, one of them with max_bytes.
func (s *sequence) mayComeInRuns(replies []jsapi.AckReply) bool {
	for i, r := range replies {
		if i == 0 || r.Consumer != replies[i-1].Consumer {
			continue
		}
		requests, bounded := 0, false
		for _, earlier := range s.steps {
			if strings.Contains(earlier.text, "MSG.NEXT."+r.Stream+"."+r.Consumer) {
				requests++
				bounded = bounded || strings.Contains(earlier.text, "max_bytes")
			}
		}
		if requests > 1 && bounded {
			return true
		}
	}
	return false
}

func (s *sequence) lastStepHas(text string) bool {
	return strings.Contains(s.steps[len(s.steps)-1].text, text)
}

// ackReplies returns the ack reply subjects of the deliveries, by consumer and consumer sequence.
func ackReplies(all []delivery) (replies []jsapi.AckReply) {
	for _, d := range all {
		if r, ok := jsapi.ParseAckReply(d.reply); ok {
			replies = append(replies, r)
		}
	}
	slices.SortFunc(replies, func(a, b jsapi.AckReply) int {
		return cmp.Or(cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.ConsumerSeq, b.ConsumerSeq))
	})
	return replies
}

// backlog adds up the pending and the unacknowledged messages of those consumers in the replies that have an option.
func backlog(replies []delivery, option string) (sum float64) {
	for _, d := range replies {
		forgive(decoded(d.body), func(said object) {
			if config, ok := said["config"].(object); ok && config[option] != nil {
				pending, _ := said["num_pending"].(float64)
				unacked, _ := said["num_ack_pending"].(float64)
				sum += pending + unacked
			}
		})
	}
	return sum
}
