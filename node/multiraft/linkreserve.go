package multiraft

import "weir/model/jsapi"

// A stream that discards old messages may be as large as the storage limit, and is then always full. A leaf connection has to work beside it, so
// the first bytes of a session stream with leaf queues count towards no limit. An overdraft would not do: whatever the link stored would put
// the account over its limit, and the publishers of the full stream would be refused.
//
// Suppose that the limit is 100 MiB, and that other streams hold all of that. A session stream with 3 MiB counts as empty, and has 1 MiB
// free. One with 5 MiB counts as 1 MiB, and has nothing free.

// LinkReserveBytes is the size of that reserve.
const LinkReserveBytes = 4 << 20

// linkReserve returns how many bytes of a local replica count towards no limit.
func (u *usage) linkReserve(g *Group) uint64 {
	if g.Stream == nil {
		return 0
	}
	hasQueues := g.Stream.MQTT() != nil && g.Stream.MQTT().HasLeafQueues()
	// A restore brings the messages first, and only then the queues that hold them.
	mayGetQueues := g.Entry != nil && g.Entry.Name == jsapi.SessionStream && g.Entry.Config.Restoring()
	if !hasQueues && !mayGetQueues {
		return 0
	}
	return uint64(u.config.Scale.Of(LinkReserveBytes))
}

// countedBytes returns the part of a size of a local replica that counts towards limits.
func (u *usage) countedBytes(g *Group, bytes uint64) uint64 {
	return bytes - min(bytes, u.linkReserve(g))
}

// freeLinkReserve returns how much a local replica may grow whatever the limits leave.
func (u *usage) freeLinkReserve(g *Group) uint64 {
	reserve := u.linkReserve(g)
	return reserve - min(reserve, g.Bytes())
}
