package backend

import (
	"weir/model/meta"
	"weir/spec/ident"
)

// WaitingBytesMax bounds the requests of one account that wait at barriers, which takes long while a disk or the other servers are slow.
// A single request may be larger.
const WaitingBytesMax = 32 << 20

// The least sizes of a waiting request. The reads of the catalog are bounded in number for all accounts together (replica.ReadsMax), and
// one account must not be able to take them all.
const (
	streamReadBytes  = 512
	catalogReadBytes = 4096
)

// waitingSize returns how much a request of the given size counts while it waits for a group.
func waitingSize(group ident.Group, bytes int) int {
	if group == meta.Group {
		return max(bytes, catalogReadBytes)
	}
	return max(bytes, streamReadBytes)
}

// heldBy returns the counter of an account's waiting requests.
func (b *Backend) heldBy(account string) *int {
	held := b.waiting[account]
	if held == nil {
		if b.waiting == nil {
			b.waiting = map[string]*int{}
		}
		held = new(int)
		b.waiting[account] = held
	}
	return held
}
