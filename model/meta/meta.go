// Package meta is the replicated state machine of the catalog, which NATS calls the meta group. It holds the servers of the cluster and,
// for each stream, its configuration, its Raft group and the servers of its replicas.
//
// Every decision is made in Apply from the state and the command alone, so all replicas agree. Group and replica IDs are never reused, no
// server has two replicas of a stream, and a rejected command changes nothing. The proposer normalizes configurations, and includes its
// limits and its view of the cluster in the command, as these may differ between servers.
//
// The catalog holds desired state only. Its effects tell the node to create, reconfigure, move or delete groups, and a group's leader
// reports when the membership matches. Until then servers keep their former replicas.
package meta

import (
	"cmp"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/rules"
	"weir/spec/assert"
	"weir/spec/ident"
)

// Group is the group of the catalog itself.
const Group ident.Group = 1

// FirstGroup is the group of the first stream ever created. Lower numbers belong to the groups of the server itself.
const FirstGroup ident.Group = 16

// StreamsMax bounds the catalog: a design load of ten thousand streams, with room.
const StreamsMax = 100_000

type key struct{ account, name string }

// Machine is the catalog. The zero value is not usable; see New. It is not safe for concurrent use.
type Machine struct {
	version   rules.Version // in force
	applied   uint64
	lastTime  int64
	nextGroup ident.Group
	byName    map[key]*Stream
	byGroup   map[ident.Group]*Stream
	order     []*Stream // ascending by account, then name
	sum       uint64    // sum of the hashes of all streams
	dirty     map[uint64]struct{}
	// cmd is the command being applied, and ordinal its position in the entry.
	cmd     command.Command
	ordinal int32
	// rules is the version by which the command is applied.
	rules rules.Version

	planner       planner
	registrations uint64
	formed        bool
	mover         mover
	pins          map[ident.Group]string // see pins.go

	// The remaining fields are derived from the streams.
	quotas  quotas
	claims  map[string]*claims
	copiers copiers
	// directMirrors has the mirrors with mirror_direct.
	directMirrors copiers
	// restoring counts the streams that are being restored.
	restoring int
	// arriving counts the streams with an Arrival.
	arriving int
	// throttled lists the streams with a move in progress that a drain or a rebalance has begun, in no particular order.
	throttled []*Stream
	// claiming holds the changes that claims still lacks, oldest first.
	claiming []claimChange
	prepared preparation
}

// New returns an empty catalog.
func New() *Machine {
	m := &Machine{
		version:   rules.Base,
		nextGroup: FirstGroup,
		planner:   planner{servers: make(map[ident.Server]*Server), loads: make(map[ident.Server]*load), nextReplica: firstReplica},
		byName:    make(map[key]*Stream),
		byGroup:   make(map[ident.Group]*Stream),
		dirty:     make(map[uint64]struct{}),
		pins:      make(map[ident.Group]string),
		quotas:    quotas{usages: make(map[string]*usage)},
		claims:    make(map[string]*claims),
		copiers:   make(copiers),

		directMirrors: make(copiers),
	}
	m.planner.version = &m.version
	return m
}

// Applying describes the command being applied, for the report of a panic.
func (m *Machine) Applying() string { return m.cmd.Describe(m.ordinal) }

// Applied is the index of the last applied entry.
func (m *Machine) Applied() uint64 { return m.applied }

// Version is the version of the rules in force, and so that of the cluster. It is at least rules.Base.
func (m *Machine) Version() rules.Version { return m.version }

// LastTime is the time of the catalog as of the last entry, in Unix nanoseconds.
func (m *Machine) LastTime() int64 { return m.lastTime }

// Deadline is always 0: the catalog has no timers.
func (m *Machine) Deadline() int64 { return 0 }

// Apply applies one entry. For each command it appends the effects on groups and then one Result. It panics on a malformed entry.
func (m *Machine) Apply(index uint64, entry []byte, out *effect.List) {
	assert.True(index == m.applied+1, "entries are applied in order", index, m.applied)
	m.applied = index
	m.markDirty(headSection)
	defer func() { m.prepared = preparation{} }()
	if len(entry) == 0 {
		return
	}
	reader, err := command.Read(entry)
	assert.True(err == nil, "a meta entry is a batch of commands", index)
	m.lastTime = max(m.lastTime, reader.Time())
	m.rules = cmp.Or(reader.Stamp(), m.version)
	for reader.Next(&m.cmd) {
		m.ordinal = int32(reader.Ordinal())
		m.applyOne(&m.cmd, m.ordinal, out)
	}
	assert.True(reader.Err() == nil, "a meta entry holds whole commands", index)
	m.cmd = command.Command{}
}

func (m *Machine) applyOne(c *command.Command, ordinal int32, out *effect.List) {
	var group ident.Group
	var changed bool
	var refused *jsapi.Error
	switch c.Kind {
	case command.CreateStream:
		group, changed, refused = m.create(c.Args.(command.CreateStreamArgs), out)
	case command.UpdateStream:
		group, refused = m.update(c.Args.(command.UpdateStreamArgs), out)
		changed = refused == nil
	case command.DeleteStream:
		group, refused = m.delete(c.Args.(command.DeleteStreamArgs), out)
		changed = refused == nil
	case command.PlaceStream:
		group, refused = m.reassign(c.Args.(command.PlaceStreamArgs), out)
		changed = refused == nil
	case command.Converge:
		args := c.Args.(command.ConvergeArgs)
		group, changed = args.Group, m.converge(args, out)
	case command.RegisterServer:
		changed, refused = m.register(c.Args.(command.RegisterServerArgs), out)
	case command.RemoveServer:
		refused = m.unregister(c.Args.(command.RemoveServerArgs), out)
		changed = refused == nil
	case command.Redistribute:
		refused = m.redistribute(c.Args.(command.RedistributeArgs), out)
		changed = refused == nil
	case command.EndRestore:
		group, refused = m.endRestore(c.Args.(command.EndRestoreArgs), out)
		changed = refused == nil
	case command.FormCatalog:
		changed = m.form()
	case command.RaiseVersion:
		changed = m.raiseVersion(c.Args.(command.RaiseVersionArgs).To, out)
	case command.SetClockBack:
		by := int64(c.Args.(command.SetClockBackArgs).By)
		m.lastTime -= by
		out.ClockStep = -by
	case command.Tick:
		return
	default:
		assert.Unreachable("command of another group in the meta log", uint64(c.Kind))
	}
	result := out.Add(effect.Result)
	result.Cmd, result.Group, result.Changed, result.Err = ordinal, group, changed, refused
}

// raiseVersion puts a version in force, unless that or a later one is.
func (m *Machine) raiseVersion(to rules.Version, out *effect.List) (rose bool) {
	assert.True(to <= rules.Latest, "this server knows the version of the rules in the log", uint64(to))
	if to <= m.version {
		return false
	}
	m.version = to
	m.rules = to
	out.Add(effect.VersionRaised)
	return true
}
