package placement

import (
	"encoding/json"
	"fmt"
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/replica"
	"weir/spec/assert"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// A cluster must have exactly one catalog, but a server with an empty disk cannot tell a new cluster from one whose other servers are
// down. So it creates no catalog on its own judgement. It waits until a leader invites it, or until the servers around it agree that it is
// the founder (agreement.go).
//
// The founder starts as the only member. The others join as any later server does: the leader invites them, registers them and adds them
// by membership changes. Once the founding servers vote, the leader proposes FormCatalog, and the catalog takes the commands of clients.

// InitialState is the metadata of the catalog's group in the log.
type InitialState struct {
	// Founder is the server that founded the catalog.
	Founder ident.Server `json:"founder,string"`
	// Replica is the Raft id of this server's replica.
	Replica uint64 `json:"replica,string"`
	// Members are the members at the founding.
	Members []replica.Member `json:"members"`
	// Servers is the number of founding servers. It is 0 if the catalog began without a cluster, and in old logs. The current configuration
	// counts then.
	Servers int `json:"servers,omitempty"`
	// SetAside marks the catalog of a stream that was set aside. The members in that stream's checkpoint do not count.
	SetAside bool `json:"set_aside,omitempty"`
}

//go:generate go tool stringer -type=replicaState,stance -output=enum_string.go

// replicaState says what a server has of the catalog.
//
//	from     to       when
//	absent   started  the replica is read from the disk, or the server founds a catalog or is invited
//	absent   damaged  the replica on the disk cannot be read
//	damaged  started  the server is invited
//	started  started  a replica with a new id continues from the applied state of the old one
//	started  damaged  the replica is given up
type replicaState uint8

const (
	// absent means that the disk has no replica. A server without JetStream stays in this state.
	absent replicaState = iota
	// damaged means that the disk has a replica that is not usable.
	damaged
	// started means that a replica runs.
	started
)

// Bootstrap gets a server its replica of the catalog, and opens a new catalog to clients. It keeps these invariants:
//
//   - The server names a catalog in its handshake exactly while the state is started.
//   - It founds a catalog only in the state absent, with no stream on its disk, and with a session to another server.
//   - It never returns to the state absent, so a catalog that it has lost is not replaced by an empty one.
type Bootstrap struct {
	step   *step.Context
	env    Env
	config Config
	peers  *peers.Table

	state replicaState
	// initial describes the replica that has started. In the other states it has only the Raft id that the next replica will take.
	initial   InitialState
	agreement agreement // matters only until the replica has started

	toldLost bool  // the log has said that no server has the catalog
	formsAt  int64 // the monotonic time before which FormCatalog is not proposed again
}

func newBootstrap(ctx *step.Context, env Env, config Config, others *peers.Table) *Bootstrap {
	return &Bootstrap{step: ctx, env: env, config: config, peers: others, agreement: newAgreement(others, config.JetStream)}
}

// Await records that this server has no running replica, and will use the Raft id when it founds or joins a catalog. isDamaged means that
// an unusable replica is on the disk.
func (b *Bootstrap) Await(id uint64, isDamaged bool) {
	assert.True(isDamaged || b.state == absent, "a server does not forget that it has had a catalog")
	b.initial = InitialState{Replica: id}
	if isDamaged {
		b.state = damaged
	}
}

// Begin records that this server's replica starts.
func (b *Bootstrap) Begin(initial *InitialState) {
	b.state, b.initial = started, *initial
	b.initial.Members = slices.Clone(initial.Members)
}

// Replacement returns the metadata for a replica that replaces the running one.
func (b *Bootstrap) Replacement(id uint64) *InitialState {
	return &InitialState{Founder: b.initial.Founder, Replica: id, Members: b.initial.Members, Servers: b.initial.Servers}
}

// Founder returns the server that founded the catalog, or 0 as long as this server has no replica of it.
func (b *Bootstrap) Founder() ident.Server { return b.initial.Founder }

// Damaged reports whether the disk has a replica of the catalog that is not usable.
func (b *Bootstrap) Damaged() bool { return b.state == damaged }

// NeverClustered reports whether this server has created its catalog without a cluster, and has not even registered itself there.
func (b *Bootstrap) NeverClustered() bool {
	createdAlone := b.state == started && b.initial.Founder == b.config.Server && b.initial.Servers == 0
	return createdAlone && b.env.Catalog().Registrations() == 0
}

// FillHello adds the catalog's fields to a handshake.
func (b *Bootstrap) FillHello(h *peerwire.Hello) {
	h.Catalog, h.Replica = b.initial.Founder, b.initial.Replica
	if b.state == started {
		return
	}
	h.Unclaimed = b.env.Unclaimed()
	// Streams show that there was a catalog, even if nothing is left of it.
	h.Lost = b.state == damaged || h.Unclaimed > 0
	h.Bootstrap = b.part()
}

// part returns this server's part in the agreement.
func (b *Bootstrap) part() *peerwire.Bootstrap {
	var unreached []string
	if b.config.JetStream && b.config.Unreached != nil {
		unreached = b.config.Unreached()
	}
	return b.agreement.part(b.self(), unreached)
}

// self returns this server as a candidate.
func (b *Bootstrap) self() peerwire.Candidate {
	return peerwire.Candidate{Name: b.config.Name, Replica: b.initial.Replica}
}

// agreeing reports whether this server takes part in the agreement on the founder. One without JetStream always does.
func (b *Bootstrap) agreeing() bool { return b.config.Cluster != "" && b.state != started }

// Awaited says what a server without a catalog is waiting for. It returns "" if the server has a catalog, or may create one now.
func (b *Bootstrap) Awaited() string {
	if !b.agreeing() || !b.config.JetStream {
		return ""
	}
	return b.agreement.awaited(new(b.env.Hello()))
}

// ServerUp handles a new session with another server.
func (b *Bootstrap) ServerUp() {
	b.agreement.forgetAnnounced() // the handshake may have carried an earlier part
	b.advance()
}

// announceTicks is the interval at which a server without a catalog repeats its part, which a handshake under way may have missed.
const announceTicks = 10

// tick does what is due at the given tick.
func (b *Bootstrap) tick(ticks uint64) {
	if ticks%announceTicks == 0 {
		b.agreement.forgetAnnounced()
	}
	b.advance()
}

// advance does this server's part in the agreement, and creates the catalog if this server is the founder.
func (b *Bootstrap) advance() {
	if !b.agreeing() {
		return
	}
	b.agreement.choose(b.self())

	if b.config.JetStream {
		// The handshake has the current number of expected servers, which falls when a route turns out to lead to this server.
		own := b.env.Hello()
		if b.agreement.awaited(&own) == "" {
			b.found(&own)
			return
		}
		b.logIfLost(&own)
	}
	if b.agreement.isNews(b.part()) {
		introduce(b.env, b.peers)
	}
}

// logIfLost logs once that all servers are there, and that no catalog is created because one of them has lost its own.
func (b *Bootstrap) logIfLost(own *peerwire.Hello) {
	server := b.agreement.lostAt(own)
	allConnected := 1+len(b.peers.All()) >= own.Expected
	if b.toldLost || server == "" || !allConnected || b.agreement.catalogHolder() != nil {
		return
	}
	b.toldLost = true
	b.step.Log(event.Error, fmt.Sprintf("No server has the stream catalog; not creating a new one, because that would delete the streams of "+
		"server %q, which cannot read its copy: restore the data directory of a server from a copy", server))
}

// found creates the catalog, with this server as its only member.
func (b *Bootstrap) found(own *peerwire.Hello) {
	assert.True(b.state == absent && own.Unclaimed == 0, "a lost catalog is not replaced by an empty one")

	self := replica.Member{ID: b.initial.Replica, Server: b.config.Server}
	initial := &InitialState{Founder: self.Server, Replica: self.ID, Members: []replica.Member{self}, Servers: b.agreement.founders(own)}
	if err := b.start(initial); err != nil {
		b.step.Log(event.Error, "Failed to create the stream catalog: "+err.Error())
		return
	}
	b.step.Log(event.Info, fmt.Sprintf("JetStream cluster %q bootstrapped by this server", b.config.Cluster))
}

// invitation returns what another server needs to start a replica of this server's catalog.
func (b *Bootstrap) invitation() peerwire.Invitation {
	return peerwire.Invitation{Offered: true, Members: jsapi.AppendJSON(nil, b.initial.Members), Founders: uint64(b.founders())}
}

// join accepts an invitation to the catalog of a founder. The error wraps peerwire.ErrMalformed.
func (b *Bootstrap) join(founder ident.Server, invitation *peerwire.Invitation) error {
	if b.state == started {
		introduce(b.env, b.peers) // the handshake of the leader's session may have begun before the replica did
		return nil
	}
	if invitation.Founders > meta.ServersMax {
		return fmt.Errorf("%w: %d servers of the catalog", peerwire.ErrMalformed, invitation.Founders)
	}
	initial := &InitialState{Founder: founder, Replica: b.initial.Replica, Servers: int(invitation.Founders)}
	if err := json.Unmarshal(invitation.Members, &initial.Members); err != nil {
		return fmt.Errorf("%w: members of the catalog: %w", peerwire.ErrMalformed, err)
	}
	if err := b.start(initial); err != nil {
		b.step.Log(event.Error, "Failed to join the stream catalog: "+err.Error())
	}
	return nil
}

// start starts this server's replica, and tells the other servers. After an error the state is unchanged.
func (b *Bootstrap) start(initial *InitialState) error {
	state, before := b.state, b.initial
	if err := b.env.Start(initial); err != nil {
		b.state, b.initial = state, before // Start may have called Begin
		return err
	}
	introduce(b.env, b.peers)
	return nil
}

// founders returns the number of servers that must have joined before the catalog takes the commands of clients.
func (b *Bootstrap) founders() int {
	if b.initial.Servers > 0 {
		return b.initial.Servers
	}
	return b.config.Expected
}

// Complete reports whether all founding servers have joined the catalog. Until then it accepts no client commands, because they would be
// on one disk only.
func (b *Bootstrap) Complete() bool {
	return b.config.Cluster == "" || b.state == started && b.env.Catalog().Formed()
}

// FoundersRegistered reports whether the catalog knows all founding servers.
func (b *Bootstrap) FoundersRegistered() bool {
	return b.Complete() || b.env.Catalog().Registrations() >= uint64(b.founders())
}

// form proposes FormCatalog once all founding servers vote. Only the leader of the catalog calls it.
func (b *Bootstrap) form() {
	if b.Complete() || b.formsAt > b.step.Mono || !b.env.CanChange(catalog) || !b.FoundersRegistered() {
		return
	}
	if b.env.RaiseExpected() {
		return // no request should find a new cluster at an old version
	}
	voters := 0
	for _, m := range b.env.Replica(catalog).Members() {
		if !m.Learner {
			voters++
		}
	}
	if voters >= min(b.founders(), len(b.env.Catalog().Servers())) {
		b.formsAt = b.step.Mono + retryNanos
		b.env.Propose(new(meta.Form()))
	}
}
