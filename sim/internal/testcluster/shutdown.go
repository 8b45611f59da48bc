package testcluster

import (
	"time"

	"weir/disk/memfs"
	"weir/node/engine"
	"weir/node/event"
	"weir/sim/internal/network"
	"weir/sim/internal/sched"
	"weir/transport/wire"
)

// Shutdown implements weirtest.Cluster.Shutdown.
func (c *Cluster) Shutdown(servers ...int) {
	c.t.Helper()
	f := Fault{Kind: Shutdown, Servers: servers}
	c.Inject(f)
	c.until(func() string {
		for i, s := range c.servers {
			if f.hits(i) && s.node != nil {
				return name(i) + " has not stopped"
			}
		}
		return ""
	})
}

// shutdown is the progress of a graceful shutdown, for which weirtest plays the part of node/host. The loop owns it.
type shutdown struct {
	// stages are the present stage and the later ones.
	stages []engine.StopStage
	// deadline is when the present stage times out.
	deadline int64
	// ended is set once the engine has had event.Shutdown, which no input of a client may follow.
	ended bool
}

func (d *shutdown) ignoresInput() bool { return d != nil && d.ended }

// shutdownPoll is the time between two looks at a stage.
const shutdownPoll = int64(5 * time.Millisecond)

func (s *server) beginShutdown() {
	if s.node == nil || s.shutdown != nil {
		return
	}
	s.shutdown = &shutdown{}
	s.c.setGreeting(s.index, nil)
	s.push(sched.Event{At: s.c.now, Kind: evShutdown}) // a paused server begins when it resumes
}

// continueShutdown begins the next stage if the present one is over, and ends the process after the last.
func (s *server) continueShutdown() {
	d := s.shutdown
	switch {
	case d.stages == nil:
		d.stages = s.node.Engine().StopStages()
		s.beginStage()
	case s.c.now < d.deadline && !d.stages[0].Done((*clock)(s).Now()):
	case len(d.stages) > 1:
		d.stages = d.stages[1:]
		s.beginStage()
	case !s.hung:
		s.exit()
		s.c.apply() // the fault may have ended meanwhile
		return
	}
	s.push(sched.Event{At: s.c.now + shutdownPoll, Kind: evShutdown})
}

func (s *server) beginStage() {
	d := s.shutdown
	stage := d.stages[0]
	d.deadline, d.ended = s.c.now+int64(stage.Timeout), d.ended || stage.Input == event.Shutdown
	s.step(event.Input{Kind: stage.Input})
	for _, l := range s.connections() {
		// The other side closes the connection when it has read this far.
		if s.node.Engine().Broker().SentAway(l.id) {
			l.toClient = max(l.toClient, s.c.now)
			s.push(sched.Event{At: l.toClient, Kind: evToClient, Conn: uint64(l.id)})
		}
	}
}

// exit closes the remaining connections, completes the work of the disk, and ends the process.
func (s *server) exit() {
	for _, l := range s.connections() {
		if l.known {
			s.step(event.Input{Kind: event.Closed, Conn: l.id, Reason: wire.ServerShutdown})
		}
	}
	for s.lanes[logLane].batch != nil || s.lanes[storeLane].batch != nil {
		for at := range s.lanes {
			if s.lanes[at].batch != nil {
				s.endWork(at)
			}
		}
	}
	if storage := s.node.Storage(); storage != nil {
		if err := storage.Close(); err != nil {
			s.c.note("%s: close the data directory: %v", name(s.index), err)
		}
	}
	s.endProcess((*network.Mesh).Ended)
	s.disk = s.disk.Crash(memfs.KeepAll, 0)
	s.off()
	s.c.note("%s has shut down", name(s.index))
}
