package multiraft

import (
	"fmt"

	"weir/model/jsapi"
	"weir/node/event"
	"weir/node/multiraft/internal/quota"
	"weir/transport/peerwire"
)

// usage accounts for the storage of streams. Local replicas report their own size; the sizes of other streams come from their leaders.
type usage struct {
	groups *Groups
	book   quota.Book
	news   []*Group // groups led here whose size must be broadcast
	warned int64    // monotone time of the last warning about a limit
}

// groupUse is the storage usage of one stream.
type groupUse struct {
	quota.Use
	told      uint64 // bytes reported by the leader at log index toldIndex
	toldIndex uint64
	inNews    bool // in usage.news
	tier      int  // index into Account.used
}

const (
	// warnLimitNanos is the time between two warnings about limits, and between two attempts to have another server lead a
	// stream because this one is over its limit.
	warnLimitNanos = int64(10e9)
	// useTicks is the interval between broadcasts of changed sizes, useAllTicks between broadcasts of all sizes.
	useTicks    = 4
	useAllTicks = 256
)

// noteUse updates the totals for one stream.
func (u *usage) noteUse(g *Group) {
	if g.Account == nil || g.Entry == nil {
		return
	}
	now := quota.Use{Storage: g.Entry.Config.Storage, Bytes: g.use.told}
	if u.groups.byID[g.ID] == g {
		now.Replicas = uint64(max(g.Entry.Config.Replicas, 1))
	}
	if g.Stream != nil {
		now.Bytes, now.Here = g.Stream.Bytes(), now.Replicas > 0
		if g.Replica != nil {
			now.Bytes += g.Replica.Proposals.Storing()
		}
	}
	tier := 0
	if g.Account.tiers != nil {
		tier, now.Replicas = max(g.Entry.Config.Replicas, 1), min(now.Replicas, 1)
	}
	if tier != g.use.tier { // the stream was scaled, or tiers were added or removed
		u.book.Change(&g.Account.used[g.use.tier], &g.use.Use, quota.Use{Storage: g.use.Storage})
		g.use.tier = tier
	}
	u.book.Change(&g.Account.used[tier], &g.use.Use, now)
}

// refusesSize implements Groups.RefusesSize.
func (u *usage) refusesSize(g *Group, size uint64) *jsapi.Error {
	limits := g.Account.limits
	if limits == nil {
		return nil
	}
	if tiers := g.Account.tiers; tiers != nil {
		limits = tiers[g.use.tier]
	}
	refused := u.book.Refuses(&g.Account.used[g.use.tier], &g.use.Use, size, limits)
	if refused == nil {
		return nil
	}
	if u.warned == 0 || u.groups.now.Mono-u.warned > warnLimitNanos {
		u.warned = u.groups.now.Mono
		u.groups.world.Log(event.Warn, fmt.Sprintf("Message for %s refused, %s storage is used up: %s",
			u.groups.describe(g), g.use.Storage, refused.Description))
	}
	if jsapi.CodeInsufficientResources.Is(refused) && len(g.Replica.Members()) > 1 && u.groups.now.Mono-g.ledSince > warnLimitNanos {
		g.ledSince = u.groups.now.Mono // back off in case there is no successor
		u.groups.placement.HandOver(g.ID)
	}
	return refused
}

// reportUse queues a stream's size for broadcast. Servers without a replica need it to enforce the account's limit, if there is one.
func (u *usage) reportUse(g *Group) {
	if g.use.inNews || !u.groups.clustered() || g.Account == nil || g.Account.limits == nil {
		return
	}
	if l := &g.Account.limits.Account; l.MaxMemory < 0 && l.MaxStore < 0 {
		return
	}
	g.use.inNews = true
	u.news = append(u.news, g)
}

// broadcastUsage broadcasts the queued sizes.
func (u *usage) broadcastUsage() {
	if u.groups.ticker.ticks%useAllTicks == 0 {
		for _, g := range u.groups.order { // a server may have received a size before it knew the stream
			u.reportUse(g)
		}
	}
	if len(u.news) == 0 || u.groups.ticker.ticks%useTicks != 0 {
		return
	}
	u.groups.body = u.groups.body[:0]
	for _, g := range u.news {
		g.use.inNews = false
		if u.groups.byID[g.ID] == g && g.Leads() {
			u.groups.body = quota.Report{Group: g.ID, Index: g.Stream.Applied(), Bytes: g.Stream.Bytes()}.Append(u.groups.body)
		}
	}
	clear(u.news)
	u.news = u.news[:0]
	if len(u.groups.body) == 0 {
		return
	}
	for _, p := range u.groups.peers.All() {
		u.groups.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Use, Payload: u.groups.body})
	}
}

// LimitsChanged recomputes the totals, because tiers may have been added or removed.
func (gs *Groups) LimitsChanged() {
	gs.placement.Introduce() // the catalog places streams by the limits in the handshake
	for _, g := range gs.order {
		gs.usage.noteUse(g)
	}
}

// receiveUsage records the stream sizes that another server reports.
func (u *usage) receiveUsage(payload []byte) error {
	if !quota.ReadReports(payload, func(r quota.Report) {
		if g := u.groups.byID[r.Group]; g != nil && g.use.toldIndex <= r.Index {
			g.use.toldIndex, g.use.told = r.Index, r.Bytes
			u.noteUse(g)
		}
	}) {
		return fmt.Errorf("%w: storage that streams use", peerwire.ErrMalformed)
	}
	return nil
}
