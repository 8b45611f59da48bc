package sidebyside

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// changingKinds are the sequences in which streams are restored, and copies and retention are updated.
var changingKinds = []kind{
	{
		// The reference server restores no message below first_seq.
		name: "restores", stream: object{"first_seq": nil},
		actions: []func(*sequence){(*sequence).publish, (*sequence).pull, (*sequence).putConsumer, (*sequence).restoreStream},
	},
	{
		name: "retention", begin: (*sequence).wantEverything,
		actions: []func(*sequence){(*sequence).publish, (*sequence).putConsumer, (*sequence).switchRetention},
	},
	{
		name: "copies", stream: object{"max_age": nil, "allow_msg_ttl": nil, "subject_delete_marker_ttl": nil, "first_seq": nil, "max_bytes": nil},
		begin: func(s *sequence) {
			s.marks = true // the reference server begins to copy a little later
			s.copyStream()
		},
		actions: []func(*sequence){(*sequence).publish, (*sequence).publish, (*sequence).updateSources, (*sequence).restoreCopy},
	},
}

// restoreStream replaces the stream by its backup, or by that of the other server.
func (s *sequence) restoreStream() {
	s.api("CONSUMER.LIST."+s.stream(), "")
	s.beforeRestore = consumersIn(s.answers)
	s.repeatedByRestore = s.repeatedByRestore || awaitsCumulativeAck(s.answers)
	s.take(step{text: s.stream(), restore: true, crosswise: pick(s, false, true)})
	s.api("CONSUMER.LIST."+s.stream(), "")
	s.api("STREAM.INFO."+s.stream(), `{"subjects_filter":">","deleted_details":true}`)
}

// wantEverything makes a consumer for all messages. What becomes of those that nobody wants is in the table of differences.
func (s *sequence) wantEverything() {
	config := object{"durable_name": "all", "ack_policy": "explicit"}
	s.api("CONSUMER.CREATE."+s.stream()+".all", encode(object{"stream_name": s.stream(), "config": config}))
	if s.retention == "limits" && !s.orderly {
		s.retention = "interest" // from now on the stream may have either
	}
}

// switchRetention asks for any retention. Only limits and interest can replace each other.
func (s *sequence) switchRetention() {
	if s.orderly {
		return
	}
	switched := *s.kind
	switched.stream = object{"retention": pick(s, "limits", "limits", "interest", "interest", "workqueue")}
	s.kind = &switched
	s.update()
}

// updateSources gives the stream that takes a part of the other one another part, or none.
func (s *sequence) updateSources() {
	all := []any{
		object{"name": s.stream(), "filter_subject": s.filter},
		object{"name": s.stream(), "filter_subject": s.name + ".c"},
		object{"name": s.stream(), "subject_transforms": []any{object{"src": s.name + ".b.*", "dest": "t" + s.name + ".$1"}}},
	}
	config := object{"name": s.name + "T", "subjects": []string{"own" + s.name}, "sources": []any{pick(s, all...)}}
	if pick(s, false, false, true) {
		delete(config, "sources")
	}
	s.wait(20 * time.Second)
	s.api("STREAM.UPDATE."+s.name+"T", encode(config))
	s.askCopies()
}

func (s *sequence) restoreCopy() {
	s.wait(20 * time.Second)
	// Given the other server's backup, the reference server takes a source for recreated, as the headers name another identity.
	s.take(pick(s, step{text: s.name + "T", restore: true}, step{text: s.name + "M", restore: true, crosswise: pick(s, false, true)}))
	s.askCopies()
}

// softenRestored hides how restored streams differ without consequence.
func softenRestored(said object) {
	// Weir creates a stream when the restore begins, the reference server when it ends.
	delete(said, "created")
	// The reference server forgets when a message that is gone was stored, and that a stream has never had one.
	delete(said, "last_ts")
	if said["last_seq"] == 0.0 {
		delete(said, "first_seq")
	}
}

func (s *sequence) restored() bool {
	return slices.ContainsFunc(s.steps, func(taken step) bool { return taken.restore })
}

// consumersIn describes the configuration and progress of the consumers in an answer to CONSUMER.LIST.
func consumersIn(answer []delivery) (all string) {
	for _, d := range answer {
		body, _ := decoded(d.body).(object)
		consumers, _ := body["consumers"].(list)
		for _, c := range consumers {
			c := c.(object)
			config := maps.Clone(c["config"].(object))
			delete(config, "metadata") // it names the server
			all += text(list{config, c["delivered"].(object)["consumer_seq"], c["num_ack_pending"], c["num_pending"]})
		}
	}
	return all
}

// awaitsCumulativeAck reports whether an answer to CONSUMER.LIST has a consumer with the ack policy "all" and pending messages.
func awaitsCumulativeAck(answer []delivery) (awaits bool) {
	for _, d := range answer {
		body, _ := decoded(d.body).(object)
		consumers, _ := body["consumers"].(list)
		for _, c := range consumers {
			c := c.(object)
			awaits = awaits || c["config"].(object)["ack_policy"] == "all" && c["num_ack_pending"] != 0.0
		}
	}
	return awaits
}

// timeOf returns the time of an info.
func timeOf(d delivery) time.Time {
	body, _ := decoded(d.body).(object)
	at, _ := time.Parse(time.RFC3339Nano, fmt.Sprint(body["ts"]))
	return at
}

// restoreDifferences concern restored streams.
var restoreDifferences = []difference{
	{
		what: "a restored consumer is as it was",
		why:  "After its own backup and restore, the reference server sometimes has a consumer's earlier configuration, or none of its deliveries.",
		script: `api STREAM.CREATE.S {"name":"S"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit"}}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","max_batch":2}}
			restore S
			api CONSUMER.INFO.S.c`,
		weir: `"max_batch":2`, racy: true,
		explains: func(s *sequence, want, got []delivery) bool {
			switch {
			case s.steps[len(s.steps)-1].restore:
				return len(got) == 0 && shows(want, "$JS.ACK.") // it delivers them again at once
			case s.restored() && s.lastStepHas("CONSUMER.CREATE") && len(want) == 1 && len(got) == 1:
				// It answers the first update with the info that it had when it restored the consumer.
				return timeOf(want[0]).Before(timeOf(got[0]).Add(-time.Millisecond)) && !shows(want, `"error"`)
			}
			if len(s.steps) < 2 || !s.steps[len(s.steps)-2].restore || consumersIn(want) == consumersIn(got) {
				return false
			}
			// Given the reference server's backup, Weir has what is wrong in that.
			return consumersIn(got) == s.beforeRestore || s.steps[len(s.steps)-2].crosswise && consumersIn(want) == s.beforeRestore
		},
	},
	{
		what: "a message that reached max_deliver survives the restore of a stream with interest retention",
		why: "The reference server removes such a message if the ack floor in the backup has passed it. In its own backups, it takes a " +
			"later ack to move that floor. Weir's backups have the floor that both servers report.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"retention":"interest"}
			sub to
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","deliver_subject":"to","max_deliver":2}}
			pub s.a x
			wait 100s
			pub s.a y
			pub $JS.ACK.S.c.1.2.3.1.0 +ACK
			restore S
			api STREAM.INFO.S`,
		reference: `"messages":0`, weir: `"messages":1`,
		explains: func(s *sequence, want, got []delivery) bool {
			justRestored := len(s.steps) >= 2 && s.steps[len(s.steps)-2].restore
			sameProgress := consumersIn(want) == consumersIn(got)
			return justRestored && s.retention == "interest" && sameProgress && redelivered(want) < redelivered(got)
		},
	},
	{
		what: "the sample of an ack after a restore counts from the delivery",
		why:  "The reference server's backup can have another time for a pending delivery, because it stores such times in whole seconds.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","sample_freq":"100"}}
			pub s.a x
			next S.c {"no_wait":true}
			restore S
			ack +ACK`,
		weir: `"ack_time":35000`, racy: true, // seven pauses; random sequences do not compare it after a restore
	},
	{
		what: "a restore repeats the pending messages under the ack policy all",
		why:  "The reader may never have got them. The reference server goes on with newer messages, whose ack then covers the pending ones.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"all"}}
			pub s.a x
			pub s.a y
			next S.c {"no_wait":true}
			restore S
			next S.c {"no_wait":true}`,
		weir: "$JS.ACK.S.c.2.1.", racy: true,
		explains: func(s *sequence, _, _ []delivery) bool { return s.repeatedByRestore },
	},
}
