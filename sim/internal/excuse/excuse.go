// Package excuse names the reasons for which a checker accepts an anomaly, or is switched off. A run counts them in its trace.Tally, and
// "weir sim --details" prints them. docs/internals/simulator.md has the principles.
//
// The comment of each name says what is accepted and why, and ends with the file of the checker, which has the exact condition. A test
// demands both. Anomalies without a name are explained only beside their checkers.
package excuse

// Name is the name of an excuse. The empty name means that there is none.
type Name string

// A fault has touched what a request needed.
const (
	// ServerDown excuses a request because a server that it needed was down, stopping or recovering, or because its stream has a replica on
	// a server that is lost. (sim/world/disturbances.go)
	ServerDown Name = "server-down"
	// ServerPaused excuses a request because a server that it needed was suspended, and so could not answer. (sim/world/disturbances.go)
	ServerPaused Name = "server-paused"
	// DiskFault excuses a request because a disk failed or had a limited size, or did so up to twelve seconds earlier and its server still
	// shows a symptom. (sim/world/obstacles.go)
	DiskFault Name = "disk-fault"
	// SlowDisk excuses a request because a disk was slowed down, or a write took longer than an election timeout. (sim/world/obstacles.go)
	SlowDisk Name = "slow-disk"
	// CorruptData excuses a request because a server of a cluster has had corrupt data and shows a symptom, a server runs with a corrupted
	// state in memory, or a single server has corrupt data in the request's stream. (sim/world/obstacles.go)
	CorruptData Name = "corrupt-data"
	// RouteFault excuses a request because a route was cut, delayed or limited in bandwidth, or has not been connected again since a fault.
	// (sim/world/disturbances.go)
	RouteFault Name = "route-fault"
	// PacketLoss excuses a request because a Raft message was lost or severely delayed. (sim/world/disturbances.go)
	PacketLoss Name = "packet-loss"
	// ConnectionFault excuses a request because the client's own connection was cut or limited, or because the client did not read.
	// (sim/world/disturbances.go)
	ConnectionFault Name = "connection-fault"
)

// A request need not be served, although no fault has touched it.
const (
	// Bootstrap excuses a request because the cluster had not created the plan's streams yet. (sim/workload/answers.go)
	Bootstrap Name = "bootstrap"
	// ClientGaveUp excuses silence because the client stopped waiting in less than four seconds, or cannot tell which request a delivery
	// has answered. (sim/workload/answers.go)
	ClientGaveUp Name = "client-gave-up"
	// NoResponder excuses a request because nobody had to answer it: no stream captures its subject, the stream has no_ack, the stream or
	// consumer was deleted, or the consumer takes no acks. It also covers a scenario's client whose server does not know a stream yet,
	// because the checker does not know whether the creation of that stream had been confirmed. (sim/workload/answers.go)
	NoResponder Name = "no-responder"
	// PullHeldBack excuses a pull request without an expiry, because its consumer is paused, replays at the original pace, or is near
	// max_ack_pending. (sim/workload/answers.go)
	PullHeldBack Name = "pull-held-back"
	// AckAfterRewind excuses an ack without a confirmation, because its consumer had gone back behind the message, for example by a reset
	// or a restore. As in nats-server, such an ack does not count. (sim/workload/answers.go)
	AckAfterRewind Name = "ack-after-rewind"
	// NoCopyKept excuses a request during a change of leader, because the client's server has no JetStream, and so keeps no copy that it
	// could repeat. (sim/workload/answers.go)
	NoCopyKept Name = "no-copy-kept"
	// SyncOutlastsVote excuses a request while any group deposes its leader or repeats an election, if the plan's syncs can outlast an
	// election. Candidates then time out before their votes are synced. The checker does not ask whether the request needed that group.
	// (sim/workload/answers.go)
	SyncOutlastsVote Name = "sync-outlasts-election"
	// OutcomeUnknown excuses error 10008, or silence, because a former leader has caught up from a snapshot, which does not tell it what
	// became of its proposals. It also covers a publish during a change of leader while the buggify site forget-results is on.
	// (sim/workload/answers.go)
	OutcomeUnknown Name = "outcome-unknown"
)

// Another checker accepts one anomaly.
const (
	// CoreMessageLost excuses a lost message of core NATS, which delivers at most once, if a fault has come between the servers of the
	// publisher and the subscribers. (sim/internal/scenarios/features/pubsub.go)
	CoreMessageLost Name = "core-message-lost"
	// FetchDiffers excuses a fetch that differs from the oracle's, because a fault or a change of leaders has touched it and may have lost
	// deliveries without a sign. On a single server, only a shutdown counts. The client then gives up the consumer.
	// (sim/internal/scenarios/features/singleclient_consumers.go)
	FetchDiffers Name = "fetch-differs"
	// DeliveryRecalled excuses skipped consumer sequences, because a delivery that waits half a second for the disk is taken back and made
	// again. To avoid the gap, the leader would have to read each message before it records the delivery.
	// (sim/internal/scenarios/features/singleclient_consumers.go)
	DeliveryRecalled Name = "delivery-recalled"
	// StatusAfterEnd excuses the status "Leadership Change" for a finished pull request, if the client's server has restarted while the
	// former leader was paused. That server has to pass the status on, because a request that nobody has repeated would otherwise never
	// end. (sim/internal/scenarios/failover/pulls.go)
	StatusAfterEnd Name = "status-after-pull-ended"
	// AnswerRepeated excuses one repetition of an answer, if the client's server has restarted while the former leader was paused. That
	// leader cannot know that the client has an answer already. The request is still carried out only once. The checker does not know which
	// server has sent the repetition. (sim/internal/scenarios/failover/client.go)
	AnswerRepeated Name = "answer-repeated"
	// PullLapsed excuses silence after a pull request has missed two heartbeats during an outage. Client libraries replace such a request,
	// and a status would make them ask for its messages twice. (sim/internal/scenarios/failover/pulls.go)
	PullLapsed Name = "pull-lapsed"
	// WatchRestarts excuses a watch in a cluster that misses a delivery or falls silent after any fault or change of leader, because client
	// libraries start such a watch again. The checker does not ask which servers the fault has touched. (sim/workload/watchgaps.go)
	WatchRestarts Name = "watch-restarts"
	// WatchSkips excuses a skipped number in a watch, because a message can be removed after its delivery is recorded and before it is
	// read. Package verdict allows one for each message in the gap that is gone at the end. To avoid the gap, the leader would have to read
	// the message first. (sim/workload/consume.go)
	WatchSkips Name = "watch-skips"
	// ProgressDropped drops a finding about progress under random faults, because the scenario's bounds assume healthy servers. Its other
	// seeds still check those bounds. (sim/internal/scenario/faults.go)
	ProgressDropped Name = "progress-under-faults"
	// ErasedInLog excuses an erased message in the log of a server that has removed its replica and restarted since, or whose stream was
	// deleted before it applied the erasure. Nothing may be left to make it rewrite the log, and the checker does not work out whether
	// anything was. (sim/internal/invariant/erasures.go)
	ErasedInLog Name = "erased-in-log"
	// ErasedOnLeaver excuses an erased message on a replica that is leaving its stream, because that replica gets no more entries, and a
	// move may wait for a lost server. (sim/internal/invariant/erasures.go)
	ErasedOnLeaver Name = "erased-on-leaving-replica"
	// ErasedElsewhere excuses an erased message in the files that all streams share, if the server has also written it for a mirror or
	// source, or has received it again. The checker does not work out which stream a copy belongs to. (sim/internal/invariant/erasures.go)
	ErasedElsewhere Name = "erased-in-other-entry"
	// ErasureUnsynced excuses a snapshot that keeps a block in which a killed process has left an erasure unsynced, if the block is marked
	// for a rewrite. That rewrite removes the message in any case, and syncing all marked blocks would slow down every catch-up after a
	// compaction. (sim/world/marks.go)
	ErasureUnsynced Name = "erasure-unsynced-after-kill"
	// RefusedAtLimit excuses the refusal of a publish at the account's limit, although it would fit once the messages that it displaces are
	// gone. The leader only estimates those messages. To be exact, it would have to apply the earlier writes before it decides.
	// (sim/internal/scenarios/features/singleclient.go)
	RefusedAtLimit Name = "refused-at-account-limit"
	// WarningAfterFault excuses a warning of no particular kind after a fault of any server or route in the last minute, or after any loss
	// of data. The checker does not know the causes of such lines, so this covers most of the time of a run with faults.
	// (sim/world/complaints.go)
	WarningAfterFault Name = "warning-after-any-fault"
	// DamageAwaitsScrub excuses a single server that lists a stream as damaged long after an injected read error, because only the scrub
	// ends that problem. (sim/world/complaints.go)
	DamageAwaitsScrub Name = "damage-awaits-scrub"
	// UpdateInDoubt leaves a stream unchecked if an update got no answer and its repetition was refused, because the first attempt may
	// still take effect at any time. It applies only to changes of the origins, the retention, the discard policy, the seal or deny_purge.
	// (sim/internal/scenarios/graph/lifecycle.go)
	UpdateInDoubt Name = "update-in-doubt"
	// ReplicaRemains excuses a report that a new replica is corrupt, if a crash may have interrupted the removal of the server's previous
	// replica of that stream. Only the log says to which replica the files belong, and it is removed first.
	// (sim/internal/invariant/damage.go)
	ReplicaRemains Name = "remains-of-replica"
)

// A check is switched off for a stream, a server or the rest of a run.
const (
	// InvariantsAfterBlackout ends the invariants once a fault has destroyed what the settings do not protect, such as the power failure of
	// a majority under unsafe_ack_before_sync. The invariants of Raft assume disks that remember. (sim/world/faults.go)
	InvariantsAfterBlackout Name = "invariants-after-blackout"
	// InvariantsAfterOldVolume ends the invariants once a volume has been exchanged, because they assume disks that remember. The clients
	// still require that each acknowledged message is served or quarantined. (sim/world/volumes.go)
	InvariantsAfterOldVolume Name = "invariants-after-old-volume"
	// InvariantsAfterBootstrap ends all invariants, also those of streams, after a cluster has bootstrapped twice, because they assume one
	// catalog. What clients see is checked as always. (sim/internal/invariant/founding.go)
	InvariantsAfterBootstrap Name = "invariants-after-second-bootstrap"
	// HistoriesAfterBlackout leaves out the search of histories after such a loss, because no order explains a write that was acknowledged
	// and is gone. The messages that had to survive are still checked. (sim/run.go)
	HistoriesAfterBlackout Name = "histories-after-blackout"
	// ScenariosAfterCorruption ends a scenario on a single server if a file of its streams is corrupted, because there is no other replica.
	// It ends all scenarios if the log, the catalog or a file of a deleted stream is hit, because the simulator does not work out which
	// streams depend on those bytes. (sim/run.go)
	ScenariosAfterCorruption Name = "scenarios-after-corruption"
	// ErasuresOnCorruptDisk leaves a disk out of the search for erased messages if it has corrupted, lost or misdirected a write, because
	// the checker does not follow which bytes were hit. (sim/internal/invariant/search.go)
	ErasuresOnCorruptDisk Name = "erasures-on-corrupt-disk"
	// BlockSizesOnCorruptDisk leaves out the sizes of all blocks on a corrupted disk, because a block with a corrupt message is not
	// compacted until it is repaired. The server would have to copy the corrupt bytes as they are. (sim/world/residue.go)
	BlockSizesOnCorruptDisk Name = "block-sizes-on-corrupt-disk"
	// TrialCutsOnCorruptDisk ends the trial power cuts of a server whose disk has corrupted data, lost a write or ignored an fsync, because
	// the checker does not work out which promises that disk has broken. (sim/world/trialcuts.go)
	TrialCutsOnCorruptDisk Name = "trial-cuts-on-corrupt-disk"
	// LastValueUnderFaults leaves out wills and messages at QoS 0 under random faults, because the checker does not follow which route or
	// leaf connection was hit. (sim/internal/scenarios/lastvalue/lastvalue.go)
	LastValueUnderFaults Name = "last-value-under-faults"
	// ProblemsAtTheEnd lets any problem remain at the end of a run, because a scenario that runs alone need not end its faults, and a
	// single server cannot repair corrupt data. (sim/problems.go)
	ProblemsAtTheEnd Name = "problems-at-the-end"
)
