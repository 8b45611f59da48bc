package multiraft

import (
	"fmt"
	"time"

	"weir/model/command"
	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/event"
	"weir/node/internal/peers"
	"weir/node/internal/step"
	"weir/node/multiraft/internal/quota"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

const (
	// limitInterval is the time between two warnings about limits, and for which a refused message counts against its leader.
	limitInterval = 10 * time.Second
	// reportTicks is the interval between broadcasts of changed sizes, reportAllTicks between broadcasts of all sizes.
	reportTicks    = 4
	reportAllTicks = 256
	// repeatTicks is the time within which a size without a limit is broadcast a second time. It divides reportAllTicks.
	repeatTicks = 64
)

// usage accounts for the storage of streams. Local replicas report their own size; the sizes of other streams come from their leaders.
type usage struct {
	step   *step.Context
	config *Config
	groups *registry
	peers  *peers.Table

	book     quota.Book
	queue    []*Group // groups whose size is broadcast if they are led here
	payload  []byte   // reused for each broadcast
	warnedAt int64    // monotonic time of the last warning about a limit
}

// usageState is the storage usage of one stream.
type usageState struct {
	counted  quota.Use    // what the totals include
	tier     int          // index into Account.used
	reported quota.Report // the newest size from the leader
	queued   bool         // in usage.queue
	repeated bool         // the last report was a repetition
	refusals *Refusals    // nil until the first
}

// update recomputes the totals for one stream.
func (u *usage) update(g *Group) {
	if g.Account == nil || g.Entry == nil {
		return
	}
	s := &g.usage
	now := quota.Use{Storage: g.Entry.Config.Storage, Bytes: s.reported.Bytes}
	if u.groups.has(g) {
		now.Replicas = uint64(max(g.Entry.Config.Replicas, 1))
	}
	if g.Stream != nil {
		now.Bytes = g.Stream.Bytes()
		now.Here = now.Replicas > 0
		if g.Replica != nil {
			now.Bytes = bytesAfter(g.maxBytes(), now.Bytes, g.Replica.Proposals.Storing())
		}
		now.Bytes = u.countedBytes(g, now.Bytes)
	}
	tier := 0
	if g.Account.tiers != nil {
		tier = max(g.Entry.Config.Replicas, 1)
		now.Replicas = min(now.Replicas, 1) // a tier counts each stream once
	}
	if tier != s.tier { // the stream was scaled, or tiers were added or removed
		u.book.Change(&g.Account.used[s.tier], &s.counted, quota.Use{Storage: s.counted.Storage})
		s.tier = tier
	}
	u.book.Change(&g.Account.used[tier], &s.counted, now)
}

// bytesAfter returns the most that a stream holds once the proposed messages are applied. Beyond max_bytes they replace others, or are refused.
func bytesAfter(maxBytes, stored, proposed uint64) uint64 {
	if maxBytes == 0 {
		return stored + proposed
	}
	return min(stored+proposed, max(stored, maxBytes))
}

// maxBytes returns the max_bytes of the local replica, or 0 if it has none. While an update is on its way, the more generous value counts.
func (g *Group) maxBytes() uint64 {
	applied, newest := g.Stream.Config().MaxBytes, g.Entry.Config.MaxBytes
	if applied <= 0 || newest <= 0 {
		return 0
	}
	return uint64(max(applied, newest))
}

// Unapplied describes what the stream, which this server leads, will apply before the next command.
func (g *Group) Unapplied() stream.Unapplied {
	proposals := &g.Replica.Proposals
	return stream.Unapplied{
		Messages: proposals.StoringCount(),
		Removal:  proposals.Removing(),
		Config:   g.Stream.ConfigVersion() < g.Entry.Version,
	}
}

// storageLimits returns the limits of the stream's account or tier, or nil if there are none. ok is false if the account has no such tier.
func (g *Group) storageLimits() (limits *jsapi.Limits, ok bool) {
	limits = g.Account.limits
	if limits == nil || g.Account.tiers == nil {
		return limits, true
	}
	limits = g.Account.tiers[g.usage.tier]
	return limits, limits.Tier != 0
}

// check returns an error if the stream cannot grow by that much within the limits.
func (u *usage) check(g *Group, growth stream.Growth) *jsapi.Error {
	limits, ok := g.storageLimits()
	if !ok {
		return jsapi.CodeNoLimits.Err()
	}
	if free := u.freeLinkReserve(g); limits == nil || free > 0 && growth.Bytes <= free {
		return nil
	}

	if growth.Marker {
		raised := *limits
		for _, limit := range [...]*int64{&raised.Account.MaxStore, &raised.Account.MaxMemory, &raised.ServerMaxStore, &raised.ServerMaxMemory} {
			*limit = growth.ByteLimit(*limit)
		}
		limits = &raised
	}
	return u.book.Check(&g.Account.used[g.usage.tier], &g.usage.counted, growth.Bytes, limits)
}

// warn logs now and then that storage is used up.
func (u *usage) warn(g *Group, err *jsapi.Error) {
	due := u.warnedAt == 0 || time.Duration(u.step.Mono-u.warnedAt) > limitInterval
	if due && !jsapi.CodeNoLimits.Is(err) {
		u.warnedAt = u.step.Mono
		u.step.Log(event.Warn, fmt.Sprintf("Message for %s refused, %s storage is used up: %s", g.describe(), g.usage.counted.Storage, err.Description))
	}
}

// queueReport queues a stream's size for broadcast. Servers without a replica need it to enforce the account's limit, to show
// the account's usage, and to propose placements.
func (u *usage) queueReport(g *Group) {
	if g.usage.queued || !u.config.clustered() || g.Account == nil || g.Account.limits == nil {
		return
	}
	if !g.hasStorageLimit() && u.isEverywhere(g) {
		return
	}
	g.usage.queued, g.usage.repeated = true, false
	u.queue = append(u.queue, g)
}

// isEverywhere reports whether all connected servers have a replica of a stream. Counting them would not do, since one that has a replica
// may be down.
func (u *usage) isEverywhere(g *Group) bool {
	if g.Entry == nil {
		return true
	}
	for _, p := range u.peers.All() {
		if _, member := g.Entry.Member(p.ID); !member {
			return false
		}
	}
	return true
}

func (u *usage) queueAllReports() {
	for g := range u.groups.All() {
		u.queueReport(g)
	}
}

// repeatReports queues sizes again, because a server may have received one before it knew the stream. A size on which no limit depends is
// repeated only once, so that idle servers fall silent.
func (u *usage) repeatReports(tick uint64) {
	for g := range u.groups.All() {
		due := !g.usage.repeated
		if g.hasStorageLimit() {
			due = tick%reportAllTicks == 0
		}
		if due && !g.usage.queued {
			u.queueReport(g)
			g.usage.repeated = true
		}
	}
}

// hasStorageLimit reports whether the stream's account has one.
func (g *Group) hasStorageLimit() bool {
	if g.Account == nil || g.Account.limits == nil {
		return false
	}
	l := &g.Account.limits.Account
	return l.MaxMemory >= 0 || l.MaxStore >= 0
}

// broadcast sends the queued sizes to all servers, if that is due at the given tick.
func (u *usage) broadcast(tick uint64) {
	if tick%repeatTicks == 0 {
		u.repeatReports(tick)
	}
	if len(u.queue) == 0 || tick%reportTicks != 0 {
		return
	}
	u.payload = u.payload[:0]
	for _, g := range u.queue {
		g.usage.queued = false
		if u.groups.has(g) && g.Leads() {
			u.payload = quota.Report{Group: g.ID, Index: g.Stream.Applied(), Bytes: u.countedBytes(g, g.Stream.Bytes())}.Append(u.payload)
		}
	}
	clear(u.queue)
	u.queue = u.queue[:0]
	if len(u.payload) == 0 {
		return
	}
	for _, p := range u.peers.All() {
		u.peers.Send(p.ID, &peerwire.Frame{Kind: peerwire.Use, Payload: u.payload})
	}
}

// receive records the stream sizes that another server reports. The leader is believed even if its log is shorter than that of
// an earlier one, as after a rescue.
func (u *usage) receive(from ident.Server, leaders *leaderTable, payload []byte) error {
	ok := quota.ReadReports(payload, func(r quota.Report) {
		if g := u.groups.Get(r.Group); g != nil && (g.usage.reported.Index <= r.Index || leaders.last(g.ID) == from) {
			g.usage.reported = r
			u.update(g)
		}
	})
	if !ok {
		return fmt.Errorf("%w: storage that streams use", peerwire.ErrMalformed)
	}
	return nil
}

// Bytes returns the size of the stream: that of the replica here, or else what its leader has last reported.
func (g *Group) Bytes() uint64 {
	if g.Stream != nil {
		return g.Stream.Bytes()
	}
	return g.usage.reported.Bytes
}

// HasStorageFor reports whether size more bytes are within the storage limits. Unlike the checks below, it does not count as a refusal.
func (gs *Groups) HasStorageFor(g *Group, size uint64) bool {
	return gs.usage.check(g, stream.Growth{Bytes: size}) == nil
}

// CheckGrowth is CheckStorageLimits for messages that displace others. Those that surely need no room pass even if a limit is exceeded
// already. The others must fit into the overdraft of the limits even if they displace nothing.
func (gs *Groups) CheckGrowth(g *Group, growth stream.Growth) *jsapi.Error {
	if growth.Doubtful > 0 {
		worst := stream.Growth{Bytes: g.withinMaxBytes(growth.Bytes + growth.Doubtful), Marker: true}
		if err := gs.checkStorage(g, worst); err != nil {
			return err
		}
	}

	if _, hasTier := g.storageLimits(); hasTier && growth.Bytes == 0 {
		return nil
	}
	growth.Bytes = g.withinMaxBytes(growth.Bytes)
	return gs.checkStorage(g, growth)
}

// withinMaxBytes returns how many of the bytes the stream can gain. One that discards old messages never outgrows max_bytes, however many
// messages are proposed.
func (g *Group) withinMaxBytes(bytes uint64) uint64 {
	limit := g.maxBytes()
	if g.Stream.Config().Discard != jsapi.DiscardOld || limit == 0 || bytes > limit {
		return bytes
	}
	return min(bytes, limit-min(g.usage.counted.Bytes, limit))
}

// CheckStorageLimits returns an error if storing size more bytes would exceed a storage limit. If it is this server's limit, another
// server with room gets to lead the stream.
func (gs *Groups) CheckStorageLimits(g *Group, size uint64) *jsapi.Error {
	return gs.checkStorage(g, stream.Growth{Bytes: size})
}

func (gs *Groups) checkStorage(g *Group, growth stream.Growth) *jsapi.Error {
	err := gs.usage.check(g, growth)
	if err == nil {
		return nil
	}

	gs.Hurry(g) // the acks of a work queue may make room for the next attempt
	gs.usage.warn(g, err)
	known := gs.handovers.refuses(g)
	gs.noteNoStorage(g, err)
	if !known && gs.handovers.refuses(g) {
		gs.handovers.noteRefusing(g)
	}
	gs.handovers.watch(g)
	return err
}

// LimitsChanged recomputes the totals, because tiers may have been added or removed.
func (gs *Groups) LimitsChanged() {
	gs.placement.Introduce() // the catalog places streams by the limits in the handshake
	for g := range gs.All() {
		gs.usage.update(g)
	}
}

// LimitsChangedOf is LimitsChanged for some accounts.
func (gs *Groups) LimitsChangedOf(accounts []*Account) {
	if gs.catalog == nil || len(accounts) == 0 {
		return
	}

	gs.placement.Introduce() // the handshake has limits only once an account has JetStream
	for _, a := range accounts {
		for _, entry := range gs.catalog.AllOf(a.Name()) {
			if g := gs.byID[entry.Group]; g != nil {
				gs.usage.update(g)
			}
		}
	}
}

// HasStreams reports whether the catalog lists a stream of an account.
func (gs *Groups) HasStreams(account string) bool {
	return gs.catalog != nil && len(gs.catalog.AllOf(account)) > 0
}

// CheckProposalSize returns the error for a command of the API that exceeds ProposalBytesMax, or nil.
func CheckProposalSize(c *command.Command) *jsapi.Error { return quota.CheckProposalSize(c) }
