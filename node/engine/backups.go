package engine

import (
	"weir/disk/msgstore"
	"weir/model/jsapi"
	"weir/node/backup"
	"weir/node/event"
	"weir/node/route"
	"weir/node/timers"
	"weir/spec/ident"
)

// archiving holds the backups and restores in progress.
type archiving struct {
	engine  *Engine
	backups *backup.Desk
	packs   map[event.Ticket]func(*event.Completion) // operations under way
	// chunks and watched map each backup session to the tokens of its subscription and its interest watch.
	chunks, watched map[uint64]uint64
	// holds are emitted before all other operations of the step, because they protect blocks that the step may remove.
	holds []event.Op
	// looking is set while the timer for abandoned restores is armed.
	looking bool
}

func (e *Engine) newArchiving() archiving {
	return archiving{
		engine: e, backups: backup.NewDesk(backupWorld{e}), packs: map[event.Ticket]func(*event.Completion){}, chunks: map[uint64]uint64{},
		watched: map[uint64]uint64{},
	}
}

// Backup implements api.Archives.
func (b backend) Backup(order *backup.Backup) {
	e, g := b.e, b.e.groups.Get(order.Group)
	var blocks []msgstore.BlockWrite
	if order.View, blocks, order.Current = e.groups.View(g); len(blocks) > 0 {
		// The backup reads from disk, so write the blocks before this step can remove messages.
		e.archives.holds = append(e.archives.holds, event.Op{Kind: event.Keep, Group: g.ID, Blocks: blocks})
	}
	e.archives.backups.Send(order)
}

// Restore implements api.Archives.
func (b backend) Restore(order *backup.Restore) (string, error) {
	return b.e.archives.backups.Receive(order)
}

// HasRoom implements api.Archives.
func (b backend) HasRoom(id ident.Group, bytes int) *jsapi.Error {
	e, g := b.e, b.e.groups.Get(id)
	if g == nil || !g.Leads() {
		return jsapi.CodeClusterNotAvail.Err()
	}
	if refused := e.groups.RefusesMessages(g); refused != nil {
		return refused
	}
	if g.Replica.Proposals.Full() {
		return jsapi.CodeStreamTooManyRequests.Err()
	}
	return e.groups.RefusesSize(g, nil, uint64(bytes))
}

// tickArchives drives backups and restores, and cleans up after failed ones.
func (ar *archiving) tickArchives() {
	ar.backups.Tick()
	ar.looking = false
	ar.removeUnfinished(unfinishedNanos)
}

// removeUnfinished deletes the streams of abandoned restores, left by a former catalog leader, a restart or a failed cleanup. The catalog
// leader calls it when elected and then periodically while there are any. Streams younger than age nanoseconds are spared, since their
// restore may be starting.
func (ar *archiving) removeUnfinished(age int64) {
	restoring := ar.engine.groups.Catalog().Restoring()
	if len(restoring) == 0 || !ar.engine.groups.CatalogGroup().Leads() {
		return
	}
	var groups []ident.Group
	for _, entry := range restoring {
		if !ar.backups.Restores(entry.Group) && (age == 0 || entry.Created+age <= ar.engine.wall) {
			groups = append(groups, entry.Group)
		}
	}
	if !ar.looking {
		ar.looking = true
		ar.engine.timers.Set(ar.engine.now.Mono+unfinishedNanos, timers.Archives, 0)
	}
	ar.engine.api.RemoveUnfinished(groups)
}

// unfinishedNanos is the interval between checks for abandoned restores. It exceeds the time that a restore takes to start.
const unfinishedNanos = int64(10e9)

// packed dispatches the completion of an archive operation.
func (ar *archiving) packed(c *event.Completion) {
	done := ar.packs[c.Ticket]
	delete(ar.packs, c.Ticket)
	if done != nil {
		done(c)
	}
}

// backupWorld adapts the engine to backup.World.
type backupWorld struct{ e *Engine }

// Now implements backup.World.
func (w backupWorld) Now() event.Time { return event.Time{Mono: w.e.now.Mono, Wall: w.e.wall} }

// Shared implements backup.World.
func (w backupWorld) Shared() bool { return w.e.shared }

// Random implements backup.World.
func (w backupWorld) Random() uint64 { return w.e.random.Uint64() }

// Publish implements backup.World.
func (w backupWorld) Publish(account string, m *backup.Message) {
	to := []byte(m.Subject)
	w.e.accountNamed[account].Publish(to, route.Message{Subject: to, Reply: []byte(m.Reply), Header: m.Header, Payload: m.Payload})
}

// HasInterest implements backup.World.
func (w backupWorld) HasInterest(account, subject string) bool {
	return w.e.accountNamed[account].HasInterest([]byte(subject))
}

// Watch implements backup.World.
func (w backupWorld) Watch(account, subject string, session uint64) (interested bool) {
	w.e.archives.watched[session], interested = w.e.watch(w.e.accountNamed[account], &route.Watch{Subject: subject}, func(interested bool) {
		w.e.archives.backups.Interest(session, interested)
	})
	return interested
}

// Unwatch implements backup.World.
func (w backupWorld) Unwatch(session uint64) {
	w.e.unwatch(w.e.archives.watched[session])
	delete(w.e.archives.watched, session)
}

// Listen implements backup.World.
func (w backupWorld) Listen(account, pattern string, session uint64) {
	w.e.archives.chunks[session] = w.e.subscribe(w.e.accountNamed[account], pattern, func(m *route.Message) bool {
		if !m.FromClient() {
			return false
		}
		w.e.archives.backups.Received(session, &backup.Message{Reply: string(m.Reply), Payload: m.Payload})
		return true
	})
}

// Unlisten implements backup.World.
func (w backupWorld) Unlisten(session uint64) {
	w.e.unsubscribe(w.e.archives.chunks[session])
	delete(w.e.archives.chunks, session)
}

// Order implements backup.World.
func (w backupWorld) Order(op *event.Op, done func(*event.Completion)) {
	e := w.e
	if done != nil {
		op.Ticket = e.groups.Ticket()
		e.archives.packs[op.Ticket] = done
	}
	if op.Kind == event.Hold {
		e.archives.holds = append(e.archives.holds, *op)
		return
	}
	e.groups.Order(*op)
}

// WakeAt implements backup.World.
func (w backupWorld) WakeAt(mono int64) { w.e.timers.Set(mono, timers.Archives, 0) }

// Log implements backup.World.
func (w backupWorld) Log(level event.Level, text string) { w.e.logf(level, text) }
