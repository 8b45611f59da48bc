package testcluster

import (
	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/node/event"
	"weir/sim/internal/sched"
)

// The lanes of a disk, which work beside each other as in production.
const (
	logLane   = 0
	storeLane = 1
)

// lane carries out storage operations, one batch after the other. A batch takes effect when it ends.
type lane struct {
	queue, batch []event.Op
	batches      uint64
	overdue      bool // the batch would have ended if the disk did not hang
}

// submitter adapts a server to node.Worker.
type submitter server

// Submit implements node.Worker.
func (w *submitter) Submit(ops []event.Op) {
	s := (*server)(w)
	for i := range ops {
		at := storeLane
		if ops[i].Kind.Log() {
			at = logLane
		}
		s.lanes[at].queue = append(s.lanes[at].queue, ops[i])
	}
	s.beginWork(logLane)
	s.beginWork(storeLane)
}

// How long a batch takes, in nanoseconds.
const (
	workMin  = 50_000
	workMean = 100_000
)

// beginWork starts a batch of the queued operations if the lane is idle.
func (s *server) beginWork(at int) {
	l := &s.lanes[at]
	if l.batch != nil || len(l.queue) == 0 {
		return
	}
	l.batch, l.queue = l.queue, nil
	l.batches++
	took := workMin + s.c.key.Exp(workMean, "disk", uint64(s.index), uint64(s.life), uint64(at), l.batches) + s.slow
	s.push(sched.Event{At: s.c.now + took, Kind: evDisk, Conn: uint64(at)})
}

// endWork carries out a batch and tells the node.
func (s *server) endWork(at int) {
	l := &s.lanes[at]
	if s.hung {
		l.overdue = true
		return
	}

	completions := s.node.Storage().Do(l.batch, nil)
	l.batch = nil
	s.beginWork(at)
	if len(completions) == 0 {
		return
	}
	inputs := make([]event.Input, len(completions))
	for i := range completions {
		inputs[i] = event.Input{Kind: event.Done, Done: completions[i]}
	}
	s.step(inputs...)
}

// callsMean is how many calls of a batch a disk carries out, on average, before its power is cut.
const callsMean = 4

// cutWork executes a prefix of the current batch at a power cut, so unacknowledged writes may reach the disk.
func (s *server) cutWork(at int) {
	if s.lanes[at].batch == nil {
		return
	}
	calls := s.c.key.Exp(callsMean, "calls", uint64(s.index), uint64(s.life), uint64(at))
	s.disk.StopAfter(s.disk.Ops() + 1 + uint64(calls))
	defer func() {
		_ = recover() // Ignore panics after the power cut: the process would be dead by then.
		s.disk.StopAfter(0)
	}()
	s.node.Storage().Do(s.lanes[at].batch, nil)
}

// syncLazily makes the log durable, as soon as nothing else is under way there.
func (s *server) syncLazily() {
	again := int64(s.c.options.Lazy)
	if s.hung {
		again = min(again, hungPoll)
	} else if s.lanes[logLane].batch != nil {
		again = workMin
	} else if err := s.node.Storage().Sync(); err != nil {
		s.c.note("%s: background sync of the log: %v", name(s.index), err)
	}
	s.push(sched.Event{At: s.c.now + again, Kind: evSync})
}

// fill turns the disk-full fault on or off.
func (s *server) fill(full bool) {
	if full == s.full {
		return
	}
	s.full = full
	s.disk.Heal()
	if full {
		s.disk.Inject(memfs.Fault{On: memfs.OpWrite, Err: vfs.ErrNoSpace})
	}
}

// hungPoll is the interval, in nanoseconds, at which a lazy sync tries a disk that hangs.
const hungPoll = 100_000_000

// hang turns the hung-disk fault on or off.
func (s *server) hang(hung bool) {
	s.hung = hung
	for at := range s.lanes {
		if l := &s.lanes[at]; l.overdue && !hung && s.node != nil {
			l.overdue = false
			s.push(sched.Event{At: s.c.now, Kind: evDisk, Conn: uint64(at)})
		}
	}
}
