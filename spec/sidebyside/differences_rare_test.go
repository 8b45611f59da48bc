package sidebyside

import (
	"slices"
	"strings"

	"weir/model/jsapi"
)

// rareDifferences are the rows of the table of differences that only thousands of random sequences show.
var rareDifferences = []difference{
	{
		what: "a consumer with the ack policy flow_control always has a heartbeat of one second",
		why:  "The reference server keeps a heartbeat of up to a minute, and refuses any other. Weir replaces the heartbeat, as 2.15.3 did.",
		script: `api STREAM.CREATE.S {"name":"S"}
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"name":"c","ack_policy":"flow_control","deliver_subject":"to","idle_heartbeat":5}}`,
		reference: "heartbeat needs to be between", weir: `"idle_heartbeat":1000000000`,
		explains: func(s *sequence, want, _ []delivery) bool {
			return s.lastStepHas(`"ack_policy":"flow_control"`) && shows(want, "heartbeat needs to be between")
		},
	},
	{
		what: "a changed source does not copy a message again",
		why:  "The reference server takes a source with another filter for a new source, and stores the messages of both filters twice.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			api STREAM.CREATE.T {"name":"T","sources":[{"name":"S","filter_subject":"s.*"}]}
			pub s.a x
			wait 20s
			api STREAM.UPDATE.T {"name":"T","sources":[{"name":"S","filter_subject":"s.a"}]}
			wait 20s
			api STREAM.INFO.T`,
		reference: `"messages":2`, weir: `"messages":1`,
		explains: func(s *sequence, want, got []delivery) bool {
			// The answer must be the first about the copy since its update, and Weir must have read the origin to its end.
			for _, earlier := range slices.Backward(s.steps[:len(s.steps)-1]) {
				if strings.Contains(earlier.text, "."+s.name+"T ") {
					updated := strings.Contains(earlier.text, "STREAM.UPDATE.") && s.lastStepHas("STREAM.INFO."+s.name+"T ")
					return updated && shows(got, `"lag":0`) && messagesIn(got) > 0 && messagesIn(got) < messagesIn(want)
				}
			}
			return false
		},
	},
	{
		what: "a message that reached max_deliver and survives a purge still counts as redelivered",
		why:  "Any purge clears the reference server's counts of deliveries if nothing is pending.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			sub to
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","deliver_subject":"to","max_deliver":2}}
			pub s.a x
			wait 100s
			api STREAM.PURGE.S {"keep":1}
			api CONSUMER.INFO.S.c`,
		reference: `"num_redelivered":0`, weir: `"num_redelivered":1`,
		explains: func(s *sequence, want, got []delivery) bool {
			return slices.ContainsFunc(s.steps, step.purges) && backlog(want, "max_deliver") == backlog(got, "max_deliver") &&
				redelivered(want) < redelivered(got)
		},
	},
	{
		what: "an update of a stream of all subjects is answered once",
		why:  "Such a stream also stores the request. If that drops no_ack, the reference server acknowledges it like a message too.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":[">"],"no_ack":true}
			api STREAM.UPDATE.S {"name":"S","subjects":["u.>"]}`,
		reference: `"seq":`, weir: "stream_update_response",
		explains: func(s *sequence, want, got []delivery) bool {
			return s.capturedAll() && s.lastStepHas("STREAM.UPDATE") && len(want) == len(got)+1 && shows(want, `"seq":`)
		},
	},
	{
		what: "the deletion of a stream of all subjects is always reported",
		why:  "The reference server omits the advisory about every other time.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":[">"],"no_ack":true}
			api STREAM.DELETE.S`,
		weir: "STREAM.DELETED.S", racy: true,
		explains: func(s *sequence, want, got []delivery) bool {
			return s.capturedAll() && s.lastStepHas("STREAM.DELETE") && len(want) == len(got)-1 && !shows(want, "STREAM.DELETED")
		},
	},
	{
		what: "the count of pending messages is exact while limits remove messages",
		why: "When an atomic batch makes a limit remove a message, the reference server's consumer goes on while the batch is " +
			"still being stored. Its count then differs between runs of the same sequence.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"max_msgs":2,"allow_atomic":true}
			sub to
			api CONSUMER.CREATE.S.c {"stream_name":"S","config":{"durable_name":"c","ack_policy":"explicit","deliver_subject":"to","max_ack_pending":1}}
			pub s.a x
			pub s.a x
			pub s.a [Nats-Batch-Id: b][Nats-Batch-Sequence: 1][Nats-Batch-Commit: 1] x`,
		weir: `.1" header`, racy: true,
		explains: func(s *sequence, want, got []delivery) bool {
			w, g := ackReplies(want), ackReplies(got)
			limited := s.someStepHas(`"max_msgs`) || s.someStepHas(`"max_bytes":`)
			during := s.lastStepHas("Nats-Batch-Commit")
			alike := func(a, b jsapi.AckReply) bool {
				near := during || max(a.Pending, b.Pending)-min(a.Pending, b.Pending) <= 1
				return near && a.Consumer == b.Consumer && a.StreamSeq == b.StreamSeq && a.ConsumerSeq == b.ConsumerSeq && a.Delivered == b.Delivered
			}
			samePending := slices.EqualFunc(w, g, func(a, b jsapi.AckReply) bool { return a.Pending == b.Pending })
			return limited && s.someStepHas("Nats-Batch-Commit") && len(want) == len(got) && slices.EqualFunc(w, g, alike) && !samePending
		},
	},
}

func (s *sequence) someStepHas(text string) bool {
	return slices.ContainsFunc(s.steps, func(p step) bool { return strings.Contains(p.text, text) })
}

// capturedAll reports whether a stream was given all subjects.
func (s *sequence) capturedAll() bool { return s.someStepHas(`"subjects":["\u003e"]`) }

// messagesIn adds up the messages of the streams in the replies.
func messagesIn(replies []delivery) (sum float64) {
	for _, d := range replies {
		forgive(decoded(d.body), func(said object) {
			count, _ := said["messages"].(float64)
			sum += count
		})
	}
	return sum
}

// redelivered adds up num_redelivered of those consumers in the replies that have max_deliver.
func redelivered(replies []delivery) (sum float64) {
	for _, d := range replies {
		forgive(decoded(d.body), func(said object) {
			if config, ok := said["config"].(object); ok && config["max_deliver"] != -1.0 {
				count, _ := said["num_redelivered"].(float64)
				sum += count
			}
		})
	}
	return sum
}
