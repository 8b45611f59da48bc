// Package volumes protects a cluster from data directories that have gone back in time, as after the restore of a volume snapshot. Raft
// assumes that this never happens.
//
// Servers tell each other how far their logs have got (positions.go). From that a Keeper decides who may be elected (history.go), whether the
// others have gone on without a replica's entries (resumed.go), and whether a replica that has ended is kept (aside.go). Where only the
// stream's leader can tell that, it asks the leader (inquiry.go, terms.go). It starts and drops no replica itself.
package volumes

import (
	"maps"
	"time"

	"weir/model/meta"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// Env is the part of the server that a Keeper uses.
type Env interface {
	// Name describes a group in log lines.
	Name(group ident.Group) string
	// Hello returns this server's current handshake.
	Hello() peerwire.Hello
	// Catalog is the catalog that the streams follow, and CatalogID its identity. CatalogCurrent reports whether it has caught up since the start.
	Catalog() *meta.Machine
	CatalogID() ident.Server
	CatalogCurrent() bool
	// Group returns a group, or false if it is unknown. Running returns all that have a replica here.
	Group(id ident.Group) (Group, bool)
	Running() []Group
	// Dependable reports whether another server can be counted on for a majority of a group.
	Dependable(server ident.Server, group ident.Group) bool
	// Wake ends the quiescence of a group, and Campaign starts an election if it still has a replica here.
	Wake(group ident.Group)
	Campaign(group ident.Group)
	// Surveyed says that the wait for reports is over, so that no replica is Undecided any more.
	Surveyed()
	// Leader returns the server that leads a group, or 0. ConfirmLeadership finds out whether a majority follows this server as that leader.
	Leader(group ident.Group) ident.Server
	ConfirmLeadership(group ident.Group, then func(confirmed bool))
	// Answered ends a Keeper.Inquire. goneOn is false too if no leader has answered.
	Answered(group ident.Group, goneOn bool)
	// Submit hands an operation to the storage. Its outcome goes to Keeper.Saved.
	Submit(op event.Op)
}

// Group is a Raft group as it is during one call.
type Group struct {
	ID      ident.Group
	Entry   *meta.Stream     // nil for the catalog
	Replica *replica.Replica // nil if this server has none
	Terms   *Terms           // of that replica
	*State
}

// Config is the fixed part of a Keeper.
type Config struct {
	// Server and Name identify this server.
	Server ident.Server
	Name   string
	// Enabled says that it has JetStream, and Clustered that it is in a cluster.
	Enabled, Clustered bool
	// ElectionTicks is the election timeout.
	ElectionTicks int
	// Groups bounds the groups whose positions it witnesses.
	Groups int
	// Witnessed are the positions that the data directory has recorded.
	Witnessed map[ident.Group]event.Position
}

// Keeper holds what one server knows of the logs on the others. It is not safe for concurrent use.
type Keeper struct {
	step   *step.Context
	env    Env
	config Config
	peers  *peers.Table
	ticks  uint64

	reports map[ident.Server]*report // of the servers with a session
	// witnessed is the newest position that each stream is known to have reached while it had one voter, and where it has resumed.
	witnessed  map[ident.Group]event.Position
	unsaved    bool
	urgent     bool // what is unsaved includes where a stream has resumed
	saving     bool
	advanced   []ident.Group // unreplicated streams here of whose position the witnesses have yet to hear
	informedAt int64         // monotonic

	surveying bool   // the server has started on an existing disk, and waits for reports
	firstTerm uint64 // above all terms that were used before this start
	blind     bool   // the wait has ended without all servers, and without one that was running before
	forked    bool   // see Forked

	name   string        // of this server in the catalog that it has started with
	clone  bool          // see Clone
	asides []event.Aside // for the next append

	inquiries []inquiry // at most one for each group
}

// New returns the Keeper of a starting server. ctx must hold the time of the start.
func New(ctx *step.Context, env Env, config Config, others *peers.Table) *Keeper {
	k := &Keeper{
		step: ctx, env: env, config: config, peers: others,
		reports: map[ident.Server]*report{}, witnessed: map[ident.Group]event.Position{},
		firstTerm: uint64(max(ctx.Now().Wall, 0) / int64(time.Second)), // groups have fewer elections than one a second
	}
	maps.Copy(k.witnessed, config.Witnessed)
	return k
}

// Survey holds all elections back until the other servers have reported. It precedes the start of recovered replicas.
func (k *Keeper) Survey() { k.surveying = k.config.Clustered }

// Opened follows the start of the catalog. An unused server has no history to protect, and is about to give way, so it awaits no reports.
func (k *Keeper) Opened(unused bool) {
	if unused {
		k.surveying = false
		k.ElectSoleVoters()
	}
	if own := k.env.Catalog().Server(k.config.Server); own != nil {
		k.name = own.Name
	}
}

// Forked reports whether the streams here follow a catalog whose history is not that of the majority.
func (k *Keeper) Forked() bool { return k.forked }

// SetForked changes the result of Forked.
func (k *Keeper) SetForked(forked bool) { k.forked = forked }

// Suspended reports whether a stream must not hear from other servers, because its id may stand for another stream there.
func (k *Keeper) Suspended(group ident.Group) bool { return k.forked && group != meta.Group }

// Ignores reports whether a replica must not hear from a server: it is Suspended, or that server has reported another stream under its id.
// The report comes before the catalogs have shown that they differ, and Raft would meanwhile take the two logs for one.
func (k *Keeper) Ignores(g Group, from ident.Server) bool {
	if k.Suspended(g.ID) {
		return true
	}
	// With a current catalog it is the other server that has the wrong stream. Its report stays after it has adopted the right one.
	if k.env.CatalogCurrent() || k.reports[from] == nil {
		return false
	}

	theirs, reported := k.reports[from].committed[g.ID]
	return reported && theirs.Created != g.created()
}
