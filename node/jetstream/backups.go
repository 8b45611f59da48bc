package jetstream

import (
	"slices"

	"weir/disk/msgstore"
	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/stream"
	"weir/node/broker/bridge"
	"weir/node/event"
	"weir/node/internal/limits"
	"weir/node/internal/step"
	"weir/node/jetstream/internal/backup"
	"weir/spec/ident"
)

// backups runs the sessions of package backup against the streams, clients and disk of a server. It implements api.Backups,
// backup.Env and backup.Logs.
type backups struct {
	*shared
	sessions *backup.Sessions
	moments  *backup.Moments
	packs    map[event.Ticket]func(*event.Completion) // operations under way
	// chunks and watched map each backup session to the tokens of its subscription and its interest watch.
	chunks, watched map[uint64]uint64
	// holds are emitted before all other operations of the step, because they protect blocks that the step may remove.
	holds []event.Op
	// lookAt is the monotonic time of the last timer for abandoned restores.
	lookAt int64
}

func newBackups(s *shared) *backups {
	b := &backups{shared: s, packs: map[event.Ticket]func(*event.Completion){}, chunks: map[uint64]uint64{}, watched: map[uint64]uint64{}}
	b.sessions, b.moments = backup.New(b, s.step), backup.NewMoments(b, s.step)
	return b
}

// flush emits the operations that must precede all others of the step.
func (b *backups) flush(out *event.Outputs) {
	out.Storage = append(out.Storage, b.holds...)
	clear(b.holds)
	b.holds = b.holds[:0]
}

func (b *backups) Moments() *backup.Moments { return b.moments }

func (b *backups) HoldProposals(account string, until int64) { b.groups.HoldProposals(account, until) }

func (b *backups) Position(id ident.Group) (_ backup.Position, leads bool) {
	g := b.groups.Get(id)
	if g == nil || g.Health.Stopped() || !g.Leads() {
		return backup.Position{}, false
	}
	return backup.Position{Term: g.Replica.Term(), Applied: g.Replica.Applied().Index, Last: g.Replica.LastIndex()}, true
}

func (b *backups) BeforeApply(id ident.Group, f func() bool) {
	b.groups.Get(id).Replica.BeforeApply = f
}

func (b *backups) DiskRoom() int64 { return b.groups.DiskRoom() }

func (b *backups) CheckBackup(account string) error { return b.sessions.CheckSend(account) }

func (b *backups) Backup(order *backup.Backup) {
	if order.View == nil {
		b.Locate(order)
	}
	b.sessions.Send(order)
}

func (b *backups) Locate(order *backup.Backup) {
	g := b.groups.Get(order.Group)
	var blocks []msgstore.BlockWrite
	order.View, blocks, order.Current = b.groups.MessageView(g)
	order.RemovedBytes = func() int { return order.View.RemovedBytes(g.Index) }
	if len(blocks) > 0 {
		// The backup reads from disk, so write the blocks before this step can remove messages.
		b.holds = append(b.holds, event.Op{Kind: event.Keep, Group: g.ID, Blocks: blocks})
	}
}

func (b *backups) Restore(order *backup.Restore) (string, error) {
	return b.sessions.Receive(order)
}

func (b *backups) CheckStorage(id ident.Group, batch []byte) *jsapi.Error {
	g := b.groups.Get(id)
	if g == nil || !g.Leads() {
		return jsapi.CodeClusterNotAvail.Err()
	}
	if refused := b.groups.CheckPublishable(g); refused != nil {
		return refused
	}
	if g.Replica.Proposals.Full() {
		g.Reached(b.step, limits.PendingWrites)
		return jsapi.CodeStreamTooManyRequests.Err()
	}

	// A backup has to fit under the limits under which it was made. Streams can exceed those a little, by the message that has reached
	// them and by delete markers, so a restore gets the overdraft of markers.
	return b.groups.CheckGrowth(g, stream.Growth{Bytes: restoredBytes(g.Stream, batch), Marker: true})
}

// restoredBytes returns what a batch of a restore adds to a stream. Only messages count towards storage limits, and consumers do not.
func restoredBytes(s *stream.Machine, batch []byte) (bytes uint64) {
	commands, err := command.Read(batch)
	for c := new(command.Command); err == nil && commands.Next(c); {
		if c.Kind == command.Copy && len(c.Subject) > 0 {
			bytes += s.Size(len(c.Subject), len(c.Header), len(c.Payload))
		}
	}
	return bytes
}

// unfinished returns the streams of abandoned restores, left by a former catalog leader, a restart or a failed cleanup. The catalog
// leader deletes them when elected and then periodically: unfinished sets a timer while there are any. Streams younger than age
// nanoseconds are spared, since their restore may be starting.
func (b *backups) unfinished(age int64) (abandoned []ident.Group) {
	restoring := slices.DeleteFunc(b.groups.Catalog().Restoring(), func(entry *meta.Stream) bool {
		_, staged := entry.Config.StageLabel()
		return staged // it waits for its next archive, however long that takes
	})
	if len(restoring) == 0 || !b.groups.CatalogGroup().Leads() {
		return nil
	}
	for _, entry := range restoring {
		if !b.sessions.Restores(entry.Group) && (age == 0 || entry.Created+age <= b.step.Wall) {
			abandoned = append(abandoned, entry.Group)
		}
	}
	if b.lookAt <= b.step.Mono {
		b.lookAt = b.step.Mono + unfinishedNanos
		b.step.Timers.Set(b.lookAt, step.TimerArchives, 0)
	}
	return abandoned
}

// unfinishedNanos is the interval between checks for abandoned restores. It exceeds the time that a restore takes to start.
const unfinishedNanos = int64(10e9)

// complete dispatches the completion of an archive operation.
func (b *backups) complete(c *event.Completion) {
	done := b.packs[c.Ticket]
	delete(b.packs, c.Ticket)
	if done != nil {
		done(c)
	}

	if c.Kind == event.Pack && c.Err != nil {
		b.groups.BackupReadFailed(c.Group, c.Err)
	}
}

func (b *backups) Shared() bool { return b.accounts.Shared() }

func (b *backups) Publish(account string, m *backup.Message) bool {
	to := []byte(m.Subject)
	return b.accounts.OrDetached(account).Publish(to, bridge.Message{Subject: to, Reply: []byte(m.Reply), Header: m.Header, Payload: m.Payload}) > 0
}

func (b *backups) Congested(account, subject string) bool {
	return b.accounts.OrDetached(account).Congested([]byte(subject))
}

func (b *backups) HasInterest(account, subject string) bool {
	return b.accounts.OrDetached(account).HasInterest([]byte(subject))
}

func (b *backups) Watch(account, subject string, session uint64) (interested bool) {
	b.watched[session], interested = b.callbacks.Watch(b.accounts.OrDetached(account), &bridge.Watch{Subject: subject}, func(interested bool) {
		b.sessions.Interest(session, interested)
	})
	return interested
}

func (b *backups) Unwatch(session uint64) {
	b.callbacks.Unwatch(b.watched[session])
	delete(b.watched, session)
}

func (b *backups) Listen(account, pattern string, session uint64) {
	b.chunks[session] = b.callbacks.Subscribe(b.accounts.OrDetached(account), pattern, func(m *bridge.Message) bool {
		if !m.FromClient() {
			return false
		}
		b.sessions.Received(session, &backup.Message{Reply: string(m.Reply), Payload: m.Payload})
		return true
	})
}

func (b *backups) Unlisten(session uint64) {
	b.callbacks.Unsubscribe(b.chunks[session])
	delete(b.chunks, session)
}

func (b *backups) Submit(op *event.Op, done func(*event.Completion)) {
	if done != nil {
		op.Ticket = b.groups.Ticket()
		b.packs[op.Ticket] = done
	}
	if op.Kind == event.Hold {
		b.holds = append(b.holds, *op)
		return
	}
	b.groups.Submit(*op)
}
