package testcluster

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"runtime"
	"slices"

	"weir/disk/memfs"
	"weir/disk/record"
	"weir/node"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/storage"
	"weir/sim/internal/network"
	"weir/sim/internal/sched"
	"weir/spec/ident"
)

// dataDir is the data directory on the simulated disks.
const dataDir = "data"

// server is one machine: a disk, and a node while it runs.
type server struct {
	c     *Cluster
	index int
	// port is where NATS clients connect, and mqttPort where MQTT clients do.
	port, mqttPort int

	// mountedAt is when the operator last replaced the disk, or 0. It gives a new disk another identity, and a copied disk boot numbers
	// that its log does not have.
	mountedAt uint64

	disk  *memfs.FS
	lanes [2]lane
	hung  bool // no batch ends
	full  bool
	slow  int64 // nanoseconds added to all work of the disk

	node     *node.Node // nil while it does not run
	life     uint32     // counts the starts; events of earlier ones are dropped
	bootAt   int64
	wakeAt   int64 // when the timer fires, 0: it is not set
	wakes    uint64
	paused   bool
	held     []sched.Event // what happened while it was paused
	conns    map[ident.Conn]*conn
	greeting []byte               // what it sends to new clients
	leads    map[ident.Group]bool // for each group that it has a replica of
	led      []string             // the streams that it leads
	stepped  bool                 // since leads was updated
	inputs   []event.Input
	rules    *rules // those that the node has
	remotes  []*remote
	shutdown *shutdown // nil unless it is shutting down
}

func newServer(c *Cluster, index int) *server {
	s := &server{c: c, index: index}
	s.disk = s.emptyDisk()
	return s
}

func (s *server) emptyDisk() *memfs.FS {
	return memfs.New(memfs.Options{Seed: s.c.key.Draw("disk", uint64(s.index)), CapacityBytes: s.c.options.VolumeBytes})
}

// push schedules an event of the current incarnation.
func (s *server) push(e sched.Event) {
	e.Node, e.Gen = uint32(s.index), s.life
	s.c.queue.Push(e)
}

// on starts the node on what the disk holds.
func (s *server) on() {
	if s.node != nil || s.c.refused != nil {
		return
	}
	s.disconnect() // the clients that a silent power failure has left behind
	s.life++
	s.bootAt, s.wakeAt = s.c.now, 0
	s.lanes, s.conns = [2]lane{}, map[ident.Conn]*conn{}
	s.leads, s.led = map[ident.Group]bool{}, nil
	s.paused, s.held = false, nil
	n, err := node.New(node.Env{Clock: (*clock)(s), Network: (*wires)(s), Worker: (*submitter)(s), Disk: s.disk, Log: s.log}, s.config())
	if err != nil {
		s.c.refused = fmt.Errorf("%s does not start: %w", name(s.index), err)
		return
	}
	s.node, s.rules = n, s.c.rules.Load()
	if s.c.options.Lazy > 0 && n.Storage() != nil {
		s.push(sched.Event{At: s.c.now + int64(s.c.options.Lazy), Kind: evSync})
	}
	if s.c.mesh != nil {
		s.c.byID[n.Engine().Hello().ID] = s.index
		s.c.mesh.Boot(s.index)
	}
	s.learnGreeting()
	s.remotes = nil
	s.updateRemotes()
}

// off cuts the power, and closes the connections.
func (s *server) off() {
	s.losePower((*network.Mesh).Ended)
	s.disconnect()
	s.conns = nil
}

// offSilently cuts the power, and leaves the connections open.
func (s *server) offSilently() { s.losePower((*network.Mesh).Vanished) }

// losePower ends the process, and its routes with endRoutes. What was not synced is lost.
func (s *server) losePower(endRoutes func(*network.Mesh, int)) {
	if s.node == nil {
		return
	}
	for at := range s.lanes {
		s.cutWork(at)
	}
	s.endProcess(endRoutes)
	s.disk = s.disk.Crash(memfs.LoseAll, 0)
}

// endProcess ends the node, and its routes with endRoutes.
func (s *server) endProcess(endRoutes func(*network.Mesh, int)) {
	if s.c.mesh != nil {
		endRoutes(s.c.mesh, s.index)
	}
	s.observeEnd()
	s.node, s.shutdown = nil, nil
	s.full = false
	s.c.setGreeting(s.index, nil)
}

// step passes the pending write completions and then the inputs to the node.
func (s *server) step(in ...event.Input) {
	s.inputs = s.c.takeWritten(s.index, s.inputs[:0])
	s.inputs = append(s.inputs, in...)
	s.node.StepAll(s.inputs)
	s.observeStep(in)
	clear(s.inputs)
	s.stepped = true
}

func (s *server) log(line event.LogLine) {
	if permissionViolation.MatchString(line.Text) {
		s.c.noteViolation(fmt.Sprintf("%s: %s", name(s.index), line.Text))
	} else if line.Level == event.Info || line.Level == event.Warn || line.Level == event.Error {
		s.c.note("%s: %s", name(s.index), line.Text)
	}
}

// config returns the production configuration with shorter elections.
func (s *server) config() node.Config {
	c, life := s.c, uint64(s.index)<<32|uint64(s.life)
	config := node.Config{Dir: dataDir, Engine: c.rules.Load().engine, VolumeBytes: c.options.VolumeBytes}
	e := &config.Engine
	e.ServerID, e.ServerName, e.GoVersion = fmt.Sprintf("NTEST%051d", uint64(c.site)<<40|life), name(s.index), runtime.Version()
	settings, clusterName := c.rules.Load().settings, hubName
	if namesake := cmp.Or(settings.Name, c.options.siteName, hubPlace); namesake != hubPlace {
		e.ServerName, clusterName = namesake+"-"+e.ServerName, namesake
	}
	if settings.Unnamed {
		e.ServerName = e.ServerID
	}
	e.Host, e.Port = "127.0.0.1", s.port
	e.Seed, e.Boot = c.key.Draw("node", life), s.mountedAt+uint64(s.life)
	e.Server = ident.Server(c.key.Draw("server", s.mountedAt*ServersMax+uint64(s.index)) | 1)
	e.Observe = s.observeEntry
	e.JetStream.SyncIntervalNanos = int64(c.options.Lazy)
	var secrets record.Seed
	binary.LittleEndian.PutUint64(secrets[:], c.key.Draw("secrets", life))
	config.Storage = storage.Options{Seed: secrets}
	config.Storage.Log.Lazy = c.options.Lazy > 0
	if len(c.servers) > 1 {
		tick, election := c.ticks()
		config.Engine.Cluster = engine.Cluster{
			Name: clusterName, Address: fmt.Sprintf("127.0.0.1:%d", 1000+s.index), Expected: len(c.servers),
			ClientURLs: []string{s.address()}, TickNanos: tick, ElectionTicks: election,
		}
		if c.options.Processes {
			config.Engine.Cluster.WebURLs = []string{s.address()} // advertiseOwnPorts replaces it
		}
		config.Engine.Pin = func(group ident.Group, term uint64, role uint8) int {
			return election + int(c.key.Below(uint64(election), "election", life, uint64(group), term, uint64(role)))
		}
	}
	return config
}

// A lost leader is replaced within one second; in virtual time within two, as in production. Ticks are the cost of an idle cluster.
const (
	tickNanos        = int64(30e6)
	tickNanosVirtual = int64(200e6)
	electionTicks    = 10
	electionVirtual  = 5
)

// ticks is the time between two ticks of Raft, and how many without a leader lead to an election.
func (c *Cluster) ticks() (nanos int64, election int) {
	if c.virtual {
		return tickNanosVirtual, electionVirtual
	}
	return tickNanos, electionTicks
}

// clock adapts a server to node.Clock.
type clock server

// Now implements node.Clock.
func (k *clock) Now() event.Time {
	return event.Time{Mono: 1 + k.c.now - k.bootAt, Wall: k.c.started.UnixNano() + k.c.now}
}

// Wake implements node.Clock.
func (k *clock) Wake(at int64) {
	s := (*server)(k)
	if at != 0 {
		at = max(s.bootAt+at-1, s.c.now)
	}
	if at == s.wakeAt {
		return
	}
	s.wakeAt = at
	s.wakes++
	if at != 0 {
		s.push(sched.Event{At: at, Kind: evWake, N: s.wakes})
	}
}

// disconnect closes all connections.
func (s *server) disconnect() {
	for _, l := range s.connections() {
		s.c.hangUp(l)
	}
}

// connections returns those of clients and of links, the oldest first.
func (s *server) connections() []*conn {
	return slices.SortedFunc(maps.Values(s.conns), func(a, b *conn) int { return cmp.Compare(a.id, b.id) })
}

// pause suspends or resumes the process. On resuming, its timer fires first, then all held events arrive in a burst.
func (s *server) pause(paused bool) {
	if paused == s.paused || s.node == nil {
		return
	}
	held := s.held
	s.paused, s.held = paused, nil
	slices.SortStableFunc(held, func(a, b sched.Event) int { return rank(a.Kind) - rank(b.Kind) })
	for i := range held {
		s.c.handle(&held[i])
	}
}

func rank(kind uint8) int {
	if kind == evWake {
		return 0
	}
	return 1
}
