package view

import (
	"cmp"
	"math"
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/node/api"
	"weir/node/monitor"
	"weir/spec/ident"
)

// jetStream describes what is stored.
func (v *View) jetStream(j *JetStream, accounts []Account, want monitor.Want) *monitor.JetStream {
	total := v.world.Requests("")
	shown := j.Configured
	shown.APITotal, shown.APIErrors, shown.APILevel = total.Total, total.Errors, jsapi.APILevel
	shown.Failure, shown.Recovering = j.trouble(), j.Recovering
	if !want.Usage && !want.Streams {
		return &shown
	}
	catalog := v.world.Catalog()
	for i := range accounts {
		a := &accounts[i]
		if a.Limits == nil {
			continue
		}
		account := v.account(a, &shown, want)
		shown.Memory += account.Memory
		shown.Storage += account.Storage
		memory, storage := catalog.Reserved(a.Name)
		shown.ReservedMemory += memory
		shown.ReservedStorage += storage
		shown.Accounts = append(shown.Accounts, account)
	}
	if self := v.world.Self(); self.Cluster != "" {
		here := catalog.Load(self.ID)
		shown.ReservedMemory, shown.ReservedStorage = uint64(here.Memory), uint64(here.Store)
		if v.world.Group(meta.Group).Replica != nil {
			shown.HAAssets++ // the catalog
		}
	}
	return &shown
}

// account describes the streams of an account and adds them to the totals.
func (v *View) account(a *Account, shown *monitor.JetStream, want monitor.Want) monitor.Account {
	requests := v.world.Requests(a.Name)
	account := monitor.Account{
		Name: a.Name, ReservedMemory: a.Limits.Account.MaxMemory, ReservedStorage: a.Limits.Account.MaxStore,
		APITotal: requests.Total, APIErrors: requests.Errors,
	}
	for _, entry := range v.world.Catalog().Streams(a.Name) {
		g := v.world.Group(entry.Group)
		if g == nil {
			shown.Recovering++
			continue
		}
		if g.Replica == nil && g.Damaged == nil {
			continue // it is on other servers
		}
		shown.Streams++
		if g.Damaged == nil {
			v.addUsage(g, shown, &account)
		}
	}
	if want.Streams && (want.Account == "" || want.Account == a.Name) {
		account.Streams, _ = v.Streams(a.Name, "", math.MaxInt, want)
	}
	return account
}

// Streams describes the local streams among the next most streams of an account whose names sort after the given one. last is the cursor
// for the next call, or "" at the end.
func (v *View) Streams(account, after string, most int, want monitor.Want) (shown []monitor.Stream, last string) {
	entries := v.world.Catalog().Streams(account)
	from, found := slices.BinarySearchFunc(entries, after, func(s *meta.Stream, name string) int { return cmp.Compare(s.Name, name) })
	if found {
		from++
	}
	entries = entries[from:]
	if len(entries) > most {
		entries = entries[:most]
		last = entries[most-1].Name
	}
	for _, entry := range entries {
		g := v.world.Group(entry.Group)
		switch {
		case g == nil || g.Replica == nil && g.Damaged == nil: // not recovered yet, or on other servers
		case g.Damaged != nil:
			shown = append(shown, monitor.Stream{
				Info: jsapi.StreamInfo{Config: *entry.Config, Created: jsapi.Time(entry.Created)}, Failure: v.notServed(g),
			})
		default:
			if s, ok := v.stream(g, want); ok {
				shown = append(shown, s)
			}
		}
	}
	return shown, last
}

// addUsage adds a stream to the totals.
func (v *View) addUsage(g *Group, shown *monitor.JetStream, account *monitor.Account) {
	state := g.Stream.State()
	shown.Consumers += state.Consumers
	shown.Messages += state.Msgs
	shown.Bytes += state.Bytes
	if g.Durable {
		account.Storage += state.Bytes
	} else {
		account.Memory += state.Bytes
	}
	if g.Leads {
		shown.StreamsLed++
		shown.ConsumersLed += state.Consumers
	} else if g.Replica.Broken() == nil && v.world.Self().Cluster == "" {
		shown.Recovering++
	}
	if len(g.Replica.Members()) > 1 {
		shown.HAAssets += 1 + state.Consumers
	}
}

// stream describes a served stream. ok is false if want selects only unhealthy streams and this one is healthy.
func (v *View) stream(g *Group, want monitor.Want) (s monitor.Stream, ok bool) {
	s = monitor.Stream{Led: g.Leads, Damage: g.damage(), Unsaved: g.unsaved()}
	clustered := v.world.Self().Cluster != ""
	if clustered {
		s.Behind, s.RaftGroup = v.behind(g), groupName(g.id(), g.Entry)
	}
	if want.UnhealthyOnly && s.Damage == "" && s.Unsaved == "" && s.Behind == "" {
		return s, false
	}
	s.Info = jsapi.StreamInfo{
		Config: *g.Stream.Config(), Created: jsapi.Time(g.Entry.Created), State: g.Stream.State(), TimeStamp: v.now(),
		Cluster: v.Members(ident.Group(g.id())),
	}
	v.world.Complete(ident.Group(g.id()), &s.Info)
	if want.Consumers {
		for _, c := range g.Stream.Consumers() {
			if info, ok := g.Stream.ConsumerInfo(c.Name()); ok {
				info.TimeStamp, info.Config = v.now(), c.Config()
				v.world.CompleteConsumer(ident.Group(g.id()), c.ID(), &info)
				if clustered {
					info.Cluster = api.ConsumerMembers(s.Info.Cluster, g.Entry, c.Config())
				}
				s.Consumers = append(s.Consumers, info)
			}
		}
	}
	return s, true
}
