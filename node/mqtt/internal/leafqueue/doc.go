// Package leafqueue carries acknowledged MQTT messages across the leaf connections between Weir systems. If a stream or
// a persistent session at the far end has asked for a message, the message arrives exactly once and in order, unless it
// expires first.
//
// A typical user has sites with sensors, each with a small server that dials a central hub over a poor connection. A
// sensor publishes a reading, gets its PUBACK from the site, and forgets the reading. The site must then get it into
// the hub's stream once, even if the connection is down for a week, and whichever servers crash on the way:
//
//	sensor --> queue at the site --> sender ==link==> receiver --> stream and MQTT sessions at the hub
//	   |       deletes the reading <------------ack-------------- have committed the reading
//	   +-----> live message, unconfirmed ==link==> NATS subscribers at the hub
//
// # Terms
//
// A system is a single server or a cluster. A link is a leaf connection between two systems, of which one is the leaf
// node (or spoke) and the other its hub. Each system keeps a queue of messages for the other. This package is the code
// at each end of a link. It sends the messages of its own system's queue, and hands those from the far end's queue to
// streams and MQTT sessions.
//
// The session table, or "the table", is the Raft-replicated state that holds an account's MQTT sessions (model/mqtt). A
// queue is stored as such a session, and so outlasts any link. One link at a time takes the queue, and then sends from
// it.
//
// A live message is the ordinary NATS message of a publish. It crosses at once, and is lost if the link is down. A link
// that cannot have queues, such as a link to nats-server, carries only live messages.
// node/broker/session/leafcrossing.go decides for each message whether the queue carries it too.
//
// A position identifies a message in a queue. It consists of a run and a number. A run is like an epoch: a new one
// begins when another server takes the queue, after a restart, and after a restore. The numbers keep rising across
// runs, and go back only if the queue is restored from a backup. Message 7 after a restore is in a new run, so it is
// not mistaken for the earlier message 7.
//
// # Why no message is lost
//
//  1. A publish enters the queue in the same log entry whose commit its PUBACK waits for.
//  2. The queue deletes a message when the far end acknowledges it (sender.handleAck). Whoever takes the queue next,
//     after any failure, is sent all unacknowledged messages again (queueHandle.take).
//  3. The far end acknowledges a message only when every destination has committed it (receiver.flush, crossing.Inbox).
//     The destinations are the session table, the streams that capture the subject, and the tables of importers, which
//     are the accounts that import the subject. If a stream is full, the message is parked instead: it is stored in the
//     table until the stream has room (parking.go), and is then handed on by the same rules (parked.go).
//
// # Why no message arrives twice
//
//  4. The queue gives each message a position (marks.Position). The position is replicated state, so a repeated message
//     has the same position, whichever server sends it. No position ever names two messages, provided that the runs of
//     a queue, which are hashes, do not collide (runOf in model/mqtt).
//  5. Each destination stores the highest number that it has taken of each run, in the same commit as the message, and
//     skips any message up to that number (package marks). This needs no memory in the link, and no time window.
//  6. Skipping by the highest number is right only if a destination takes messages in order. So each message names its
//     predecessor, and is refused without it (crossing.Pipeline). For the same reason, no message bypasses a parked one
//     (parking.go).
//  7. NATS subscribers at the far end get the live message. The link marks that message as queued, so that the sessions
//     and streams there ignore it, and wait for the queue (link.queueMode).
//
// For example, a leaf node sends the numbers 7 to 9. The hub's server dies after a stream has committed all three, and
// the table only 7. No ack was sent, so all three go to another server of the hub. The stream skips them, the table
// takes 8 and 9, and the ack follows.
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
//   - A stream with no_ack, until the cluster is upgraded to rules.MQTTAwaitsNoAckStreams. It confirms nothing, so a
//     message counts as committed once it is sent (streamPipeline.publishWithoutAnswer).
//   - A stream that is deleted, or no longer captures the subject, while the message waits for it
//     (streamPipeline.dropBatch, parkedReader.moveMessages).
//   - The MQTT clients and links of an importer, if its table cannot commit for two seconds and the server then fails
//     (acks.go). The streams of an importer have the full guarantee.
//   - A stream that gets only live messages, and so misses those of an outage. That is so if the stream has a JetStream
//     source at the far end, or if a hub has passed the message on from another leaf node (receiver.routeToStreams).
//
// A message can arrive twice in these cases:
//
//   - A queue is restored from a backup. It sends its messages again, with a warning in the log
//     (link.creationConfirmed).
//   - The hub does not recognize a returning site. The hub's sessions then do not know which of the site's messages
//     they already have (findSite in model/mqtt).
//   - A message is repeated from a run that its destination has forgotten. A destination remembers marks.RunsMax runs.
//   - A link gets its first queue while another server of the cluster passes on a message from another link. The
//     message may then count both as a live message and as a queued one (link.modeWhileCreatingQueue).
//
// The servers pause their publishers while a link gets its first queue. If a server takes longer than
// gateway.PauseStepMax to do so, a few messages may be doubled or lost, with a warning.
//
// # Files
//
// Read link.go, sender.go and receiver.go first.
//
//	server.go           all links of a server, and when their work is done
//	account.go          what the links of one account share; accountevents.go has the news from its gateway
//	lookup.go           finds the session table and the streams of an account
//	readiness.go        whether the account can have queues; wants.go says whether it asks for all messages
//	link.go             one link and its lifecycle; frames.go reads and writes its frames
//	greeting.go         what the two ends tell each other about themselves
//	review.go           whether a link uses a queue; queuestate.go has the operations for that
//	handle.go           a server's exclusive use of a queue; backoff.go paces its attempts
//	filters.go          what each end wants from the other; catalogfilters.go has what its streams want
//	sender.go           messages to the far end
//	receiver.go         messages from the far end; acks.go lets their acks wait for importers
//	totable.go          hands those messages to the session table; export.go gives them to the clients of importers
//	streams.go          hands them to streams, whose answers are in answers.go; importers.go is for other accounts
//	parking.go          parks the messages for a full stream; parked.go hands them to the stream later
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
