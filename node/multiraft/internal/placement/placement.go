// Package placement joins the servers of a cluster into one catalog and moves replicas to where the catalog places them.
//
// The catalog makes the decisions (model/meta); a Controller executes one server's part. It founds or joins the catalog, registers servers,
// changes the members of the groups led here, and paces drains and rebalances. Connected routes never produce two
// catalogs, a lost catalog is never replaced by an empty one, and no membership change costs a group its quorum.
package placement

import (
	"weir/model/command"
	"weir/model/meta"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// catalog is the group of the catalog of streams.
const catalog = meta.Group

// retryNanos is the delay before a proposal without effect is repeated.
const retryNanos = int64(1e9)

// Env is the part of the server that a Controller uses.
type Env interface {
	// Hello returns this server's current handshake.
	Hello() peerwire.Hello
	// Unclaimed returns the number of recovered groups that no catalog has claimed yet.
	Unclaimed() int
	// Start starts this server's replica of the catalog, which has none, and calls Bootstrap.Begin.
	Start(b *InitialState) error
	// Catalog is the catalog as far as it is applied here, for reading.
	Catalog() *meta.Machine
	// ReadBarrier calls then once the catalog here is as new as that of its leader, or with false when that can not be known.
	ReadBarrier(then func(ok bool))
	// ConfirmLeadership calls then once a majority has answered the leader of the catalog, which is this server.
	ConfirmLeadership(then func(ok bool))
	// Propose proposes a command to the catalog, wherever it is led, and keeps nothing of c. The command may be lost.
	Propose(c *command.Command)
	// Replica returns this server's replica of a group; nil without one.
	Replica(group ident.Group) Replica
	// Leads reports whether this server serves a group as its leader, CanChange whether it also takes commands now.
	Leads(group ident.Group) bool
	CanChange(group ident.Group) bool
	// Damaged reports whether a server, which may be this one, has announced damage to its replica of a group.
	Damaged(server ident.Server, group ident.Group) bool
	// MaxHAAssets returns the configured max_ha_assets, or 0.
	MaxHAAssets() int
	// AddSpace adds the room of the servers and the sizes of the streams to a view.
	AddSpace(view *meta.View)
	// RaiseExpected reports whether the cluster version is about to rise.
	RaiseExpected() bool
	// Wake wakes a quiescent group so that its membership is reconciled.
	Wake(group ident.Group)
	// ProposeTick appends an entry to the log of a stream that is led here. The entry only does what time has made due.
	ProposeTick(group ident.Group)
	// Change begins a change of the members of a group that is led here. One that is refused, as another is under way, has no effect.
	Change(group ident.Group, c replica.Change)
	// HandOver says that the leader of a group, which is this server, is the next member to be removed.
	HandOver(group ident.Group)
}

// Replica is the part of *replica.Replica that a Controller uses.
type Replica interface {
	ID() uint64
	Members() []replica.Member
	// EffectiveMembers is like Members, but members whose votes a rescue ignores are learners, and the rescuer is a voter.
	EffectiveMembers() []replica.Member
	// Rescuing reports whether a rescue is in progress.
	Rescuing() bool
	// MembersSettled reports whether no change of the members is under way.
	MembersSettled() bool
	Commit() uint64
	LastIndex() uint64
	Progress(id uint64) (replica.Progress, bool)
}

// Config is the fixed part of a Controller.
type Config struct {
	// Server and Name identify this server, Cluster is the name of its cluster; "" on its own.
	Server        ident.Server
	Name, Cluster string
	// Expected is how many servers the configuration names, this one included.
	Expected int
	// Unreached, if not nil, returns the configured routes that do not lead to a session at the moment.
	Unreached func() []string
	// JetStream says that this server takes part in the catalog.
	JetStream bool
	// UniqueTag is the prefix of the tag in which the servers of a stream have to differ; "": no such rule.
	UniqueTag string
}

// Controller executes one server's part of placement. It is not safe for concurrent use.
type Controller struct {
	step   *step.Context
	env    Env
	config Config
	peers  *peers.Table
	ticks  uint64

	// Bootstrap gets this server its replica of the catalog.
	Bootstrap *Bootstrap

	removed     bool                   // this server has been removed from the catalog
	released    bool                   // and nothing of it is needed any more
	registering map[ident.Server]int64 // by server: the monotone time until which its registration is not proposed again

	reading     map[ident.Group]bool              // groups that wait for the catalog to be current
	reported    map[ident.Group]convergenceReport // the placements reported last
	rolls       map[ident.Group]rollCall          // of the groups that are to lose a voter
	spare       []replica.Member
	missingFrom int // where the next search for streams that lack replicas begins
	misfitFrom  int // the same for moves that do not fit
	scan        meta.Scan
	moved       int                   // the last value of meta.Rebalance.Moved that was seen
	movedAt     int64                 // the monotonic time at which it changed
	givingUp    map[ident.Group]int64 // the monotonic time until which giving up a stream's move is not proposed again
}

// New returns the Controller of a server that has no replica of the catalog yet.
func New(ctx *step.Context, env Env, config Config, others *peers.Table) *Controller {
	return &Controller{
		step: ctx, env: env, config: config, peers: others, Bootstrap: newBootstrap(ctx, env, config, others),
		registering: map[ident.Server]int64{}, reading: map[ident.Group]bool{}, reported: map[ident.Group]convergenceReport{},
		rolls: map[ident.Group]rollCall{}, givingUp: map[ident.Group]int64{},
	}
}

// Tick does what is due. The owner calls it every few milliseconds.
func (c *Controller) Tick() {
	c.ticks++
	if !c.config.JetStream {
		return
	}
	c.placeMissing()
	c.giveUpMisfits()
	c.redistribute()
	c.Bootstrap.tick(c.ticks)
	c.admitServers()
}

// View returns this server's view of the cluster, which catalog commands carry.
func (c *Controller) View() meta.View {
	v := meta.View{Cluster: c.config.Cluster, UniqueTag: c.config.UniqueTag, Online: []ident.Server{c.config.Server}}
	for _, p := range c.peers.All() {
		if !p.Silent && p.Hello.JetStream {
			v.Online = append(v.Online, p.ID)
		}
	}
	c.env.AddSpace(&v)
	return v
}

// online reports whether a server can be reached.
func (c *Controller) online(id ident.Server) bool {
	return id == c.config.Server || c.peers.Get(id) != nil
}
