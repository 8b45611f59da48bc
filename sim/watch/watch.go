// Package watch defines hooks for observing a simulated run: its messages, the servers' steps and their logs.
//
// It is for people who want to see a run, not for judges. It promises that a run is the same with a watcher and without one, as long as
// the watcher only looks.
package watch

import (
	"weir/node/engine"
	"weir/node/event"
	"weir/sim/internal/plan"
	"weir/spec/ident"
)

// Watcher is told what happens beside the trace. Bytes are valid during the call.
type Watcher interface {
	// Sends: a server gives frames for another one to the network, where they may be lost.
	Sends(from, to int, frames []byte)
	// Passes: frames are on their way to another server and arrive at a time, if they still find it.
	Passes(from, to int, at int64, frames []byte)
	// Arrives: frames that passed have reached the server.
	Arrives(to int, frames []byte)
	// Carries: bytes of a connection are on their way and arrive at a time.
	Carries(c Connection, at int64, data []byte)
	// Submits: a server gives work to its disk.
	Submits(node int, ops []event.Op)
	// Stepped: a server has dealt with what reached it.
	Stepped(node int, e *engine.Engine)
	// Injects: the newest record of the trace is the beginning or the end of a fault that the plan does not list.
	Injects(f *plan.Fault, ends bool)
	// Strikes: a fault takes effect on a server, or on Several. That can be long after its time in the plan, or never.
	Strikes(f *plan.Fault, node int)
	// Lurks: a fault begins on a server that is down. Its next process may meet the fault, but the tally of the run does not count it.
	Lurks(f *plan.Fault, node int)
	// Links: a server of this site has made a leaf connection to a server of another site.
	Links(dialed, accepted LeafEnd)
	// Silences: the leaf link of a server begins to hold back bytes on one of its lines, or carries them on all lines again.
	Silences(node int, silent bool)
}

// Several stands for all targets of a fault that strikes them as one, such as a partition.
const Several = -1

// Nobody is a Watcher that ignores everything.
type Nobody struct{}

// Sends implements Watcher.
func (Nobody) Sends(int, int, []byte) {}

// Passes implements Watcher.
func (Nobody) Passes(int, int, int64, []byte) {}

// Arrives implements Watcher.
func (Nobody) Arrives(int, []byte) {}

// Carries implements Watcher.
func (Nobody) Carries(Connection, int64, []byte) {}

// Submits implements Watcher.
func (Nobody) Submits(int, []event.Op) {}

// Stepped implements Watcher.
func (Nobody) Stepped(int, *engine.Engine) {}

// Injects implements Watcher.
func (Nobody) Injects(*plan.Fault, bool) {}

// Strikes implements Watcher.
func (Nobody) Strikes(*plan.Fault, int) {}

// Lurks implements Watcher.
func (Nobody) Lurks(*plan.Fault, int) {}

// Links implements Watcher.
func (Nobody) Links(_, _ LeafEnd) {}

// Silences implements Watcher.
func (Nobody) Silences(int, bool) {}

// LeafEnd is a leaf connection as one of its two servers knows it.
type LeafEnd struct {
	Site string
	Node int
	ID   ident.Conn
}

// Connection is one direction between a client and a server.
type Connection struct {
	ID           ident.Conn
	Client, Node int
	ToServer     bool
}

// Log is a log of a group as the simulator accounts for it: N entries behind the index Base. At returns the i-th, from 0.
type Log struct {
	Base uint64
	N    int
	At   func(i int) Entry
}

// End is the index of the last entry.
func (l *Log) End() uint64 { return l.Base + uint64(l.N) }

// Entry returns the entry with an index, which is behind Base and not behind End.
func (l *Log) Entry(index uint64) Entry { return l.At(int(index - l.Base - 1)) }

// Entry is an entry of a log.
type Entry struct {
	// Term is the entry's term, Change says that it changes the membership, Synced that it is durable.
	Term           uint64
	Change, Synced bool
	// Data is the batch of commands; it must not be changed.
	Data []byte
}
