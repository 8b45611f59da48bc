package replica

import (
	"slices"

	"weir/spec/ident"
)

// The backlog of a group is the commands that its leader has accepted and not yet applied. Clients can send faster than a disk or a route
// takes their commands, so the backlog is counted, and commands are refused once it is too large. Publishers are slowed down long before
// that; see congestion.go.

// Bounds of the backlog.
const (
	// WaitingBytesMax bounds the commands of one group that are accepted and not yet applied; see Proposals.Full.
	WaitingBytesMax = 128 << 20
	// LoadBytesMax is the same bound for all groups of a server together.
	LoadBytesMax = 2 * WaitingBytesMax
)

// Full reports whether the backlog of the group or of the server is so large that messages must be refused.
func (p *Proposals) Full() bool {
	// While several accounts share the server, a group's backlog may be only as large as the room that remains under LoadBytesMax. One
	// group thus takes at most half of that limit, and the others still get a share.
	crowding := p.bytes >= LoadBytesMax-p.config.Load.bytes && p.config.Shares != nil && p.config.Shares()
	if crowding || p.pauses > pausesNanosMax {
		return true
	}
	return p.bytes >= WaitingBytesMax || p.config.Load.bytes >= LoadBytesMax
}

// Overloaded reports whether all commands must be refused. Its limit is above that of Full, so that consumers can still acknowledge
// while publishers are too fast.
func (p *Proposals) Overloaded() bool {
	return p.bytes >= WaitingBytesMax/4*5 || p.config.Load.bytes >= LoadBytesMax/4*5
}

// Reserve notes that the command added last stores size bytes of messages; see Storing.
func (p *Proposals) Reserve(size uint64) {
	p.open.storing += size
	p.storing += size
}

// Storing returns the total Size of the messages that this leader has accepted and not yet applied.
func (p *Proposals) Storing() uint64 { return p.storing }

// StoringCount returns an upper bound of the number of messages that Storing sums up.
func (p *Proposals) StoringCount() (count int) {
	add := func(b *Batch) {
		if b != nil && b.storing > 0 {
			count += b.Len() + b.members
		}
	}
	for _, b := range p.closed {
		add(b)
	}
	add(p.open)
	return count
}

// Removing reports whether this leader has accepted a Purge or a DeleteMsg and not yet applied it.
func (p *Proposals) Removing() bool {
	removes := func(b *Batch) bool { return b != nil && b.removes }
	return removes(p.open) || slices.ContainsFunc(p.closed, removes)
}

// ProposedMessages returns how many messages from Publish are proposed and not yet applied.
func (p *Proposals) ProposedMessages() int {
	n := 0
	for _, b := range p.closed[:p.proposed] {
		n += b.published
	}
	return n
}

func (p *Proposals) countBytes(delta int) {
	p.bytes += delta
	p.resolvedBytes += uint64(max(-delta, 0))
	p.config.Load.bytes += delta
}

func (p *Proposals) countMessages(b *Batch, from ident.Conn, size uint64) {
	if p.Async() {
		b.messages++ // its publisher waits for no sync
	} else {
		p.countAwaited(b, from)
	}
	b.stores++
	b.storing += size
	p.storing += size
}
