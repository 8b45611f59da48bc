package placement

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// The catalog is bootstrapped (founded) once, by the server that all others agree on (agreement.go). It starts as the only member. The others
// join as any later server does: the leader invites them, registers them and adds them by membership changes.

// InitialState is the metadata of the catalog's group in the log.
type InitialState struct {
	// Founder is the server that founded the catalog.
	Founder ident.Server `json:"founder,string"`
	// Replica is the Raft id of this server's replica.
	Replica uint64 `json:"replica,string"`
	// Members are the members at the founding.
	Members []replica.Member `json:"members"`
	// Servers is the number of configured JetStream servers at bootstrap. It is 0 in old logs, where the current configuration is used.
	Servers int `json:"servers,omitempty"`
	// SetAside marks the catalog of a stream that was set aside. The members in that stream's checkpoint do not count.
	SetAside bool `json:"set_aside,omitempty"`
}

// bootstrapState is this server's view of the catalog's bootstrap.
type bootstrapState struct {
	// founder is the server that founded the catalog; 0 as long as this server has no replica of it. first are the members then, and
	// servers how many founded it together; 0: as many as are configured.
	founder ident.Server
	first   []replica.Member
	servers int
	// replica is the Raft id of this server's replica, which may not have begun yet.
	replica uint64
	// damaged says that the disk has a replica of the catalog that is not usable.
	damaged  bool
	toldLost bool  // the operator was told that no server has the catalog
	formsAt  int64 // earliest monotonic time at which FormCatalog is proposed again
	removed  bool  // this server has been removed from the catalog
	released bool  // and nothing of it is needed any more
}

// Begin notes that this server's replica of the catalog begins.
func (c *Controller) Begin(b *InitialState) {
	c.founder, c.first, c.servers, c.replica, c.damaged = b.Founder, slices.Clone(b.Members), b.Servers, b.Replica, false
}

// Await records that this server has no catalog replica and will use the Raft id when it founds or joins one. damaged means that an
// unusable replica is on disk.
func (c *Controller) Await(id uint64, damaged bool) { c.founder, c.replica, c.damaged = 0, id, damaged }

// Replacement returns the metadata for a replica that replaces the local one.
func (c *Controller) Replacement(id uint64) *InitialState {
	return &InitialState{Founder: c.founder, Replica: id, Members: c.first, Servers: c.servers}
}

// Founder returns the server that founded the catalog, or 0 as long as this server has no replica of it.
func (c *Controller) Founder() ident.Server { return c.founder }

// NeverClustered reports whether this server has created its catalog alone, and has not even registered itself there.
func (c *Controller) NeverClustered() bool {
	return c.founder != 0 && c.founder == c.config.Server && c.servers == 0 && c.env.Catalog().Registrations() == 0
}

// Damaged reports whether the disk has a replica of the catalog that is not usable.
func (c *Controller) Damaged() bool { return c.damaged }

// FillHello adds the catalog's fields to a handshake.
func (c *Controller) FillHello(h *peerwire.Hello) {
	h.Catalog, h.Lost, h.Replica = c.founder, c.lost(), c.replica
	if c.founder == 0 {
		h.Unclaimed = c.env.Unclaimed()
		h.Bootstrap = c.part()
	}
}

// lost reports whether this server had a catalog that it cannot read. A new catalog would not know its streams and would delete them.
func (c *Controller) lost() bool { return c.damaged || c.founder == 0 && c.env.Unclaimed() > 0 }

// founders returns the number of servers that bootstrap the catalog.
func (c *Controller) founders() int {
	if c.servers > 0 {
		return c.servers
	}
	return c.config.Expected
}

// ServerUp handles a new session with another server.
func (c *Controller) ServerUp() {
	c.announced = nil // the handshake may have carried an earlier part
	c.bootstrapIfAgreed()
}

// bootstrapIfAgreed does this server's part in the agreement, and creates the catalog if it is the founder.
func (c *Controller) bootstrapIfAgreed() {
	if c.config.Cluster == "" || c.env.Replica(catalog) != nil {
		return
	}
	c.chooseCandidate()
	if !c.config.JetStream {
		c.announcePart()
		return
	}
	c.config.Expected = min(c.config.Expected, c.env.Hello().Expected) // a route may have turned out to lead to this server
	if c.Awaited() == "" {
		c.bootstrap(min(c.withJetStream(), c.config.Expected))
		return
	}
	c.announcePart()
	if name := c.lostAt(); name != "" && c.catalogHolder() == nil && 1+len(c.peers.All()) >= c.config.Expected {
		c.logLost(name)
	}
}

// withJetStream counts the connected servers with JetStream, this one included.
func (c *Controller) withJetStream() int {
	n := 1
	for _, p := range c.peers.All() {
		if p.Hello.JetStream {
			n++
		}
	}
	return n
}

// lostAt returns the name of this or a connected server that has lost its catalog, or "".
func (c *Controller) lostAt() string {
	for _, p := range c.peers.All() {
		if p.Hello.JetStream && p.Hello.Lost {
			return p.Hello.Name
		}
	}
	if c.lost() {
		return c.config.Name
	}
	return ""
}

// logLost logs once why no catalog is created.
func (c *Controller) logLost(server string) {
	if c.toldLost {
		return
	}
	c.toldLost = true
	c.step.Log(event.Error, fmt.Sprintf("No server has the stream catalog; not creating a new one, because that would delete the streams of "+
		"server %q, which cannot read its copy: restore the data directory of a server from a copy", server))
}

// bootstrap creates the catalog with this server as its only member, expecting the given number of servers.
func (c *Controller) bootstrap(servers int) {
	own := replica.Member{ID: c.replica, Server: c.config.Server}
	if err := c.env.Start(&InitialState{Founder: c.config.Server, Replica: own.ID, Members: []replica.Member{own}, Servers: servers}); err != nil {
		c.step.Log(event.Error, "Failed to create the stream catalog: "+err.Error())
		return
	}
	c.step.Log(event.Info, fmt.Sprintf("JetStream cluster %q bootstrapped by this server", c.config.Cluster))
	c.Introduce()
}

// Introduce broadcasts this server's updated handshake.
func (c *Controller) Introduce() {
	hello := c.env.Hello()
	body := introduction(&hello)
	for _, p := range c.peers.All() {
		c.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Join, Payload: body})
	}
}

// introduction encodes a Hello for an established session, omitting the fields that only the handshake needs.
func introduction(hello *peerwire.Hello) []byte {
	hello.User, hello.Password = "", ""
	return jsapi.AppendJSON(nil, hello)
}

// hasApplied reports whether the local catalog has reached an index, which is 0 if it is unknown.
func (c *Controller) hasApplied(index uint64) bool {
	return index != 0 && c.founder != 0 && c.env.Catalog().Applied() >= index
}

// Introduced handles another server's updated handshake or its invitation to the catalog. The error wraps peerwire.ErrMalformed.
func (c *Controller) Introduced(p *peers.Peer, f *peerwire.Frame) error {
	hello, err := peerwire.ParseIntroduction(f.Payload, p.ID)
	if err != nil {
		return err
	}
	if strings.HasPrefix(hello.Address, ":") {
		hello.Address = p.Hello.Address // the handshake has completed it with the host that it came from
	}
	p.Hello = hello
	if hello.Removed == c.config.Server && hello.Catalog == c.founder && !hello.GivenUp && !c.hasApplied(hello.RemovedAsOf) {
		c.NoteRemoved()
		c.released = hello.Released
	}
	if !f.Invitation.Offered || !c.config.JetStream || hello.Catalog == 0 {
		c.bootstrapIfAgreed()
		return nil
	}
	if c.env.Replica(catalog) != nil {
		c.Introduce() // the handshake of this session may have begun before the replica did
		return nil
	}
	if f.Invitation.Founders > meta.ServersMax {
		return fmt.Errorf("%w: %d servers of the catalog", peerwire.ErrMalformed, f.Invitation.Founders)
	}
	initial := &InitialState{Founder: hello.Catalog, Replica: c.replica, Servers: int(f.Invitation.Founders)}
	if err := json.Unmarshal(f.Invitation.Members, &initial.Members); err != nil {
		return fmt.Errorf("%w: members of the catalog: %w", peerwire.ErrMalformed, err)
	}
	if err := c.env.Start(initial); err != nil {
		c.step.Log(event.Error, "Failed to join the stream catalog: "+err.Error())
		return nil
	}
	c.Introduce()
	return nil
}
