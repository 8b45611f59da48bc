package collector

import (
	"time"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/monitor"
	"weir/node/multiraft"
	"weir/spec/ident"
)

// jetStream describes what is stored.
func (v *survey) jetStream(j *JetStream, accounts []Account) *monitor.JetStream {
	total := v.env.APIStats("")
	shown := j.Configured
	shown.APITotal, shown.APIErrors, shown.APILevel = total.Total, total.Errors, jsapi.APILevel
	shown.Failure, shown.Recovering = j.trouble(), j.Recovering
	shown.DiskFull = j.Failed == nil && shown.Failure != ""
	shown.Stall, shown.StallNanos = j.Stall, int64(j.StalledFor)
	if !v.want.Usage && !v.want.Streams {
		return &shown
	}
	for i := range accounts {
		a := &accounts[i]
		if a.Limits == nil {
			continue
		}
		account := v.account(a, &shown)
		memory, storage := v.env.Catalog().Reserved(a.Name)
		shown.ReservedMemory += memory
		shown.ReservedStorage += storage
		shown.Accounts = append(shown.Accounts, account)
		v.yield()
	}
	if v.want.Streams {
		shown.Orphans = v.orphans()
		shown.Unreplaced = v.unreplaced()
	}
	if self := v.env.Self(); self.Cluster != "" {
		here := v.env.Catalog().Load(self.ID)
		shown.ReservedMemory, shown.ReservedStorage = uint64(here.Memory), uint64(here.Store)
		if v.env.Group(meta.Group).Replica != nil {
			shown.HAAssets++ // the catalog
		}
	}
	return &shown
}

// account describes the streams of an account and adds them to the totals.
func (v *survey) account(a *Account, shown *monitor.JetStream) monitor.Account {
	requests := v.env.APIStats(a.Name)
	account := monitor.Account{
		Name: a.Name, ReservedMemory: a.Limits.Account.MaxMemory, ReservedStorage: a.Limits.Account.MaxStore,
		APITotal: requests.Total, APIErrors: requests.Errors, Limits: a.Limits.Account,
	}
	v.eachStream(a.Name, func(entry *meta.Stream) {
		g := v.env.Group(entry.Group)
		if g == nil {
			shown.Recovering++
			return
		}

		charged := g.Bytes * uint64(max(entry.Config.Replicas, 1))
		if entry.Config.Storage == jsapi.MemoryStorage {
			account.Memory += charged
		} else {
			account.Storage += charged
		}

		if g.Replica == nil && g.Damaged == nil {
			return // it is on other servers
		}
		shown.Streams++
		if g.Damaged == nil {
			v.addUsage(g, shown)
		}
	})
	if v.want.Streams && (v.want.Account == "" || v.want.Account == a.Name) {
		account.Streams = v.streams(a.Name)
	}
	return account
}

// Streams describes the streams of an account that have a replica here.
func (v *Collector) Streams(account string) []monitor.Stream {
	return (&survey{Collector: v}).streams(account)
}

func (v *survey) streams(account string) []monitor.Stream {
	var shown []*monitor.Stream // the descriptions are large, so growing a list of them would take long
	v.eachOf((*meta.Machine).AllOf, account, func(entry *meta.Stream) {
		if v.want.FirstOnly && len(shown) > 0 || v.hides(entry) {
			return
		}
		g := v.env.Group(entry.Group)
		switch {
		case g == nil || g.Replica == nil && g.Damaged == nil: // not recovered yet, or on other servers
		case v.want.Recovering && !v.recoversByItself(g):
		case g.Damaged != nil:
			shown = append(shown, &monitor.Stream{
				Info: jsapi.StreamInfo{Config: *entry.Config, Created: jsapi.Time(entry.Created)}, Failure: v.notServed(g),
			})
		default:
			if s := v.stream(g); s != nil {
				shown = append(shown, s)
			}
		}
	})
	if len(shown) == 0 {
		return nil
	}
	var list []monitor.Stream
	v.aside(func() {
		list = make([]monitor.Stream, len(shown))
		for i, s := range shown {
			list[i] = *s
		}
	})
	return list
}

// hides reports whether a stream is left out because it is being restored. The copy of an import counts for health all the same: it lives
// for hours, and a rollout that did not wait for its replicas could replace them all.
func (v *survey) hides(entry *meta.Stream) bool {
	_, staged := entry.Config.StageLabel()
	awaited := staged && entry.Config.Replicas > 1 && v.want.UnhealthyOnly
	return entry.Config.Restoring() && !awaited
}

// orphans describes the streams that are placed here, but belong to no account with JetStream that this server knows.
func (v *survey) orphans() (shown []monitor.Orphan) {
	for _, entry := range v.env.Stopped() {
		g := v.env.Group(entry.Group)
		if g != nil && g.Orphan && g.Damaged != nil && (v.want.Account == "" || v.want.Account == entry.Account) {
			shown = append(shown, monitor.Orphan{Account: entry.Account, Stream: entry.Name, Failure: v.notServed(g)})
		}
		v.yield()
	}
	return shown
}

// unreplaced describes a stream that is short of a replica since this server replaced another. The next server must not be stopped then.
func (v *survey) unreplaced() *monitor.Orphan {
	entry := v.env.Catalog().Unreplaced(v.env.Self().ID)
	if entry == nil || v.want.Account != "" && v.want.Account != entry.Account {
		return nil
	}
	return &monitor.Orphan{Account: entry.Account, Stream: entry.Name, Failure: "it lacks the replica of the server that this one has " +
		"replaced; unless another server takes that over, give this one the storage, tags and cluster name that the stream needs, or " +
		"update the stream's placement, max_bytes or replicas"}
}

// addUsage adds a stream to the totals.
func (v *Collector) addUsage(g *Group, shown *monitor.JetStream) {
	state := g.Stream.State()
	shown.Consumers += state.Consumers
	shown.Messages += state.Msgs
	shown.Bytes += state.Bytes
	if g.Durable {
		shown.Storage += state.Bytes
	} else {
		shown.Memory += state.Bytes
	}
	if g.Leads {
		shown.StreamsLed++
		shown.ConsumersLed += state.Consumers
	} else if g.Replica.Broken() == nil && v.env.Self().Cluster == "" && !v.isNew(g) {
		shown.Recovering++
	}
	if len(g.Replica.Members()) > 1 {
		shown.HAAssets += 1 + state.Consumers
	}
}

// isNew reports whether a stream was just created, after this server had started. That it has no leader yet says nothing about the server,
// and any client could otherwise make its probes fail.
func (v *Collector) isNew(g *Group) bool {
	return g.Entry.Created > v.env.Self().Server.StartNanos && time.Duration(v.step.Wall-g.Entry.Created).Abs() < multiraft.FirstElectionTimeout
}

// stream describes a served stream. It returns nil for a healthy one if only the others are wanted.
func (v *survey) stream(g *Group) *monitor.Stream {
	id, damage, unsaved, behind := ident.Group(g.id()), g.damage(), g.unsaved(), ""
	clustered := v.env.Self().Cluster != ""
	var kind monitor.ProblemKind
	if clustered {
		behind, kind = v.behind(g)
	}
	// A lost stream says nothing about this server, and would stop a rollout for good.
	harmless := behind == "" || g.Lost != "" || behind == leaderUnknown && g.Behind == "" && v.isNew(g)
	if v.want.UnhealthyOnly && damage == "" && unsaved == "" && harmless {
		return nil
	}
	s := &monitor.Stream{Led: g.Leads, Damage: damage, Unsaved: unsaved, DiskFull: g.lacksSpace(), Behind: behind, BehindKind: kind, Info: jsapi.StreamInfo{
		Config: *g.Stream.Config(), Created: jsapi.Time(g.Entry.Created), State: g.Stream.State(), TimeStamp: v.now(), Cluster: v.Members(id),
	}}
	if clustered {
		s.RaftGroup = groupName(g.id(), g.Entry)
	}
	v.env.FillStreamInfo(id, &s.Info)
	s.DeadLetters = g.Stream.DeadLetters()
	if v.want.Consumers {
		s.Exhausted = exhausted(g)
		s.Consumers = v.consumers(g, s.Info.Cluster) // last, because the engine may run meanwhile
	}
	return s
}

// exhausted returns monitor.Stream.Exhausted.
func exhausted(g *Group) map[string]uint64 {
	counts := map[string]uint64{}
	for _, c := range g.Stream.Consumers() {
		if n := c.NumExhausted(); n > 0 {
			counts[c.Name()] = n
		}
	}
	return counts
}

// consumers describes the consumers of a served stream with the given members.
func (v *survey) consumers(g *Group, members *jsapi.ClusterInfo) []jsapi.ConsumerInfo {
	id, all, clustered := ident.Group(g.id()), g.Stream.Consumers(), v.env.Self().Cluster != ""
	shown := make([]jsapi.ConsumerInfo, 0, len(all))
	for _, before := range all {
		if v.yield() {
			g = v.env.Group(id)
			if g == nil || g.Replica == nil || g.Damaged != nil {
				break
			}
		}
		info, ok := g.Stream.ConsumerInfo(before.Name())
		if !ok {
			continue
		}
		c := g.Stream.ConsumerByName(info.Name)
		info.TimeStamp, info.Config = v.now(), jsapi.ConsumerOn(g.Stream.Config(), c.Config())
		v.env.FillConsumerInfo(id, c.ID(), &info)
		if clustered {
			info.Cluster = jsapi.ConsumerMembers(members, g.Entry.Config, info.Config)
		}
		shown = append(shown, info)
	}
	return shown
}
