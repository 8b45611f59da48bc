package leader

import (
	"math"
	"time"

	"weir/model/mqtt"
	"weir/model/rules"
	"weir/node/multiraft"
)

// This file keeps leaf queues from filling the storage.
//
// A leaf queue keeps MQTT messages for the far end of a link (a leaf connection), and grows for as long as that link is
// down. Without a bound it would fill the storage, and then the server would refuse the publishes of all clients. So
// the leader evicts the oldest messages of leaf queues before that can happen.
//
// The bound is a share of the room, which is the storage that is either free or taken by queued messages. The queues of
// clients are full from half of the room on (mqtt.StorageBound). Leaf queues lose messages earlier, as soon as all
// queues together exceed a third of the room.
//
// For example, with a storage limit of 30 GB, leaf queues may hold 10 GB. If other streams then grow to 24 GB, the room
// is 6 GB, and the leaf queues shrink to 2 GB.
//
// Only configured limits count. A full disk evicts nothing, because another program may have filled the disk, and would
// take whatever the queues gave up.

const (
	// Leaf queues lose messages when all queues exceed 1/leafRoomShare of the room.
	leafRoomShare = 3
	// Leaf queues may keep 1/leafSparedShare of the room, however much the queues of clients hold. An eviction also
	// frees 1/leafSparedShare of the bound beyond the excess, so that the next message does not need another eviction.
	leafSparedShare = 16
	// leafPlanPause is the least time between a plan that has found nothing to evict and the next plan.
	leafPlanPause = 100 * time.Millisecond
)

// leafEvictions paces the evictions from the leaf queues of one session stream.
type leafEvictions struct {
	// proposed is set from the proposal of an eviction until it is applied. A second plan would count the same excess
	// again.
	proposed bool
	// planAt is the monotonic time before which no eviction is planned.
	planAt int64
}

// upkeepLeafQueues does the periodic work for the leaf queues of a session table that this server leads (a ledStream).
// It notices the changes that no operation of a gateway causes.
func (ls *ledStream) upkeepLeafQueues() {
	table := ls.group.Stream.MQTT()
	if !table.HasLeafQueues() {
		return
	}

	ls.evictFromLeafQueues(0)
	if ls.interest.changed() {
		ls.markBusy() // a session has expired, and its filters have to be withdrawn
	}
	for queue := range table.ParkedQueues() {
		ls.leader.ReadParked(ls.group, queue.Stream)
	}
	if ls.measureParked() {
		ls.markBusy() // another stream has grown or shrunk, which moves the bounds
	}
}

// evictFromLeafQueues proposes an eviction if the queues exceed their share of storage or of memory. incomingBytes are
// about to be stored.
func (ls *ledStream) evictFromLeafQueues(incomingBytes int64) {
	l, evictions, table := ls.leader, &ls.leafEvictions, ls.group.Stream.MQTT()
	if table == nil || !table.HasLeafQueues() || ls.group.Account == nil {
		return
	}
	if evictions.proposed || l.Step.Mono < evictions.planAt {
		return
	}

	plan := ls.planLeafEviction(table, incomingBytes)
	evictsAny := plan.Control != nil // Control is the log entry that carries out the plan
	switch {
	case evictsAny && ls.controllable():
		evictions.proposed = true
		ls.control(plan.Control, func() { // proposes the entry, and calls back once it is applied
			evictions.proposed = false
			l.upkeepAt = 0 // more may have arrived meanwhile, so the next step measures again
		})
	case plan.Steps > 0:
		// Planning has cost work and gained nothing. The pause grows with that work, so that planning cannot occupy the
		// server.
		evictions.planAt = l.Step.Mono + max(int64(leafPlanPause), int64(plan.Steps)*int64(pausePerStep))
	}
}

// planLeafEviction plans to free the excess storage or, if that would evict nothing, the excess memory.
func (ls *ledStream) planLeafEviction(table *mqtt.Table, incomingBytes int64) (plan mqtt.Eviction) {
	const ofStorage, ofMemory = false, true
	if excess, spared := ls.leafStorageExcess(incomingBytes); excess > 0 {
		plan = table.PlanLeafEviction(excess, spared, ofStorage)
	}
	if excess, spared := ls.leafMemoryExcess(); excess > 0 && plan.Control == nil {
		plan = table.PlanLeafEviction(excess, spared, ofMemory)
	}
	return plan
}

// lacksStorageForLeafQueues reports whether a batch of publishes has to be refused for the sake of leaf queues. bytes
// is the size of its messages that no client's session wants, but that a leaf queue may. Without storage for them, they
// would be acknowledged and then evicted at once.
func (ls *ledStream) lacksStorageForLeafQueues(bytes uint64) bool {
	groups, table := ls.leader.Groups, ls.group.Stream.MQTT()
	mayBeQueued := bytes > 0 && table.HasLeafQueues() && groups.Version().Has(rules.MQTTStoresOrRefuses)
	return mayBeQueued && !groups.HasStorageFor(ls.group, bytes)
}

// storageForQueues returns the storage that is free or taken by queued messages, under the tightest limit of the
// server, the account and the session stream.
func (ls *ledStream) storageForQueues() int64 {
	queued, room := ls.group.Stream.MQTT().QueueStorage(), int64(math.MaxInt64)
	ofServer, ofAccount := ls.leader.Groups.Room(ls.group)
	_, ofStream := multiraft.StreamRoom(ls.group.Stream)
	for _, r := range [...]multiraft.Room{ofServer, ofAccount, ofStream} {
		if isLimited := r.Limit >= 0; isLimited {
			free := min(r.Free, math.MaxInt64/2) // so that the sum cannot overflow
			room = min(room, max(free+queued, 0))
		}
	}
	return room
}

// leafStorageExcess returns how many bytes of storage the leaf queues should give up, and how many they may keep in any
// case. incomingBytes are about to be stored.
func (ls *ledStream) leafStorageExcess(incomingBytes int64) (excess, spared int64) {
	// Messages that wait for a full stream of this system are not evicted, and have a bound of their own (parked.go).
	// They count as if their stream had already stored them: not as queued, but as taken from the room.
	table := ls.group.Stream.MQTT()
	parked := table.UnevictableBytes()
	queued, room := table.QueueStorage()-parked, max(ls.storageForQueues()-parked, 0)
	bound := room / leafRoomShare
	if queued <= 0 || queued+incomingBytes <= bound {
		return 0, 0
	}
	margin := bound / leafSparedShare
	return queued + incomingBytes - bound + margin, room / leafSparedShare
}

// leafMemoryExcess is leafStorageExcess for the memory of the queues, which has a bound only under a memory limit. Leaf
// queues lose messages a margin below the bound at which the queues of clients are full.
func (ls *ledStream) leafMemoryExcess() (excess, spared int64) {
	if hasMemoryLimit := ls.leader.Step.Budget > 0; !hasMemoryLimit {
		return 0, 0
	}

	clientsFull, _, _ := ls.memoryBounds()
	margin := clientsFull.Bytes / leafSparedShare
	table, bound := ls.group.Stream.MQTT(), clientsFull.Bytes-margin
	if over := table.QueueMemory() - bound; over > 0 {
		return over + margin, margin
	}
	return 0, 0
}
