package multiraft

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"weir/disk/checkpoint"
	"weir/model/jsapi"
	"weir/node/event"
	"weir/node/replica"
)

// startState is the initial state of a replica.
type startState struct {
	machine replica.Machine
	found   *event.Group
	initial []byte
	id      uint64
	members []replica.Member
	// mark and term are the applied position and the latest term of a replica that replaces another one without a restart.
	mark checkpoint.Mark
	term uint64
}

// startGroup restores the machine from the group's checkpoint and starts its replica on the group's log.
func (l *lifecycle) startGroup(g *Group, s *startState) error {
	slices.SortFunc(s.members, func(a, b replica.Member) int { return cmp.Compare(a.ID, b.ID) })
	config := replica.Config{
		Group: g.ID, ID: s.id, Members: s.members, Machine: s.machine, Meta: s.initial, Boot: l.groups.config.Boot, Load: l.groups.journal.Load(),
		Volatile:      g.Entry != nil && l.volatile(g.Entry),
		Async:         g.Entry != nil && g.Entry.Config.PersistMode == jsapi.AsyncPersist,
		ElectionTicks: l.groups.config.ElectionTicks, LogTailBytes: l.groups.config.LogTailBytes,
		LeaseNanos: l.groups.ticker.leaseNanos(), Leases: l.groups.ticker.leasesAgreed, Asked: l.groups.config.Reads,
		NeedCheckpoint: func(*replica.Replica) { l.groups.saver.wantSave(g) },
		Panicked:       func(fault *replica.Fault) { l.notePanic(g, fault) },
	}
	g.applyPortions(l.groups, &config)
	if pin := l.groups.config.Pin; pin != nil {
		config.Pin = func(term uint64, role replica.Role) int { return pin(g.ID, term, uint8(role)) }
	}
	if s.mark.Index > 0 {
		config.Log, config.Snapshot = s.initialLog()
	}
	if s.found != nil {
		config.Log = s.found.Log
		config.Meta = nil
		mark, members, err := restoreSections(s.machine, &s.found.Checkpoint)
		if err != nil {
			return err
		}
		if members != nil {
			config.Members = members
		}
		config.Snapshot = mark
		if err := g.verifyIndex(); err != nil {
			return err
		}
	}
	r, err := replica.New(config)
	if err != nil {
		return err
	}
	g.Replica = r
	l.groups.noteTime(g, false)
	l.groups.byID[g.ID] = g
	l.groups.order = append(l.groups.order, g)
	l.groups.leaders.Appeared(g.ID)
	if g.ID == CatalogID && s.mark.Index == 0 {
		l.openStreams()
	}
	r.Start(l.groups.journal.NewWriter(r, journaled{g, l.groups.world.Accounts}, l.groups, l.groups.config.DraftBytes), l.groups)
	l.groups.ticker.awaken(g)
	return nil
}

// verifyIndex checks that the restored state machine and message index agree.
func (g *Group) verifyIndex() error {
	if g.Index == nil {
		return nil
	}
	if counted, found := g.Stream.State().Msgs, g.Index.Live(); counted != found {
		return fmt.Errorf("the checkpoint counts %d messages, its blocks hold %d: %w", counted, found, checkpoint.ErrCorrupt)
	}
	return nil
}

// errNoStorage is the reason for not serving a stream whose account has no JetStream.
var errNoStorage = errors.New("its account has no JetStream in the configuration")

// adoptStreams implements Groups.Adopt.
func (l *lifecycle) adoptStreams(a *Account) {
	if l.groups.catalog == nil || a.limits == nil {
		return
	}
	for _, entry := range l.groups.catalog.All() {
		g := l.groups.byID[entry.Group]
		if entry.Account != a.Name() || g == nil || g.Replica != nil || g.Health.Stopped() && !errors.Is(g.Health.Cause(), errNoStorage) {
			continue
		}
		g.Account = a
		l.groups.repairs.Watch(g.ID)
		if _, here := entry.On(l.groups.config.Server); here || len(entry.Replicas) == 0 {
			l.startHere(g)
		} else {
			l.capture(g)
		}
	}
}
