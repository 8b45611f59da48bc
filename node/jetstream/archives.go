package jetstream

import (
	"weir/disk/msgstore"
	"weir/model/jsapi"
	"weir/node/broker/bridge"
	"weir/node/event"
	"weir/node/internal/step"
	"weir/node/jetstream/internal/backup"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// This file runs the backups and restores of package backup against the streams, clients and disk of a server, and deletes
// the streams of restores that were abandoned.

// archivesAPI deletes streams.
type archivesAPI interface {
	// RemoveUnfinished deletes the streams of abandoned restores.
	RemoveUnfinished(groups []ident.Group)
}

// ArchivesDeps are the dependencies of Archives.
type ArchivesDeps struct {
	Step      *step.Context
	Tenants   *multiraft.Accounts
	Groups    *multiraft.Groups
	Callbacks *bridge.Callbacks
	API       archivesAPI
}

// Archives implements api.Archives and backup.World. It is not safe for concurrent use.
type Archives struct {
	ArchivesDeps
	backups *backup.Desk
	packs   map[event.Ticket]func(*event.Completion) // operations under way
	// chunks and watched map each backup session to the tokens of its subscription and its interest watch.
	chunks, watched map[uint64]uint64
	// holds are emitted before all other operations of the step, because they protect blocks that the step may remove.
	holds []event.Op
	// lookAt is the monotonic time of the last timer for abandoned restores.
	lookAt int64
}

// NewArchives returns Archives with nothing in progress.
func NewArchives(parts ArchivesDeps) *Archives {
	a := &Archives{ArchivesDeps: parts, packs: map[event.Ticket]func(*event.Completion){}, chunks: map[uint64]uint64{}, watched: map[uint64]uint64{}}
	a.backups = backup.NewDesk(a)
	return a
}

// Flush emits the operations that must precede all others of the step.
func (a *Archives) Flush(out *event.Outputs) {
	out.Storage = append(out.Storage, a.holds...)
	clear(a.holds)
	a.holds = a.holds[:0]
}

// CatalogLed deletes the incomplete restores of the former catalog leader.
func (a *Archives) CatalogLed() { a.removeUnfinished(0) }

// CatalogLost abandons the restores in progress. The next catalog leader deletes their streams.
func (a *Archives) CatalogLost() { a.backups.Abandon() }

// Backup implements api.Archives.
func (a *Archives) Backup(order *backup.Backup) {
	g := a.Groups.Get(order.Group)
	var blocks []msgstore.BlockWrite
	if order.View, blocks, order.Current = a.Groups.MessageView(g); len(blocks) > 0 {
		// The backup reads from disk, so write the blocks before this step can remove messages.
		a.holds = append(a.holds, event.Op{Kind: event.Keep, Group: g.ID, Blocks: blocks})
	}
	a.backups.Send(order)
}

// Restore implements api.Archives.
func (a *Archives) Restore(order *backup.Restore) (string, error) {
	return a.backups.Receive(order)
}

// HasRoom implements api.Archives.
func (a *Archives) HasRoom(id ident.Group, bytes int) *jsapi.Error {
	g := a.Groups.Get(id)
	if g == nil || !g.Leads() {
		return jsapi.CodeClusterNotAvail.Err()
	}
	if refused := a.Groups.CheckPublishable(g); refused != nil {
		return refused
	}
	if g.Replica.Proposals.Full() {
		return jsapi.CodeStreamTooManyRequests.Err()
	}
	return a.Groups.CheckStorageLimits(g, uint64(bytes))
}

// Tick drives backups and restores, and cleans up after failed ones.
func (a *Archives) Tick() {
	a.backups.Tick()
	a.removeUnfinished(unfinishedNanos)
}

// removeUnfinished deletes the streams of abandoned restores, left by a former catalog leader, a restart or a failed cleanup. The catalog
// leader calls it when elected and then periodically while there are any. Streams younger than age nanoseconds are spared, since their
// restore may be starting.
func (a *Archives) removeUnfinished(age int64) {
	restoring := a.Groups.Catalog().Restoring()
	if len(restoring) == 0 || !a.Groups.CatalogGroup().Leads() {
		return
	}
	var groups []ident.Group
	for _, entry := range restoring {
		if !a.backups.Restores(entry.Group) && (age == 0 || entry.Created+age <= a.Step.Wall) {
			groups = append(groups, entry.Group)
		}
	}
	if a.lookAt <= a.Step.Mono {
		a.lookAt = a.Step.Mono + unfinishedNanos
		a.Step.Timers.Set(a.lookAt, step.TimerArchives, 0)
	}
	a.API.RemoveUnfinished(groups)
}

// unfinishedNanos is the interval between checks for abandoned restores. It exceeds the time that a restore takes to start.
const unfinishedNanos = int64(10e9)

// Done dispatches the completion of an archive operation.
func (a *Archives) Done(c *event.Completion) {
	done := a.packs[c.Ticket]
	delete(a.packs, c.Ticket)
	if done != nil {
		done(c)
	}
}

// Now implements backup.World.
func (a *Archives) Now() event.Time { return event.Time{Mono: a.Step.Mono, Wall: a.Step.Wall} }

// Shared implements backup.World.
func (a *Archives) Shared() bool { return a.Tenants.Shared() }

// Random implements backup.World.
func (a *Archives) Random() uint64 { return a.Step.Random.Uint64() }

// Publish implements backup.World.
func (a *Archives) Publish(account string, m *backup.Message) bool {
	to := []byte(m.Subject)
	return a.Tenants.Account(account).Publish(to, bridge.Message{Subject: to, Reply: []byte(m.Reply), Header: m.Header, Payload: m.Payload}) > 0
}

// Congested implements backup.World.
func (a *Archives) Congested(account, subject string) bool {
	return a.Tenants.Account(account).Congested([]byte(subject))
}

// HasInterest implements backup.World.
func (a *Archives) HasInterest(account, subject string) bool {
	return a.Tenants.Account(account).HasInterest([]byte(subject))
}

// Watch implements backup.World.
func (a *Archives) Watch(account, subject string, session uint64) (interested bool) {
	a.watched[session], interested = a.Callbacks.Watch(a.Tenants.Account(account), &bridge.Watch{Subject: subject}, func(interested bool) {
		a.backups.Interest(session, interested)
	})
	return interested
}

// Unwatch implements backup.World.
func (a *Archives) Unwatch(session uint64) {
	a.Callbacks.Unwatch(a.watched[session])
	delete(a.watched, session)
}

// Listen implements backup.World.
func (a *Archives) Listen(account, pattern string, session uint64) {
	a.chunks[session] = a.Callbacks.Subscribe(a.Tenants.Account(account), pattern, func(m *bridge.Message) bool {
		if !m.FromClient() {
			return false
		}
		a.backups.Received(session, &backup.Message{Reply: string(m.Reply), Payload: m.Payload})
		return true
	})
}

// Unlisten implements backup.World.
func (a *Archives) Unlisten(session uint64) {
	a.Callbacks.Unsubscribe(a.chunks[session])
	delete(a.chunks, session)
}

// Order implements backup.World.
func (a *Archives) Order(op *event.Op, done func(*event.Completion)) {
	if done != nil {
		op.Ticket = a.Groups.Ticket()
		a.packs[op.Ticket] = done
	}
	if op.Kind == event.Hold {
		a.holds = append(a.holds, *op)
		return
	}
	a.Groups.Submit(*op)
}

// WakeAt implements backup.World.
func (a *Archives) WakeAt(mono int64) { a.Step.Timers.Set(mono, step.TimerArchives, 0) }

// Log implements backup.World.
func (a *Archives) Log(level event.Level, text string) { a.Step.Log(level, text) }
