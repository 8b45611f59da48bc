// Package leafqueue carries acknowledged MQTT messages across the links between Weir systems, exactly once and in order.
// That holds for durable messages, which a stream or a persistent session at the far end has asked for, and until they expire.
//
// A typical user has sites with sensors, each with a small server that dials a central hub over a poor connection. A sensor publishes a
// reading, gets its PUBACK from the site, and forgets the reading. The site must then get it into the hub's stream once, even if the
// connection is down for a week, and whichever servers crash on the way:
//
//	sensor --> queue at the site --> sender ==link==> receiver --> stream and MQTT sessions at the hub
//	           deletes the reading <------------ack-------------- have committed the reading
//
// # Terms
//
// A system is a single server or a cluster. A link is a leaf connection between two systems, of which one is the leaf node (or spoke) and
// the other its hub. Each system keeps a queue of messages for the other. This package is the code at each end of a link. It sends the
// messages of its own system's queue, and hands those from the far end's queue to streams and MQTT sessions.
//
//	session table   the MQTT sessions of an account (model/mqtt), or "the table". A queue is such a session, and so outlasts any link.
//	session stream  the Raft group that replicates the table. "The leader" is the leader of that group.
//	operation       a change of the table (mqtt.Op). It is confirmed when the leader has reported its outcome.
//	gateway         submits the operations of one account on one server to the leader, exactly once and in order (package gateway)
//	catalog         the replicated list of all streams, which nats-server calls the meta group
//	step            one turn of the server's event loop. Server.Flush runs at its end.
//	queue handle    a server's exclusive use of a queue (handle.go)
//	review          a pass that corrects what each link does with its queue (review.go)
//	primary         the one server of a leaf cluster whose link carries the queues
//	greeting        the frame by which one end of a link describes itself (crossing.Greeting)
//	live message    the ordinary NATS message of a publish, which crosses at once and outside the queue
//	parked message  a message that has crossed, and waits in the table because its stream takes nothing at present (parking.go)
//	importer        another account that imports subjects from the account of a link
//
// A link that cannot have queues, as to nats-server, sends copies of the messages instead, which are lost while the link is down.
// node/broker/session/leafcrossing.go decides for each message which of the two ways it takes.
//
// # Why no message is lost
//
//  1. A publish enters the queue in the same log entry whose commit its PUBACK waits for.
//  2. The queue deletes a message when the far end acknowledges it (sender.handleAck). Whoever takes the queue next, after any failure,
//     is sent all unacknowledged messages again (queueHandle.take).
//  3. The far end acknowledges a message only when every destination has committed it (receiver.flush, crossing.Inbox). The destinations are
//     the session table, the tables of importers, and the streams that capture the subject. If a stream takes nothing, the message is
//     committed to a queue for that stream instead (parking.go), which hands it on by the same rules (parked.go).
//
// # Why no message arrives twice
//
//  4. The queue gives each message a position, which is a run and a number (marks.Position). The position is replicated state, so a
//     repeated message has the same position, whichever server sends it. A system that has gone back to a backup begins a new run, so no
//     position ever names two messages.
//  5. Each destination stores the highest number that it has taken of each run, in the same commit as the message, and skips any message
//     up to that number (package marks). This needs no memory in the link, and no time window.
//  6. Skipping by the highest number is right only if a destination takes messages in order. So each offer names its predecessor, and is
//     refused without it (crossing.Pipeline). For the same reason, no message bypasses a parked one (parking.go).
//  7. NATS subscribers at the far end get a live message at once, outside the queue. The link marks that message as queued, so that the
//     sessions and streams there ignore it, and wait for the queue (link.queueMode).
//
// For example, a leaf node sends the numbers 7 to 9. The hub's server dies after a stream has committed all three, and the table only 7.
// No ack was sent, so all three go to another server of the hub. The stream skips them, the table takes 8 and 9, and the ack follows.
//
// # Exceptions
//
// A message is dropped, and that is counted or logged, in these cases:
//
//   - A queue beyond its bounds drops its oldest messages.
//   - The permissions or limits of the link do not admit a message that has waited in the queue (link.discard).
//   - A stream rejects the message for good (streamPipeline.handleRefusal).
//
// These destinations can miss a message without a report:
//
//   - Before rules.MQTTSendersKeepOverflow, a message for a stream with no_ack counts as committed once it is sent (streamPipeline.storeBatch).
//   - A parked message is deleted if no stream captures its subject any more (parkedReader.moveMessages).
//   - The ack waits only two seconds for the table of an importer (acks.go). If that table cannot commit for longer, and the server then
//     fails, the importer's MQTT clients and links miss the message. The streams of an importer have the full guarantee.
//   - A stream gets only the live message if it has a source beyond the link, or if a hub has passed the message on from another leaf node
//     (receiver.routeToStreams).
//
// A message can arrive twice in these cases:
//
//   - A queue that is restored from a backup sends its messages again, with a warning in the log (link.creationConfirmed).
//   - While a link changes from copies to a new queue, a message that another server relays may take both ways (link.queueMode). If a
//     server is too slow for that change, a few messages may be doubled or lost, with a warning (gateway.PauseStepMax).
//   - A site that the hub does not recognize gets a new queue, and with it new marks for the hub's sessions (findSite in model/mqtt).
//   - A destination remembers marks.RunsMax runs, and does not recognize a repetition from a run that it has forgotten.
//
// A run is a hash (runOf in model/mqtt), so step 4 also relies on the runs of one queue not colliding.
//
// # Files
//
//	server.go           all links of a server, and when their work is done
//	account.go          what the links of one account share; accountevents.go has the news from its gateway
//	lookup.go           finds the session table and the streams of an account
//	readiness.go        whether the account can have queues
//	link.go             one link and its lifecycle; frames.go reads and writes its frames
//	greeting.go         what the two ends tell each other about themselves
//	review.go           whether a link uses a queue or sends copies; queuestate.go has the operations for that
//	handle.go           a server's exclusive use of a queue; backoff.go paces its attempts
//	filters.go          what each end wants from the other; catalogfilters.go has what its streams want
//	sender.go           messages to the far end
//	receiver.go         messages from the far end; acks.go lets their acks wait for importers
//	totable.go          hands those messages to the session table; export.go gives them to the clients of importers
//	streams.go          hands them to streams, whose answers are in answers.go; importers.go is for other accounts
//	parking.go          parks the messages for a stream that takes nothing; parked.go hands them to the stream later
//	qos0send.go         keeps messages at QoS 0 in order with those of the queue, as qos0receive.go does at the other end
//	nojetstream.go      a link to a server of the hub that has no JetStream
//	unqueued.go         imported messages for which the queues have no storage
//	drain.go            lets a stopping server wait for its queues
//	discard.go          messages that the permissions of a link do not admit
//	sourcingstreams.go  streams that store the live message, and not the one from the queue
//	broadcast.go        sends an operation to all servers
//
// Package crossing has the protocol between the two ends. docs/internals/protocols.md describes the whole design.
package leafqueue

//go:generate go tool stringer -type=linkState,queueState,handleState,pipelineState -output=enum_string.go
