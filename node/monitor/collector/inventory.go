package collector

import (
	"slices"

	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/mqtt"
	"weir/node/internal/mapping"
	"weir/node/monitor"
)

// inventory adds the lists for Want.Catalog, Want.Progress and Want.Sessions.
func (v *survey) inventory(s *monitor.Snapshot, accounts []Account) {
	if v.env.Catalog() == nil {
		return
	}
	for i := range accounts {
		account := accounts[i].Name
		if v.want.Catalog {
			v.eachStream(account, func(entry *meta.Stream) { s.Catalog = appendPaced(v, s.Catalog, v.catalogStream(entry)) })
		}
		if v.want.Progress {
			v.eachStream(account, func(entry *meta.Stream) { s.Progress = v.appendProgress(s.Progress, entry) })
		}
		if v.want.Sessions {
			s.Sessions = v.appendSessions(s.Sessions, account)
		}
	}
}

// appendPaced is append, but lets the engine run while a long list is copied.
func appendPaced[T any](v *survey, list []T, element T) []T {
	const long = 1024
	if len(list) >= long && len(list) == cap(list) {
		full := list
		var grown []T
		v.aside(func() { grown = slices.Grow(full, len(full)) })
		list = grown
	}
	return append(list, element)
}

func (v *survey) catalogStream(entry *meta.Stream) monitor.CatalogStream {
	shown := monitor.CatalogStream{Account: entry.Account, Config: entry.Config, Created: jsapi.Time(entry.Created)}
	if g := v.env.Group(entry.Group); g != nil {
		shown.Bytes = g.Bytes
	}
	if leader, _ := v.env.Leader(entry.Group); leader != 0 && v.env.Contact(leader).Online {
		shown.Leader = v.serverName(leader)
	}
	for _, r := range entry.Replicas {
		shown.Servers = append(shown.Servers, v.serverName(r.Server))
	}
	return shown
}

func (v *survey) appendProgress(list []monitor.Progress, entry *meta.Stream) []monitor.Progress {
	g, pauses := v.env.Group(entry.Group), v.pauses
	if !g.runs() {
		return list
	}
	state, consumers := g.Stream.State(), slices.Clone(g.Stream.Consumers())
	list = appendPaced(v, list, monitor.Progress{
		Account: entry.Account, Stream: entry.Name, Created: entry.Created, Total: state.LastSeq, Messages: state.Msgs, Bytes: state.Bytes,
	})

	for _, before := range consumers {
		if v.yield() || v.pauses != pauses {
			g, pauses = v.env.Group(entry.Group), v.pauses
		}
		if !g.runs() {
			break
		}
		if c := g.Stream.ConsumerByName(before.Name()); c != nil {
			list = appendPaced(v, list, monitor.Progress{
				Account: entry.Account, Stream: entry.Name, Consumer: c.Name(), Created: c.Created(),
				Total: c.Delivered().Consumer, Messages: c.NumPending(), AckPending: c.NumAckPending(),
			})
		}
	}
	return list
}

// appendSessions adds the MQTT sessions of an account, if this server leads them.
func (v *survey) appendSessions(list []monitor.MQTTSession, account string) []monitor.MQTTSession {
	table, pauses := v.sessionsLedHere(account), v.pauses
	for slot := 0; table != nil && slot < table.Slots(); slot++ {
		if s, ok := table.DescribeSlot(slot); ok {
			list = appendPaced(v, list, showSession(account, &s))
		}
		if v.yield() || v.pauses != pauses {
			table, pauses = v.sessionsLedHere(account), v.pauses
		}
	}
	return list
}

func (v *survey) sessionsLedHere(account string) *mqtt.Table {
	entry := v.env.Catalog().Stream(account, mqtt.StreamName)
	if entry == nil {
		return nil
	}
	if g := v.env.Group(entry.Group); g.runs() && g.Leads {
		return g.Stream.MQTT()
	}
	return nil
}

func showSession(account string, s *mqtt.SessionInfo) monitor.MQTTSession {
	shown := monitor.MQTTSession{
		Account: account, Name: s.ClientID + mapping.FilterText(s.Shared), Shared: s.ClientID == "", Connected: s.Connected,
		Left: jsapi.Time(s.LeftAt), Expires: jsapi.Time(s.EndAt), Subscriptions: len(s.Subscriptions),
		Queued: s.Queued, QueuedBytes: s.QueuedBytes, InFlight: s.InFlight, Dropped: s.Dropped, Leaf: mapping.LeafOf(s),
	}
	if len(s.Subscriptions) > 0 {
		shown.Filter = mapping.FilterText(s.Subscriptions[0].Filter)
	}
	return shown
}
