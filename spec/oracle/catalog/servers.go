package catalog

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// Server returns a server, even if it was removed, or nil.
func (c *Catalog) Server(id ident.Server) *meta.Server {
	return find(c.Servers, func(s *meta.Server) bool { return s.ID == id })
}

// Members returns the servers that are not removed.
func (c *Catalog) Members() []*meta.Server {
	return filter(c.Servers, func(s *meta.Server) bool { return !s.Removed })
}

// Register adds or updates a server. A new server succeeds an offline one of the same name.
func (c *Catalog) Register(server meta.Server, view meta.View) jsapi.Code {
	server.Removed, server.Replaced = false, false // only the catalog sets these
	server.Misfits, server.Shelved = nil, nil
	known := c.Server(server.ID)
	namesake := find(c.Members(), func(s *meta.Server) bool { return s.Name == server.Name && s.ID != server.ID })
	if known != nil && !known.Removed && namesake != nil { // two members exchange their names
		namesake.Name, namesake = known.Name, nil
	}
	switch {
	case known != nil && known.Removed && (!known.Replaced || known.Lost):
		return jsapi.CodeClusterServerNotMember
	case namesake != nil && slices.Contains(view.Online, namesake.ID):
		return jsapi.CodeRaftGeneral
	case known != nil:
		server.Registered = known.Registered
		server.Drain = known.Drain
		server.Misfits, server.Shelved = known.Misfits, known.Shelved
		*known = server
	default:
		c.Servers = append(c.Servers, &server)
		server.Registered = uint64(len(c.Servers))
	}
	if len(view.Online) > 0 {
		view.Online = append(slices.Clone(view.Online), server.ID)
	}
	if namesake != nil {
		namesake.Removed, namesake.Replaced = true, true
		server.Drain = namesake.Drain // a server that returns has been stored with its own
		c.succeed(namesake.ID, server.ID, &view)
	}
	for _, s := range c.Streams {
		if len(s.Replicas) == 0 { // it was created while the server was standalone
			s.Replicas, s.Placement, s.Converged = []meta.Replica{{ID: 1, Server: server.ID}}, 1, 1
		}
	}
	c.repairAll(&view)
	return 0
}

// succeed moves each replica of a server to its successor, if that qualifies.
func (c *Catalog) succeed(from, to ident.Server, view *meta.View) {
	for _, s := range c.Sorted() {
		on := serversOf(s.Replicas)
		if i := slices.Index(on, from); i >= 0 && c.qualifies(to, s.Config, without(on, from), view) {
			on[i] = to
			c.place(s, on, view)
		}
	}
}

// Remove takes a server out of the cluster for good.
func (c *Catalog) Remove(id ident.Server, view *meta.View) jsapi.Code {
	server := c.Server(id)
	switch {
	case server != nil && server.Lost:
		return 0
	case server == nil || server.Removed:
		return jsapi.CodeClusterServerNotMember
	case len(c.Members()) == 1:
		return jsapi.CodeRaftGeneral
	}
	server.Removed = true
	c.repairAll(view)
	return 0
}

// Ban marks a removed server as lost.
func (c *Catalog) Ban(id ident.Server) jsapi.Code {
	server := c.Server(id)
	if server == nil || !server.Removed {
		return jsapi.CodeClusterRescue
	}
	server.Lost = true
	return 0
}

// nextVersion returns the version of a stream's next configuration. It lies beyond any that a lost server can have assigned.
func (c *Catalog) nextVersion(s *meta.Stream) uint64 {
	lost := filter(c.Servers, func(s *meta.Server) bool { return s.Lost })
	return max(s.Version, uint64(len(lost))<<40) + 1
}

// Load sums up the replicas that are assigned to a server.
func (c *Catalog) Load(id ident.Server) (load meta.Load) {
	for _, s := range c.Streams {
		at := slices.Index(serversOf(s.Replicas), id)
		if at < 0 {
			continue
		}
		if load.Replicas++; at == 0 {
			load.Preferred++
		}
		if s.Config.Storage == jsapi.MemoryStorage {
			load.Memory = total(load.Memory, s.Config.MaxBytes)
		} else {
			load.Store = total(load.Store, s.Config.MaxBytes)
		}
	}
	return load
}

// usage returns the reserved bytes and the capacity of a server.
func (c *Catalog) usage(id ident.Server, storage jsapi.StorageType) (reserved, capacity int64) {
	if storage == jsapi.MemoryStorage {
		return c.Load(id).Memory, c.Server(id).MemoryMax
	}
	return c.Load(id).Store, c.Server(id).StoreMax
}

func (c *Catalog) hasCapacity(id ident.Server, storage jsapi.StorageType, bytes int64) bool {
	reserved, capacity := c.usage(id, storage)
	return capacity != jsapi.NoCapacity && (capacity <= 0 || bytes <= 0 || total(reserved, bytes) <= capacity)
}

func (c *Catalog) isMember(id ident.Server) bool { return !c.Server(id).Removed }

// online returns those of the servers that the view has online.
func online(view *meta.View, servers ...ident.Server) []ident.Server {
	return filter(servers, func(id ident.Server) bool { return len(view.Online) == 0 || slices.Contains(view.Online, id) })
}

func serversOf(replicas ...[]meta.Replica) (servers []ident.Server) {
	for _, r := range slices.Concat(replicas...) {
		servers = append(servers, r.Server)
	}
	return servers
}
