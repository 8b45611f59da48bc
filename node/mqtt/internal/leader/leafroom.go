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
// the oldest messages of leaf queues are evicted before that can happen.
//
// An account keeps its leaf queues and the queues of its MQTT clients in one replicated session table. The leader of
// that table, whose state is a ledStream, plans each eviction and proposes it as a log entry.
//
// The bound is a share of the room, which is the storage that is either free or taken by queued messages. Leaf queues
// lose messages when they exceed a third of the room. The queues of clients count as full only once they take half of
// what the leaf queues leave, which is at least a third of the room (mqtt.Table.StorageBound).
//
// For example, with a storage limit of 30 GB, leaf queues may hold 10 GB. If other streams then grow to 24 GB, the room
// is 6 GB, and the leaf queues shrink to 2 GB.
//
// What the queues of clients hold does not lower the bound, because a link would then lose acknowledged messages for
// the sake of one abandoned session. If those queues leave less than a third, the storage can fill up, and publishes
// are refused.
//
// Only configured limits count. A full disk evicts nothing, because another program may have filled the disk, and would
// take whatever the queues gave up.

const (
	// No eviction takes leaf queues below 1/leafSparedDivisor of the room.
	leafSparedDivisor = 16
	// An eviction frees 1/leafExtraDivisor of the bound (for memory, of the room) beyond the excess, so that the next
	// message does not need another eviction.
	leafExtraDivisor = 16
	// Under a memory limit, leaf queues lose messages 1/leafMemoryMarginDivisor below the point at which the queues of
	// clients are full.
	leafMemoryMarginDivisor = 16
	// leafPlanPause is the least time between a plan that has led to no eviction and the next plan.
	leafPlanPause = 100 * time.Millisecond
)

// leafEvictions paces the evictions from the leaf queues of one session table.
type leafEvictions struct {
	// proposed is set from the proposal of an eviction until it is applied. A second plan would count the same excess
	// again.
	proposed bool
	// planAt is the monotonic time before which no eviction is planned.
	planAt int64
}

// evictFromLeafQueues proposes an eviction if the queues exceed their share of storage or of memory. incomingBytes are
// about to be stored.
func (ls *ledStream) evictFromLeafQueues(incomingBytes int64) {
	l, evictions, table := ls.leader, &ls.leafEvictions, ls.group.Stream.MQTT()
	if table == nil || !table.HasLeafQueues() || ls.group.Account == nil {
		return
	}
	now := l.Step.Mono
	if evictions.proposed || now < evictions.planAt {
		return
	}

	plan := ls.planLeafEviction(table, incomingBytes)
	entry, work := plan.Control, int64(plan.Steps) // entry is nil if there is nothing to evict
	switch {
	case entry != nil && ls.canProposeControl():
		evictions.proposed = true
		ls.proposeControl(entry, func() {
			evictions.proposed = false
			l.upkeepAt = 0 // more may have arrived meanwhile, so the periodic check runs again at once
		})
	case work > 0:
		// Planning has gained nothing, because it has found nothing to evict or the log takes no entry at present. The
		// pause grows with the work, so that planning cannot occupy the server.
		evictions.planAt = now + max(int64(leafPlanPause), work*int64(pausePerStep))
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

// lacksStorageForLeafQueues reports whether a batch of publishes has to be refused for the sake of leaf queues. Without
// storage, its messages would be acknowledged and then evicted at once. leafOnlyBytes is the size of the messages that
// only leaf queues may want.
func (ls *ledStream) lacksStorageForLeafQueues(leafOnlyBytes uint64) bool {
	groups, table := ls.leader.Groups, ls.group.Stream.MQTT()
	mayBeQueued := leafOnlyBytes > 0 && table.HasLeafQueues()
	clusterMayRefuse := groups.Version().Has(rules.MQTTStoresOrRefuses)
	return mayBeQueued && clusterMayRefuse && !groups.HasStorageFor(ls.group, leafOnlyBytes)
}

// queueRoom returns the room: the storage that is free or taken by queued messages. The server, the account and the
// stream that stores the session table may each have a limit, and the tightest one decides.
func (ls *ledStream) queueRoom() int64 {
	queued, room := ls.group.Stream.MQTT().QueueStorage(), int64(math.MaxInt64)
	ofServer, ofAccount := ls.leader.Groups.Room(ls.group)
	_, ofStream := multiraft.StreamRoom(ls.group.Stream)
	for _, storage := range [...]multiraft.Room{ofServer, ofAccount, ofStream} {
		if isLimited := storage.Limit >= 0; isLimited {
			free := min(storage.Free, math.MaxInt64/2) // so that the sum cannot overflow
			room = min(room, max(free+queued, 0))
		}
	}
	return room
}

// leafStorageExcess returns how many bytes of storage the leaf queues should give up, and how many they may keep in any
// case. incomingBytes are about to be stored.
func (ls *ledStream) leafStorageExcess(incomingBytes int64) (excess, spared int64) {
	// Parked messages, which wait in the table until their stream has room, are never evicted. So they count like the
	// data of another stream: 3 GB of parked messages turn a room of 30 GB into one of 27 GB.
	table := ls.group.Stream.MQTT()
	parked := table.UnevictableBytes()
	queued := table.QueueStorage() - parked
	room := max(ls.queueRoom()-parked, 0)

	bound := room / mqtt.LeafBoundDivisor
	if queued+incomingBytes > bound { // otherwise the leaf queues need not be visited
		// The first term includes the queues of clients, and the second counts a message once for each queue that has it.
		queued = min(queued, table.LeafQueueBytes()-parked)
	}
	over := queued + incomingBytes - bound
	if queued <= 0 || over <= 0 {
		return 0, 0
	}
	return over + bound/leafExtraDivisor, room / leafSparedDivisor
}

// leafMemoryExcess is like leafStorageExcess, for the memory of the queues. The memory at which the queues of clients
// are full takes the place of the room.
func (ls *ledStream) leafMemoryExcess() (excess, spared int64) {
	room, isLimited := ls.queueMemoryLimit()
	if !isLimited {
		return 0, 0
	}

	bound := room - room/leafMemoryMarginDivisor
	over := ls.group.Stream.MQTT().QueueMemory() - bound
	if over <= 0 {
		return 0, 0
	}
	return over + room/leafExtraDivisor, room / leafSparedDivisor
}
