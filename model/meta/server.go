package meta

import (
	"slices"

	"weir/model/jsapi"
	"weir/spec/ident"
)

// ServersMax bounds the servers ever registered. Removed servers are remembered, so that none can rejoin with stale data.
const ServersMax = 4096

// Server is a registered server. Values are immutable; a change replaces the whole entry.
type Server struct {
	// ID identifies the server and its disk: a wiped disk is another server.
	ID ident.Server `json:"id"`
	// Replica is the Raft ID of its catalog replica. It changes when a damaged replica is replaced.
	Replica uint64 `json:"replica,omitempty"`
	// Name is unique among the servers that are not removed.
	Name string `json:"name"`
	// Cluster is the name of its cluster.
	Cluster string `json:"cluster,omitempty"`
	// Tags are its tags, by which streams are placed.
	Tags []string `json:"tags,omitempty"`
	// StoreMax and MemoryMax are the bytes that streams may reserve on it; not positive: no limit.
	StoreMax  int64 `json:"store_max,omitempty"`
	MemoryMax int64 `json:"memory_max,omitempty"`
	// Registered is its position in the order of registration, from 1. The catalog assigns it.
	Registered uint64 `json:"registered,omitempty"`
	// Drain is set by an operator. It outlasts restarts, and passes to a server that takes over the name.
	Drain Drain `json:"drain,omitempty"`
	// Removed is set once it has left the cluster.
	Removed bool `json:"removed,omitempty"`
	// Lost is set if a rescue went ahead without it. Its logs may contradict those of the cluster, so no server may talk to it again.
	Lost bool `json:"lost,omitempty"`
	// Replaced is set with Removed if no operator has removed it, but another server has taken its name.
	Replaced bool `json:"replaced,omitempty"`
	// Shelved are streams that only its disk has.
	Shelved []Shelved `json:"shelved,omitempty"`
	// Misfits are the streams that did not fit on it, the oldest first. The catalog assigns them.
	Misfits []Misfit `json:"misfits,omitempty"`
}

// Same reports whether two entries are equal, ignoring the fields that the catalog assigns.
func (s *Server) Same(o *Server) bool {
	return s.ID == o.ID && s.Replica == o.Replica && s.Name == o.Name && s.Cluster == o.Cluster && slices.Equal(s.Tags, o.Tags) &&
		s.StoreMax == o.StoreMax && s.MemoryMax == o.MemoryMax
}

// capacity returns how many bytes of a storage type streams may reserve. A value below 1 means no limit.
func (s *Server) capacity(storage jsapi.StorageType) int64 {
	if storage == jsapi.MemoryStorage {
		return s.MemoryMax
	}
	return s.StoreMax
}

// Server returns the server with an ID, even if it was removed, or nil if it never registered.
func (m *Machine) Server(id ident.Server) *Server { return m.planner.servers[id] }

// ServerNamed returns the current member with a name, or nil.
func (m *Machine) ServerNamed(name string) *Server {
	for _, s := range m.planner.roster {
		if s.Name == name {
			return s
		}
	}
	return nil
}

// Holds reports whether a server has a current or former replica of any stream. It scans all streams.
func (m *Machine) Holds(server ident.Server) bool {
	return slices.ContainsFunc(m.order, func(s *Stream) bool {
		_, former := s.FormerOn(server)
		_, member := s.Member(server)
		return member || former
	})
}

// Stranded reports whether an unreplicated stream has not arrived on its server, and all servers that had it before are gone for good: a
// rescue has given them up, or others have taken their names.
func (m *Machine) Stranded(s *Stream) bool {
	if len(s.Former) == 0 || len(s.Replicas) != 1 {
		return false
	}
	return !slices.ContainsFunc(s.Former, func(r Replica) bool {
		server := m.Server(r.Server)
		return !server.Removed || !server.Lost && m.ServerNamed(server.Name) == nil
	})
}

// Servers returns the current members in order of registration. The slice is read-only and valid until the next Apply.
func (m *Machine) Servers() []*Server { return m.planner.roster }

// Registrations is how many servers have ever been registered.
func (m *Machine) Registrations() uint64 { return m.registrations }

// Formed reports whether all founding servers have joined the catalog at some point. This is stored rather than derived from the
// membership, because the catalog must keep working when a founder is later lost, above all to remove it.
func (m *Machine) Formed() bool { return m.formed }

// form notes that the catalog is formed.
func (m *Machine) form() (changed bool) {
	changed, m.formed = !m.formed, true
	return changed
}

// Removed returns the ids of the servers that were removed, ascending.
func (m *Machine) Removed() []ident.Server {
	var ids []ident.Server
	for id, s := range m.planner.servers { // order-free: sorted below
		if s.Removed {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// putServer adds or replaces a server.
func (m *Machine) putServer(s *Server) {
	m.planner.put(s)
	m.markDirty(serversSection)
}
