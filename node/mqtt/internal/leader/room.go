package leader

import (
	"math"
	"time"

	"weir/model/effect"
	"weir/model/mqtt"
	"weir/node/multiraft"
)

// By default, sessions keep their messages, and the table refuses publishes for the queues that exceed their share of the storage. An import
// cannot be refused, because it has been acknowledged elsewhere. So the leader evicts from absent sessions just what an import lacks, either
// within a limit or below mqtt.StorageBound.Ceiling.
//
// With max_queued, the leader keeps a little of each storage limit free at the cost of absent sessions. It acts before the limit is reached,
// so that neither devices nor other streams are refused while the eviction commits. In both cases, growth.go bounds what the sessions pay.

const (
	// The headroom is this part of a limit, but at most headroomBytes.
	headroomShare = 16
	headroomBytes = 1 << 30
	// diskHeadroomBytes is the headroom of a full disk: enough for whole blocks to go, and for publishing to resume.
	diskHeadroomBytes = 16 << 20
	// sparedShare is the part of the headroom that absent sessions may hold in any case.
	sparedShare = 4
	// diskPatience is how long a disk has to be full before each eviction. Another server may take over, and files shrink only later.
	diskPatience = 5 * time.Second
	// pausePerStep is how long planning rests for each step of a plan that has gained nothing.
	pausePerStep = 10 * time.Microsecond
)

// room is what the leader knows of the storage that its proposals will take and free.
type room struct {
	// commands has the bytes that each proposed command may store, in order, and storing their sum. applied removes the first.
	commands []int64
	storing  int64
	applied  func(*effect.Effect)
	// evictions counts those that are proposed, and freeing is what they gain together.
	evictions int
	freeing   int64
	// Monotonic times: before planAt no eviction is planned, and the disk has been full since diskFullAt, unless that is 0.
	planAt, diskFullAt int64
	// level is the QueueStorage that imports must not raise, or 0 while the queues are below their ceiling.
	level int64
}

// expect notes a command that may store so many bytes, and returns the function for its result.
func (r *room) expect(bytes int64) func(*effect.Effect) {
	if r.applied == nil {
		r.applied = func(*effect.Effect) {
			r.storing -= r.commands[0]
			r.commands = r.commands[:copy(r.commands, r.commands[1:])]
		}
	}

	r.commands = append(r.commands, bytes)
	r.storing += bytes
	return r.applied
}

// shortage is how far the free storage is below the headroom of a limit.
type shortage struct {
	bytes, headroom int64
	// coming is the part of bytes that is proposed and not stored yet.
	coming int64
}

func shortageOf(r multiraft.Room, coming int64) shortage {
	if r.Limit < 0 {
		return shortage{bytes: math.MinInt64, headroom: headroomBytes}
	}
	headroom := min(r.Limit/headroomShare, headroomBytes)
	coming = min(coming, r.Limit/3) // no eviction makes room for a burst that is as large as the limit
	return shortage{bytes: headroom + coming - r.Free, headroom: headroom, coming: coming}
}

// full makes room for so many bytes if it may, and reports whether they have to be refused. imported says that they are those of imports.
func (ls *ledStream) full(bytes uint64, imported bool) bool {
	groups := ls.leader.Groups
	ls.makeRoom(int64(bytes), imported)
	if groups.CheckPublishable(ls.group) != nil || ls.disksFull() {
		return true
	}

	switch grown := ls.leader.growths[ls.group.ID]; {
	case grown == nil || grown.evicted == 0 && ls.room.freeing == 0:
	case imported || ls.leader.drops(ls.group):
		if ls.room.freeing > 0 && ls.admits(int64(bytes)-ls.room.freeing) { // an eviction precedes the messages in the log
			return false
		}
	case !ls.admits(ls.room.storing + int64(bytes)):
		// A server takes messages until it is over its limit. The next import would have to evict for that excess too, again and again.
		return true
	}
	return groups.CheckStorageLimits(ls.group, bytes) != nil
}

// storageBound returns what the limits of this server, of the account and of the stream leave for the queues.
func (ls *ledStream) storageBound() mqtt.StorageBound {
	table, others := ls.group.Stream.MQTT(), ls.others()
	stats := table.Stats()
	limit := func(r multiraft.Room, others holding) mqtt.StorageLimit {
		return mqtt.StorageLimit{
			Limit: r.Limit, Free: r.Free, Others: *others.storage(ls.group),
			Sessions: stats.Sessions + others.sessions, Connected: stats.Connected + others.connected,
		}
	}

	server, account := ls.leader.Groups.Room(ls.group)
	_, own := multiraft.StreamRoom(ls.group.Stream)
	return table.StorageBound(limit(server, others), limit(account, holding{}), limit(own, holding{}))
}

// boundStorage applies the storage limits to a batch that may store so many bytes, unless no queue can be full by then.
func (ls *ledStream) boundStorage(b *mqtt.Batch, bytes int64) {
	stream := ls.group.Stream
	if stream.MQTT() == nil || ls.group.Account == nil {
		return
	}
	if bound := ls.storageBound(); bound.Reached(int64(stream.Bytes()) + ls.room.storing + bytes) {
		b.Room.Storage = bound
	}
}

// aboveCeiling returns how many of the coming bytes would take the queues beyond their ceiling. Other streams can lower the ceiling below
// what the queues hold already. The queues then keep that much, and only stop growing.
func (ls *ledStream) aboveCeiling(coming int64) int64 {
	stream, r := ls.group.Stream, &ls.room
	bound := ls.storageBound()
	held, excess := stream.MQTT().QueueStorage(), int64(stream.Bytes())+coming-bound.Ceiling
	if bound == (mqtt.StorageBound{}) || excess <= 0 {
		r.level = 0
		return math.MinInt64
	}

	if r.level == 0 {
		r.level = held
	}
	return min(excess, held+coming-r.level, coming)
}

// admits reports whether so many more bytes are within the limits of this server and of the account.
func (ls *ledStream) admits(bytes int64) bool {
	server, account := ls.leader.Groups.Room(ls.group)
	return server.Admits(bytes) && account.Admits(bytes)
}

// makeRoom proposes an eviction if storage would be short after so many more bytes, and sessions may pay for them. imported is as for full.
func (ls *ledStream) makeRoom(bytes int64, imported bool) {
	l, r, stream := ls.leader, &ls.room, ls.group.Stream
	if !evictable(ls.group) || l.Step.Mono < r.planAt {
		return
	}

	grown, coming := l.observe(ls.group), r.storing+bytes
	drops, diskFull := l.drops(ls.group), ls.diskStaysFull()
	if !drops && diskFull {
		grown.grewAt = l.Step.Mono // nothing can grow now, and the import that needs the room may come much later
	}
	if !drops && (!imported || bytes == 0) {
		return
	}

	short := l.shortage(ls.group, coming, drops)
	short.bytes = min(short.bytes, grown.excess(coming))
	if !drops {
		short.bytes = max(short.bytes, ls.aboveCeiling(coming))
	}
	if diskFull {
		short.headroom = min(short.headroom, diskHeadroomBytes) // a limit may be far above the size of the disk
		short.bytes = max(short.bytes, min(short.headroom, grown.lead()))
	}

	// A plan starts from the applied state, so it includes those that are under way. Another is of use only if it can go further.
	covered := short.bytes <= r.freeing || r.evictions > 0 && bytes == 0
	spared := short.headroom / sparedShare
	if covered || int64(stream.Bytes()) <= spared || !ls.canProposeControl() {
		return
	}

	// While the growth goes on, a little more than is missing saves planning for each message. Sessions that hold less than is coming
	// do not pay for it in advance: it may be for one that then holds most.
	extra := grown.evicted
	if !drops {
		extra = int64(stream.MQTT().Slots()) // publishers would take any more, and a plan costs a step for each slot
	}
	planEviction := stream.MQTT().PlanEviction
	if diskFull {
		planEviction = stream.MQTT().PlanClientEviction
	}
	plan := planEviction(short.bytes+min(extra, spared), spared+short.coming)
	if plan.Control == nil || r.evictions > 0 && plan.Bytes <= r.freeing {
		ls.pausePlanning(plan.Steps)
		return
	}

	grown.evicted += plan.Bytes - r.freeing
	r.evictions++
	r.freeing = plan.Bytes
	r.diskFullAt = 0
	ls.proposeControl(plan.Control, func() {
		r.evictions--
		r.freeing = max(r.freeing-plan.Bytes, 0)
		if r.evictions == 0 {
			r.freeing, r.planAt = 0, 0
			l.upkeepAt = 0 // one command may not have been enough
		}
	})
}

func (ls *ledStream) pausePlanning(steps int) {
	ls.room.planAt = ls.leader.Step.Mono + int64(steps)*int64(pausePerStep)
}

// shortage returns the worst shortage among the limits of a stream, of its account and of this server. Without withHeadroom, its bytes are
// only those that exceed the limit itself.
func (l *Leader) shortage(g *multiraft.Group, coming int64, withHeadroom bool) shortage {
	server, account := l.Groups.Room(g)
	own := multiraft.Room{Limit: -1}
	if most := g.Stream.Config().MaxBytes; most > 0 {
		own = multiraft.Room{Limit: most, Free: most - int64(g.Stream.Bytes())}
	}

	var worst shortage
	for i, r := range [...]multiraft.Room{server, account, own} {
		s := shortageOf(r, coming)
		if !withHeadroom && r.Limit >= 0 {
			s.bytes -= s.headroom
		}
		if i == 0 || s.bytes > worst.bytes {
			worst = s
		}
	}
	return worst
}

func (ls *ledStream) diskStaysFull() bool {
	l, r := ls.leader, &ls.room
	if !ls.disksFull() {
		r.diskFullAt = 0
		return false
	}

	if r.diskFullAt == 0 {
		r.diskFullAt = l.Step.Mono
	}
	waited := time.Duration(l.Step.Mono-r.diskFullAt) >= diskPatience
	if !waited {
		l.armCheck()
	}
	return waited
}
