// Package excuse names the reasons for which a checker accepts an anomaly, or is switched off. A run counts them in its trace.Tally, the
// summary of "weir sim" prints them, and docs/internals/tolerated-anomalies.md explains each.
package excuse

// Name is the name of an excuse. The empty name means that there is none.
type Name string

// A fault has touched what a request needed.
const (
	ServerDown      Name = "server-down"
	ServerPaused    Name = "server-paused"
	DiskFault       Name = "disk-fault"
	SlowDisk        Name = "slow-disk"
	CorruptData     Name = "corrupt-data"
	RouteFault      Name = "route-fault"
	PacketLoss      Name = "packet-loss"
	ConnectionFault Name = "connection-fault"
)

// A request need not be served, although no fault has touched it.
const (
	Bootstrap        Name = "bootstrap"
	ClientGaveUp     Name = "client-gave-up"
	NoResponder      Name = "no-responder"
	PullHeldBack     Name = "pull-held-back"
	AckAfterRewind   Name = "ack-after-rewind"
	NoCopyKept       Name = "no-copy-kept"
	SyncOutlastsVote Name = "sync-outlasts-election"
	OutcomeUnknown   Name = "outcome-unknown"
)

// Another checker accepts one anomaly.
const (
	CoreMessageLost   Name = "core-message-lost"
	FetchDiffers      Name = "fetch-differs"
	DeliveryRecalled  Name = "delivery-recalled"
	StatusAfterEnd    Name = "status-after-pull-ended"
	AnswerRepeated    Name = "answer-repeated"
	PullLapsed        Name = "pull-lapsed"
	WatchRestarts     Name = "watch-restarts"
	WatchSkips        Name = "watch-skips"
	ProgressDropped   Name = "progress-under-faults"
	ErasedInLog       Name = "erased-in-log"
	ErasedOnLeaver    Name = "erased-on-leaving-replica"
	ErasedElsewhere   Name = "erased-in-other-entry"
	ErasureUnsynced   Name = "erasure-unsynced-after-kill"
	RefusedAtLimit    Name = "refused-at-account-limit"
	WarningAfterFault Name = "warning-after-any-fault"
	DamageAwaitsScrub Name = "damage-awaits-scrub"
	UpdateInDoubt     Name = "update-in-doubt"
	ReplicaRemains    Name = "remains-of-replica"
)

// A check is switched off for a stream, a server or the rest of a run.
const (
	InvariantsAfterBlackout  Name = "invariants-after-blackout"
	InvariantsAfterOldVolume Name = "invariants-after-old-volume"
	InvariantsAfterBootstrap Name = "invariants-after-second-bootstrap"
	HistoriesAfterBlackout   Name = "histories-after-blackout"
	ScenariosAfterCorruption Name = "scenarios-after-corruption"
	ErasuresOnCorruptDisk    Name = "erasures-on-corrupt-disk"
	BlockSizesOnCorruptDisk  Name = "block-sizes-on-corrupt-disk"
	TrialCutsOnCorruptDisk   Name = "trial-cuts-on-corrupt-disk"
	LastValueUnderFaults     Name = "last-value-under-faults"
	ProblemsAtTheEnd         Name = "problems-at-the-end"
)
