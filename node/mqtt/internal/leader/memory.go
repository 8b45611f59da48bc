package leader

import (
	"weir/model/mqtt"
	"weir/node/internal/budget"
)

// Each queued message takes memory, so under a memory limit a queue is full long before its fixed bound. The queues of all accounts share
// a part of the limit. The leader writes into each batch what is left of that part for its account, and long queues are full beyond it.
//
// Imports cannot be refused, and may take the queues further. From a second mark on, the longest queue loses one message for each. Nothing
// is dropped for the size alone, so a restart with a lower limit costs no message.

// memoryBounds returns the bounds from which queues are full, and the QueueMemory from which the table pays for imports.
func (ls *ledStream) memoryBounds() (refusing mqtt.MemoryBound, pool mqtt.Pool, most int64) {
	l, others := ls.leader, ls.others()
	share, atMost := l.Step.Budget.Part(budget.MQTTQueues), l.Step.Budget.Part(budget.MQTTQueuesAtMost)

	// Even if all spared queues fill up, they take only half of the room between the two marks. The pool ends there too.
	half := (atMost - share) / 2
	spared := half / mqtt.BytesPerMessage / int64(max(others.sessions+ls.group.Stream.MQTT().Stats().Sessions, 1))
	refusing = mqtt.MemoryBound{Bytes: max(share-others.memory, 1), Spared: int(min(spared, mqtt.FullQueue))}
	return refusing, mqtt.Pool{End: max(share+half-others.memory, 0), Size: half}, atMost - others.memory
}

// queueMemoryLimit returns the memory at which the queues of clients are full. isLimited is false if the server has no memory limit.
func (ls *ledStream) queueMemoryLimit() (bytes int64, isLimited bool) {
	if ls.leader.Step.Budget <= 0 {
		return 0, false
	}
	refusing, _, _ := ls.memoryBounds()
	return refusing.Bytes, true
}

// arrears is the memory that the longest queues have to give up for imports.
type arrears struct {
	bytes int64
	// proposed is set while a control is under way, and planAt is the monotonic time before which no other is planned.
	proposed bool
	planAt   int64
}

// boundMemory applies the memory limit to a batch with so many imports. stores says that it has messages, and that storage admits them.
// Any other batch gets the bound too, because it may publish wills. With max_queued, the operator has chosen how long queues may get.
func (ls *ledStream) boundMemory(b *mqtt.Batch, stores bool, imports int) {
	l, table := ls.leader, ls.group.Stream.MQTT()
	if l.Step.Budget <= 0 || table == nil || l.drops(ls.group) {
		return
	}

	refusing, pool, most := ls.memoryBounds()
	b.Memory, b.Room.Memory, b.Room.LongestElsewhere = refusing, pool, int64(ls.others().queued)
	if stores && imports > 0 {
		ls.arrears.bytes = max(min(ls.arrears.bytes+int64(imports)*mqtt.BytesPerMessage, table.QueueMemory()-most), 0)
		ls.shorten()
	}
}

// shorten proposes that the longest queues pay the arrears.
func (ls *ledStream) shorten() {
	a, now := &ls.arrears, ls.leader.Step.Mono
	if a.bytes == 0 || a.proposed || now < a.planAt || !ls.canProposeControl() {
		return
	}

	table := ls.group.Stream.MQTT()
	refusing, _, most := ls.memoryBounds()
	a.bytes = max(min(a.bytes, table.QueueMemory()-most), 0) // a session may have ended meanwhile
	plan := table.PlanShortening(a.bytes, refusing.Spared)
	if plan.Control == nil {
		a.bytes, a.planAt = 0, now+int64(plan.Steps)*int64(pausePerStep)
		return
	}

	a.bytes, a.proposed = max(a.bytes-plan.Bytes, 0), true
	ls.proposeControl(plan.Control, func() { a.proposed = false })
}
