package monitor

import "slices"

// ProblemKind classifies a Problem, so that programs need not match its text. docs/troubleshooting.md explains each kind, and
// deploy/alerts.yml has a rule for it.
type ProblemKind string

// The kinds that can be a reason of /healthz.
const (
	ProblemStopping         ProblemKind = "stopping"
	ProblemExcluded         ProblemKind = "excluded"
	ProblemRemoved          ProblemKind = "removed"
	ProblemSplit            ProblemKind = "split"
	ProblemDiskFull         ProblemKind = "disk_full"
	ProblemDiskFailed       ProblemKind = "disk_failed"
	ProblemDiskStalled      ProblemKind = "disk_stalled"
	ProblemCheckpointFailed ProblemKind = "checkpoint_failed"
	ProblemNoLeader         ProblemKind = "no_leader"
	ProblemCatchingUp       ProblemKind = "catching_up"
	ProblemUnknownAccount   ProblemKind = "unknown_account"
	ProblemDamaged          ProblemKind = "damaged"
	ProblemLost             ProblemKind = "lost"
	ProblemClock            ProblemKind = "clock"
)

// The kinds that fail no probe by default, because neither restarting the server nor sending its clients elsewhere would help.
const (
	ProblemServerDown          ProblemKind = "server_down"
	ProblemNoQuorum            ProblemKind = "no_quorum"
	ProblemReplicasMissing     ProblemKind = "replicas_missing"
	ProblemZoneShared          ProblemKind = "zone_shared"
	ProblemServerFull          ProblemKind = "server_full"
	ProblemMemoryShort         ProblemKind = "memory_short"
	ProblemAccountFull         ProblemKind = "account_full"
	ProblemStreamFull          ProblemKind = "stream_full"
	ProblemLeafDown            ProblemKind = "leaf_down"
	ProblemJWTExpired          ProblemKind = "jwt_expired"
	ProblemCertificateExpired  ProblemKind = "certificate_expired"
	ProblemCertificateExpiring ProblemKind = "certificate_expiring"
	ProblemMirrorStopped       ProblemKind = "mirror_stopped"
	ProblemSourceFailing       ProblemKind = "source_failing"
	ProblemConsumerLoss        ProblemKind = "consumer_loss"
	ProblemConsumerStuck       ProblemKind = "consumer_stuck"
	ProblemConsumerUnread      ProblemKind = "consumer_unread"
	ProblemConsumerFilter      ProblemKind = "consumer_filter"
	ProblemMQTTDrops           ProblemKind = "mqtt_drops"
	ProblemMQTTAbandoned       ProblemKind = "mqtt_abandoned"
	ProblemMQTTSlow            ProblemKind = "mqtt_slow"
	ProblemLeafBacklog         ProblemKind = "leaf_backlog"
	ProblemConnectionsFull     ProblemKind = "connections_full"
	ProblemLoginUndecided      ProblemKind = "login_undecided"
	ProblemHandshakeFailed     ProblemKind = "handshake_failed"
	ProblemUnacknowledged      ProblemKind = "unacknowledged"
	ProblemDeadLetters         ProblemKind = "dead_letters"
	ProblemImportUnfinished    ProblemKind = "import_unfinished"
	ProblemConsumersGone       ProblemKind = "consumers_gone"
	ProblemSlowConsumer        ProblemKind = "slow_consumer"
	ProblemCreateRefused       ProblemKind = "create_refused"
	ProblemLimit               ProblemKind = "limit"
	ProblemMoveStuck           ProblemKind = "move_stuck"
	ProblemMoveAbandoned       ProblemKind = "move_abandoned"
	ProblemSetAside            ProblemKind = "set_aside"
)

// Each kind is in one of these lists. Causes come before their consequences, and problems are shown in this order.
var (
	urgentKinds = []ProblemKind{
		ProblemServerDown, ProblemExcluded, ProblemRemoved, ProblemSplit, ProblemDiskFailed, ProblemDiskFull, ProblemDiskStalled,
		ProblemCheckpointFailed, ProblemCertificateExpired, ProblemJWTExpired, ProblemLeafDown, ProblemLost, ProblemDamaged,
		ProblemUnknownAccount, ProblemNoLeader, ProblemNoQuorum, ProblemServerFull, ProblemAccountFull, ProblemStreamFull,
		ProblemConnectionsFull, ProblemLoginUndecided, ProblemMirrorStopped, ProblemConsumerLoss, ProblemMQTTDrops, ProblemReplicasMissing,
	}
	otherKinds = []ProblemKind{
		ProblemMemoryShort, ProblemZoneShared, ProblemMoveAbandoned,
		ProblemStopping, ProblemCatchingUp, ProblemClock, ProblemCertificateExpiring, ProblemSetAside, ProblemSourceFailing, ProblemLimit,
		ProblemCreateRefused, ProblemSlowConsumer, ProblemMoveStuck, ProblemConsumerStuck, ProblemConsumerUnread, ProblemConsumerFilter,
		ProblemConsumersGone, ProblemUnacknowledged, ProblemDeadLetters, ProblemMQTTAbandoned, ProblemMQTTSlow, ProblemHandshakeFailed,
		ProblemImportUnfinished, ProblemLeafBacklog,
	}
)

// ProblemKinds returns all kinds, in the order in which problems are shown.
func ProblemKinds() []ProblemKind { return slices.Concat(urgentKinds, otherKinds) }

// Urgent reports whether problems of the kind put data or service at risk now.
func (k ProblemKind) Urgent() bool { return slices.Contains(urgentKinds, k) }

// unlessFull returns the kind of a failed write: ProblemDiskFull if that is the cause, or else the given one.
func (k ProblemKind) unlessFull(full bool) ProblemKind {
	if full {
		return ProblemDiskFull
	}
	return k
}
