package sidebyside

// limitDifferences concern streams that are full.
var limitDifferences = []difference{
	{
		what: "a message counts against a limit with its size less what it removes",
		why: "The reference server ignores what a rollup removes, and what a smaller replaced message frees. It so refuses even the write that " +
			"deletes an object from a full store.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"max_msgs":1,"discard":"new","allow_rollup_hdrs":true}
			pub s.a x
			pub s.a [Nats-Rollup: sub] x`,
		reference: "maximum messages exceeded", weir: `"seq":2`,
		explains: func(s *sequence, want, got []delivery) bool {
			displaces := s.lastStepHas("Nats-Rollup") || s.someStepHas(`"max_msgs_per_subject"`)
			return displaces && onlyReferenceIsFull(want, got)
		},
	},
	{
		what: "a key of a full bucket can be deleted",
		why:  "The reference server refuses a delete marker that has no room, so that clients cannot remove the keys that fill the bucket.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"max_bytes":50,"discard":"new","max_msgs_per_subject":5}
			pub s.a x
			pub s.a [KV-Operation: DEL]`,
		reference: "maximum bytes exceeded", weir: `"seq":2`, // the row above explains this too
	},
	{
		what: "the metadata of an upload is refused if chunks of the upload are missing",
		why: "Clients send the metadata before they have the acks of the chunks. If a chunk is refused, the reference server lets the metadata " +
			"replace that of the previous version, which is then lost.",
		script: `api STREAM.CREATE.OBJ_O {"name":"OBJ_O","subjects":["$O.O.C.>","$O.O.M.>"],"discard":"new","allow_rollup_hdrs":true}
			pub $O.O.M.bmFtZQ== [Nats-Rollup: sub] {"name":"name","bucket":"O","nuid":"0","size":0,"chunks":0}
			pub $O.O.C.1 piece
			pub $O.O.M.bmFtZQ== [Nats-Rollup: sub] {"name":"name","bucket":"O","nuid":"1","size":10,"chunks":2}`,
		reference: `"seq":3`, weir: "chunks of the object are missing",
	},
	{
		what: "metadata is refused if it names the chunks of a replaced version",
		why:  "Clients update the metadata that they have read without a condition. On the reference server, such an update can undo a put.",
		script: `api STREAM.CREATE.OBJ_O {"name":"OBJ_O","subjects":["$O.O.C.>","$O.O.M.>"],"discard":"new","allow_rollup_hdrs":true}
			pub $O.O.C.1 piece
			pub $O.O.M.bmFtZQ== [Nats-Rollup: sub] {"name":"name","bucket":"O","nuid":"1","size":5,"chunks":1}
			pub $O.O.M.bmFtZQ== [Nats-Rollup: sub] {"name":"name","bucket":"O","nuid":"2","size":0,"chunks":0}
			pub $O.O.M.bmFtZQ== [Nats-Rollup: sub] {"name":"name","bucket":"O","nuid":"1","size":5,"chunks":1}`,
		reference: `"seq":4`, weir: "the object was replaced or deleted meanwhile",
	},
	{
		what: "a purge of the chunks of an object is postponed while the object's metadata names them",
		why: "Clients purge the chunks of an upload whose last PubAck was lost. The reference server then has metadata without chunks, and no " +
			"readable version of the object.",
		script: `api STREAM.CREATE.OBJ_O {"name":"OBJ_O","subjects":["$O.O.C.>","$O.O.M.>"],"discard":"new","allow_rollup_hdrs":true}
			pub $O.O.C.1 piece
			pub $O.O.M.bmFtZQ== [Nats-Rollup: sub] {"name":"name","bucket":"O","nuid":"1","size":5,"chunks":1}
			api STREAM.PURGE.OBJ_O {"filter":"$O.O.C.1"}`,
		reference: `"purged":1`, weir: `"purged":0`,
	},
	{
		what: "limits and interest retention remove no pending schedule",
		why:  "The reference server acknowledges a schedule and then removes it like any message, so that it never fires.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"],"allow_msg_schedules":true,"retention":"interest"}
			pub s.a [Nats-Schedule: @every 13s][Nats-Schedule-Target: s.b] x
			api STREAM.INFO.S`,
		reference: `"messages":0`, weir: `"messages":1`, // random streams with schedules have neither
	},
	{
		what: "a new limit removes nothing from a sealed stream",
		why:  "The reference server enforces it, although a sealed stream is meant to keep its messages.",
		script: `api STREAM.CREATE.S {"name":"S","subjects":["s.>"]}
			pub s.a x
			pub s.a y
			api STREAM.UPDATE.S {"name":"S","subjects":["s.>"],"sealed":true,"max_msgs_per_subject":1}
			api STREAM.INFO.S`,
		reference: `"messages":1`, weir: `"messages":2`, // random sequences change no limit of a sealed stream with messages
	},
	{
		what: "a sealed stream cannot change to interest retention",
		why:  "The reference server accepts the change, and then removes the messages that no consumer needs.",
		script: `api STREAM.CREATE.S {"name":"S"}
			api STREAM.UPDATE.S {"name":"S","sealed":true,"retention":"interest"}`,
		reference: `"sealed":true`, weir: `cannot change to interest retention`,
		explains: func(_ *sequence, _, got []delivery) bool { return shows(got, "cannot change to interest retention") },
	},
}

// onlyReferenceIsFull reports whether the reference server names a limit of the stream that Weir does not.
func onlyReferenceIsFull(want, got []delivery) bool {
	for _, limit := range []string{"maximum messages exceeded", "maximum bytes exceeded"} {
		if shows(want, limit) && !shows(got, limit) {
			return true
		}
	}
	return false
}
