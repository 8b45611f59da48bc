// Package multiraft runs the Raft groups of a server: the catalog and the streams. It starts and stops replicas as the catalog dictates,
// proposes commands, combines the appends of all groups into one write per step, applies committed entries, and maintains checkpoints and
// message blocks.
//
// It does not talk to clients. Effects of applied entries and leadership changes are reported to World.
//
// Groups is the registry and the entry point. It delegates to lifecycle (starting and stopping replicas), proposals (pending commands),
// saver (checkpoints and blocks), ticker (elections, heartbeats, quiescence) and usage (storage accounting).
package multiraft

import (
	"weir/model/command"
	"weir/model/effect"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/internal/fairshare"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/multiraft/internal/clock"
	"weir/node/multiraft/internal/fetch"
	"weir/node/multiraft/internal/journal"
	"weir/node/multiraft/internal/placement"
	"weir/node/multiraft/internal/repair"
	"weir/node/multiraft/internal/snap"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// World connects the groups to the other rooms.
type World struct {
	Server
	Accounts
	Observer
}

// Server is the server that the groups run on.
type Server interface {
	// Log writes a line to the server log.
	Log(level event.Level, text string)
	// Hello returns this server's current handshake.
	Hello() peerwire.Hello
	// AskMajority asks the stream's leader whether it is in contact with a majority. done gets false on timeout.
	AskMajority(g *Group, done func(heard bool))
}

// Accounts looks up accounts and measures the time spent on each.
type Accounts interface {
	// Account returns the account of a name; nil when it is not configured.
	Account(name string) *Account
	// Shared reports whether several accounts compete for the server's time.
	Shared() bool
	// WorkFor charges the following work to an account; nil for none.
	WorkFor(a *Account)
}

// Observer receives the events of groups.
type Observer interface {
	// Committed reports the commit latency of an entry proposed here.
	Committed(nanos int64)
	// Effect carries out an effect of an applied entry, in the order of the log. batch has the callers that wait for results; it is nil
	// when the entry was not proposed here in this run of the process.
	Effect(g *Group, batch *replica.Batch, f *effect.Effect)
	// Applied is called after all effects of a stream entry. stored means that messages were added, changed that messages were removed or
	// the configuration changed.
	Applied(g *Group, stored, changed bool)
	// Undone reports that no command of the batch will ever be applied.
	Undone(g *Group, batch *replica.Batch)
	// Elected is called when this server starts leading a group. For a stream, Serves follows once it can be served.
	Elected(g *Group)
	Serves(g *Group)
	// Lost is called when this server stops leading the group. stalled means that there is no quorum.
	Lost(g *Group, stalled bool)
	// Changes is called before a stream's catalog entry is replaced by next, which is nil if the stream is deleted.
	Changes(g *Group, next *meta.Stream)
	// Appeared reports that a stream was created or restored.
	Appeared(entry *meta.Stream)
	// GivenUp reports that the local replica was dropped while the stream lives on elsewhere.
	GivenUp(g *Group)
	// Ending is called just before a deleted stream is removed, while it can still be looked up.
	Ending(g *Group)
	// Ended is called after the local replica of a deleted stream is removed. waiting are the batches whose outcome is unknown.
	Ended(g *Group, waiting []*replica.Batch)
	// Release unsubscribes a stream from its subjects; see bridge.Account.Capture.
	Release(g *Group)
	// Schedule returns the stream time at which its next message schedule is due, or 0.
	Schedule(g *Group) int64
	// Fire proposes the schedules and dead letters that are due, and returns the command that runs the other timers.
	Fire(g *Group) command.Kind
	// ServerRemoved is called on the catalog leader when a server is removed from the cluster.
	ServerRemoved(s *meta.Server)
}

// Parts are the components that Groups shares with the rest of the server.
type Parts struct {
	Peers  *peers.Table
	Random *step.Random
	Timers *step.Timers
	Turns  *fairshare.Queue
	// Uplinks may be nil.
	Uplinks placement.Uplinks
}

// Groups are the Raft groups of one server. It is not safe for concurrent use.
type Groups struct {
	world  World
	config Config
	peers  *peers.Table
	random *step.Random
	timers *step.Timers
	turns  *fairshare.Queue
	now    event.Time // of the step
	wall   int64      // cluster time; see package clock
	start  event.Time
	clock  clock.Clock
	body   []byte // scratch buffer for frame payloads

	catalog      *meta.Machine
	catalogGroup *Group // of the catalog; nil without JetStream
	byID         map[ident.Group]*Group
	byName       map[streamKey]*Group
	order        []*Group // every group with a replica, in the order of their start
	stopping     bool     // the server is shutting down
	leaving      bool     // leaderships are being transferred for a shutdown

	orders []event.Op // snapshot and archive operations, emitted after the step's checkpoints

	leaders   *Leaders
	reads     *fetch.Queue
	transfers *snap.Transfers
	repairs   *repair.Repairer
	placement *placement.Controller
	journal   *journal.Journal
	commits   *commitQueue
	saver     saver
	ticker    ticker
	usage     usage
	proposals proposals
	lifecycle lifecycle
}

type streamKey struct{ account, stream string }

// New returns the groups of a starting server. Without JetStream there are none, and only leaders are tracked.
func New(world World, config Config, parts Parts, now event.Time) *Groups {
	gs := &Groups{
		world: world, config: config, peers: parts.Peers, random: parts.Random, timers: parts.Timers, turns: parts.Turns,
		now: now, wall: now.Wall, start: now, clock: clock.New(now.Mono, now.Wall),
		byID: map[ident.Group]*Group{}, byName: map[streamKey]*Group{},
	}
	gs.journal = journal.New(logWorld{gs}, gs.timers, config.electionNanos())
	gs.saver = saver{groups: gs, saves: map[event.Ticket]saving{}}
	gs.ticker.groups, gs.usage.groups, gs.proposals.groups = gs, gs, gs
	gs.proposals.slicer.SliceConfig = config.Slices
	gs.lifecycle = lifecycle{groups: gs, recovered: map[ident.Group]*event.Group{}, opened: !config.Enabled}
	gs.commits = newCommitQueue(commitWorld{logWorld{gs}}, gs.timers)
	gs.leaders = newLeaders(leadersWorld{gs}, config.Server)
	gs.reads = fetch.New(readsWorld{gs}, config.ReadsMax)
	gs.transfers = snap.New(transferWorld{gs}, config.electionNanos())
	gs.repairs = repair.New(repairWorld{gs}, config.repairs())
	gs.placement = placement.New(placementWorld{gs}, config.placement(), gs.peers, parts.Uplinks)
	return gs
}

// Open starts the groups from their recovered state.
func (gs *Groups) Open(recovered []event.Group) error {
	for i := range recovered {
		gs.lifecycle.recovered[recovered[i].ID] = &recovered[i]
	}
	if err := gs.lifecycle.openCatalog(); err != nil {
		return err
	}
	gs.ticker.armTicks()
	gs.armScrub()
	return nil
}

// Begin sets the time of a step and returns the cluster time in unix nanoseconds.
func (gs *Groups) Begin(now event.Time) int64 {
	gs.wall = gs.clock.Read(now.Mono, now.Wall)
	gs.now = now
	return gs.wall
}

// Ready reports whether all recovered groups are served. A clustered server is always ready, because other servers can serve its clients.
func (gs *Groups) Ready() bool {
	if gs.clustered() {
		return true
	}
	if !gs.lifecycle.opened {
		return false
	}
	for _, g := range gs.order {
		if gs.Leader(g.ID) == 0 && g.Replica.Broken() == nil {
			return false
		}
	}
	return true
}

// clustered reports whether the server is, or may become, a part of a cluster.
func (gs *Groups) clustered() bool { return gs.config.Cluster != "" }
