package modelcheck

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Event is something that may happen a limited number of times, at any moment and at any server or link where it is possible.
type Event uint8

// The events.
const (
	// Propose gives a command to a leader.
	Propose Event = iota
	// Read starts a linearizable read at a leader or follower.
	Read
	// Change makes a leader add server 3 as a learner, promote it, or remove server 1 or 3.
	Change
	// Heartbeat is a tick of a leader.
	Heartbeat
	// Timeout makes the followers give up on their leader, and one of them campaign.
	Timeout
	// Crash restarts a server, which loses all writes that are not synced.
	Crash
	// Drop loses a message.
	Drop
	// Duplicate appends a copy of the first message on a link to that link.
	Duplicate
	// Pause stops a leader for longer than a read lease while its wall clock stands still. It turns leases on.
	Pause
	// Delay holds back a link or a disk until everything else has come to rest. See Scope.InOrder.
	Delay
	// Rollback is a power failure with lazy syncs: all servers restart, servers 1 and 2 without the entries after the first.
	// Committed entries are lost then. So in a scope with it, servers may stop, and of the rules between servers only one is left: a
	// leader applies nothing that is not on the disks of a majority.
	Rollback
	// Lapse lets an election timeout pass without a heartbeat, so that all leases and the promises behind them end, and one server
	// campaigns. It turns leases on, with which no follower gives up on its leader in a Timeout.
	Lapse
	// Forward starts a linearizable read at a follower, which sends it to the leader together with its confirmation.
	Forward

	events
)

var eventNames = [events]string{
	"propose", "read", "change", "heartbeat", "timeout", "crash", "drop", "duplicate", "pause", "delay", "rollback", "lapse", "forward",
}

// String returns the name that ParseScope takes.
func (e Event) String() string { return eventNames[e] }

// countMax bounds how often one event may happen.
const countMax = 7

// Scope bounds a search. It starts with server 1 as the leader of a group at rest.
type Scope struct {
	// Counts is how often each event may happen at most, up to 7.
	Counts [events]uint8
	// Spare leaves server 3 out of the group at first.
	Spare bool
	// InOrder takes deliveries and syncs in a fixed order, except where a Delay intervenes; events still happen between any two of them.
	// Otherwise they are taken in every order that keeps each link and each disk first in, first out.
	InOrder bool
	// Symbolic searches sets of states, which reaches much larger scopes. It excludes InOrder, Read, Forward, Change, Rollback and Lapse.
	Symbolic bool
	// Lossy allows any number of Drops.
	Lossy bool
	// Symmetric allows no Timeout at server 3. Servers 2 and 3 start alike, so with one Timeout this omits only mirror images of other runs.
	Symmetric bool
}

// Scopes are the standard scopes. Two proposals meet each kind of fault in every order of messages and syncs, then one fault of each kind
// in a single run. The rest cover elections, reads and membership changes.
var Scopes = []string{
	"propose=2,crash,drop,duplicate",
	"propose=2,timeout",
	"propose,timeout,crash,duplicate,lossy,symmetric,symbolic",
	"propose=2,timeout,crash,lossy,symmetric,symbolic",
	"propose=2,timeout,crash,drop,duplicate,delay,in-order",
	"timeout=2,crash",
	"propose=2,rollback,timeout",
	"propose,read=2,pause",
	"read,lapse=2,delay,in-order",
	"propose,read,timeout,delay=2,in-order",
	"forward,propose,timeout",
	"forward,read,timeout,crash,delay,in-order",
	"forward,change,timeout,delay=2,in-order",
	"change=2,crash",
	"spare,change=2,heartbeat,propose,delay,in-order",
}

// ParseScope reads a list such as "propose=2,crash,spare,in-order".
func ParseScope(text string) (Scope, error) {
	var s Scope
	for item := range strings.SplitSeq(text, ",") {
		name, count, counted := strings.Cut(item, "=")
		n, err := strconv.ParseUint(count, 10, 8)
		switch e := slices.Index(eventNames[:], name); {
		case item == "spare":
			s.Spare = true
		case item == "in-order":
			s.InOrder = true
		case item == "symbolic":
			s.Symbolic = true
		case item == "lossy":
			s.Lossy = true
		case item == "symmetric":
			s.Symmetric = true
		case e < 0:
			return s, fmt.Errorf("unknown item %q in the scope; there are %s, spare, lossy, symmetric, in-order and symbolic", item, strings.Join(eventNames[:], ", "))
		case !counted:
			s.Counts[e] = 1
		case err != nil || n > countMax:
			return s, fmt.Errorf("%q in the scope: the count must be 0 to %d", item, countMax)
		default:
			s.Counts[e] = uint8(n)
		}
	}
	if s.Symbolic && (s.InOrder || s.Counts[Read]+s.Counts[Forward]+s.Counts[Change]+s.Counts[Rollback]+s.Counts[Lapse] > 0) {
		return s, errors.New("a symbolic scope cannot have read, forward, change, rollback, lapse or in-order")
	}
	return s, nil
}

// budget holds how often each event may still happen, in four bits each. The top bit of each is always clear.
type budget uint64

func (s *Scope) budget() (b budget) {
	for e, n := range s.Counts {
		b += budget(n) * Event(e).cost()
	}
	return b
}

// cost returns what an event takes from the budget.
func (s *Scope) cost(e Event) budget {
	if e == Drop && s.Lossy {
		return 0
	}
	return e.cost()
}

// omits reports whether an event at a server is left out by symmetry.
func (s *Scope) omits(e Event, server uint8) bool {
	return s.Symmetric && e == Timeout && server == servers-1
}

func (e Event) cost() budget { return 1 << (4 * e) }

// covers reports whether b has at least as much of every event as other.
func (b budget) covers(other budget) bool {
	const tops = 0x8888888888888888 // A field that is too small borrows its top bit.
	return ((b|tops)-other)&tops == tops
}
