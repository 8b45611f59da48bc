package world

import (
	"strings"
	"time"

	"weir/node/event"
	"weir/sim/internal/plan"
)

// DiskCalls is a set of kinds of disk calls.
type DiskCalls uint8

// The kinds of disk calls.
const (
	// LogSyncs are the appends to the write-ahead log.
	LogSyncs DiskCalls = 1 << iota
	// StoreWrites are the writes and syncs of message blocks, checkpoints and snapshots.
	StoreWrites
	// StoreReads are the reads of messages that are not cached, and those for snapshots, backups and scrubs.
	StoreReads

	AllDiskCalls = LogSyncs | StoreWrites | StoreReads
)

// String lists the kinds.
func (c DiskCalls) String() string {
	var names []string
	for i, name := range []string{"log syncs", "store writes", "store reads"} {
		if c&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// Slowdown is a period in which a disk is slow or hangs. No call fails, and a restart of the server does not help.
type Slowdown struct {
	// From and Until are virtual times. Calls that are still waiting at Until go on then.
	From, Until int64
	// Calls says what is slow. Other calls wait behind those, as far as they share a worker.
	Calls DiskCalls
	// Delay is added to each batch of operations. One that reaches beyond Until makes the disk hang.
	Delay time.Duration
}

// SlowDisk schedules a slowdown for the disk of a machine. Of slowdowns that overlap, the worst counts.
func (w *World) SlowDisk(node int, s Slowdown) {
	m := w.machines[node]
	m.slowdowns = append(m.slowdowns, s)
}

// hangDisk begins a FaultSlow with plan.Hangs.
func (m *machine) hangDisk(f *plan.Fault) {
	lasts := time.Duration(f.DurMillis) * time.Millisecond
	calls := map[string]DiskCalls{"": AllDiskCalls, "log": LogSyncs, "groups": StoreWrites | StoreReads}[f.On]
	m.w.SlowDisk(m.Index, Slowdown{From: m.w.now, Until: m.w.now + int64(lasts), Calls: calls, Delay: lasts})
}

// DiskWait returns the age of the oldest call that the disk of a running server has not answered, or 0.
func (w *World) DiskWait(node int) (age time.Duration) {
	workers := &w.machines[node].workers
	for i := range workers {
		if workers[i].busy() {
			age = max(age, time.Duration(w.now-workers[i].began))
		}
	}
	return age
}

// diskDelay returns the nanoseconds that slowdowns add to the batch which a worker starts now.
func (m *machine) diskDelay(at int) (delay int64) {
	now := m.w.now
	for _, s := range m.slowdowns {
		if s.From <= now && s.Calls&m.callsOf(at) != 0 {
			delay = max(delay, min(int64(s.Delay), s.Until-now))
		}
	}
	return delay
}

// callsOf returns the kinds of calls that the batch of a worker makes.
func (m *machine) callsOf(at int) (calls DiskCalls) {
	if at == logWorker {
		return LogSyncs
	}

	batch := m.workers[at].batch
	for i := range batch {
		switch batch[i].Kind {
		case event.Unpack: // touches no file
		case event.Fetch, event.ReadPart, event.Pack, event.Scrub:
			calls |= StoreReads
		case event.Rewrite:
			calls |= StoreReads | StoreWrites
		default:
			calls |= StoreWrites
		}
	}
	return calls
}
