package collector

import (
	"cmp"
	"slices"

	"weir/model/mqtt"
	"weir/model/subject"
	"weir/node/auth"
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/monitor"
	"weir/spec/ident"
)

// There may be tens of thousands of connections. Only those on the requested page are described in full.

// eachClient visits the connections other than links, in the order of their ids.
func (v *survey) eachClient(visit func(*session.Session)) {
	var ids []ident.Conn
	v.eachSession(func(s *session.Session) {
		if !s.Way().Leaf() {
			ids = append(ids, s.ID())
		}
	})
	v.aside(func() { slices.Sort(ids) })
	for _, id := range ids {
		if s := v.env.Session(id); s != nil {
			visit(s)
			v.yield()
		}
	}
}

// links describes the connections to leaf nodes and hubs.
func (v *survey) links() (links []monitor.Connection) {
	want := &v.want
	v.eachSession(func(s *session.Session) { // sorted below
		if !s.Way().Leaf() || !s.Connected() || want.Account != "" && want.Account != s.Identity().Account {
			return
		}
		shown := showConnection(s)
		status := s.LeafStatus()
		shown.Hub, shown.Isolated, shown.Compression = status.Spoke, status.Isolated, status.Compression.String()
		shown.WebSocket = s.Way() == auth.LeafWebSocket
		shown.MQTTQueue, shown.KeepsNothing = status.Queue.Session, status.Queue.KeepsNothing
		links = append(links, shown)
	})
	v.aside(func() { slices.SortFunc(links, func(a, b monitor.Connection) int { return cmp.Compare(a.ID, b.ID) }) })
	left, subjects := monitor.SubscriptionsMax, monitor.TextBytesMax
	for i := 0; i < len(links) && want.Subscriptions; i++ {
		if s := v.env.Session(links[i].ID); s != nil {
			subs := s.Subs()
			links[i].List = showSubs(fitting(subs[:min(len(subs), left)], &subjects))
			left -= len(links[i].List)
			v.yield()
		}
	}
	return links
}

// all describes all connections.
func (v *survey) all(s *monitor.Snapshot) {
	want := v.want
	if want.Connections {
		v.eachClient(func(c *session.Session) {
			shown := showConnection(c)
			if want.Subscriptions {
				shown.List = showSubs(c.Subs())
			}
			s.Connections = appendPaced(v, s.Connections, shown)
		})
	}
	if want.Closed {
		for _, c := range v.closed.last(want) {
			c.List = showSubs(c.subs)
			s.Closed = append(s.Closed, c.Connection)
		}
	}
}

// selected describes the connections on the page of a selection.
func (v *survey) selected(now int64) []monitor.Connection {
	const open = -1
	want := v.want
	want.Select.Begin(now)
	if want.Connections {
		var c monitor.Connection
		clientID, derived := mqtt.CutDerivedID(want.Select.MQTTClient)
		v.eachSession(func(s *session.Session) { // the selection sorts
			if s.Way().Leaf() && !s.Connected() || !v.listens(s) {
				return
			}
			summarize(s, &c)
			if derived && c.MQTTClient == clientID { // a user that has a session of its own is always connected to that session
				user, _ := s.Identity().SessionUser()
				c.MQTTClient = mqtt.DeriveID(clientID, mqtt.Reader{Digests: mqtt.Digests{User: auth.Digest([]byte(user))}})
			}
			want.Select.Consider(&c, open)
		})
	}
	var closed []closedClient
	if want.Closed {
		closed = v.closed.last(want)
		for i := range closed {
			want.Select.Consider(&closed[i].Connection, i)
		}
	}
	var all []monitor.Candidate
	var page []monitor.Connection
	v.aside(func() {
		all = want.Select.Chosen()
		page = slices.Grow(page, len(all))
	})
	left, names, subjects := monitor.SubscriptionsMax, monitor.TextBytesMax, monitor.TextBytesMax
	for _, chosen := range all {
		var shown monitor.Connection
		var subs []*subs.Sub
		if chosen.At != open {
			shown, subs = closed[chosen.At].Connection, closed[chosen.At].subs
		} else if s := v.env.Session(chosen.ID); s != nil && want.Select.Covers(s.Identity().Account) {
			shown, subs = showConnection(s), s.Subs()
		} else {
			continue // it has gone, or its CONNECT has taken it to an account that the asker must not see
		}
		if !namesFit(&shown, &names) {
			shown.Name, shown.Lang, shown.Version, shown.Tags = "", "", "", nil
			shown.MQTTClient = ""
			if t := shown.TLS; t != nil {
				shown.TLS = &monitor.TLS{Version: t.Version, Cipher: t.Cipher, First: t.First}
			}
		}
		if want.Subscriptions {
			shown.List = showSubs(fitting(subs[:min(len(subs), left)], &subjects))
			left -= len(shown.List)
		}
		page = append(page, shown)
		v.yield()
	}
	return page
}

// namesFit is fits for the texts with which a client has described itself.
func namesFit(c *monitor.Connection, left *int) bool {
	if c.TLS != nil {
		for _, p := range c.TLS.Peers {
			fits(left, p.Subject)
		}
	}
	return fits(left, c.Tags...) && fits(left, c.Name, c.Lang, c.Version, c.MQTTClient)
}

// fits deducts the most that texts can take in JSON from the bytes that are left, and reports whether those were enough.
func fits[T subject.Text](left *int, texts ...T) bool {
	for _, text := range texts {
		if *left -= len(text); *left < 0 {
			break
		}
		escaped := 0
		for i := range len(text) {
			if c := text[i]; c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
				escaped++
			}
		}
		*left -= escaped * (len(`\u0000`) - 1)
	}
	return *left >= 0
}

// fitting returns the first subscriptions whose texts fit into the bytes that are left, and deducts them.
func fitting(subs []*subs.Sub, left *int) []*subs.Sub {
	for i, sub := range subs {
		if !fits(left, sub.Pattern, sub.Queue) || !fits(left, sub.Sid) {
			return subs[:i]
		}
	}
	return subs
}

// subsAtOnce is how many subscriptions are examined between two yields.
const subsAtOnce = 256

// listens reports whether the client has a subscription that the selection asks for.
func (v *survey) listens(s *session.Session) bool {
	selected := v.want.Select
	if selected.Subject == "" {
		return true
	}
	if !selected.Covers(s.Identity().Account) {
		return false
	}
	// From the end, because the last subscription takes the place of one that is removed.
	for i := len(s.Subs()) - 1; i >= 0; i = min(i, len(s.Subs())) - 1 {
		if subject.Overlaps(s.Subs()[i].Pattern, selected.Subject) {
			return true
		}
		if i%subsAtOnce == subsAtOnce-1 && v.yield() && v.env.Session(s.ID()) == nil {
			return false
		}
	}
	return false
}

// subscriptions describes the subscriptions of clients that are on the page.
func (v *survey) subscriptions(p *monitor.SubscriptionPage) (page []monitor.Connection) {
	if p.Test != "" {
		return v.matching(p)
	}
	left := monitor.TextBytesMax
	v.eachClient(func(s *session.Session) {
		if p.Account != "" && p.Account != s.Identity().Account {
			return
		}
		subs := s.Subs()
		from := min(max(p.Offset-p.Total, 0), len(subs))
		p.Total += len(subs)
		if to := from + min(p.Limit, len(subs)-from); from < to {
			p.Limit -= to - from
			page = append(page, showHolder(s, fitting(subs[from:to], &left)))
			p.Cut = left < 0
		}
	})
	return page
}

// match is a subscription with its place in the list, which can be compared while the engine runs.
type match struct {
	conn ident.Conn
	slot int
	sub  *subs.Sub
}

// matches returns the subscriptions of clients that receive the subject of a page.
func (v *survey) matches(p *monitor.SubscriptionPage) (matches []match) {
	for _, a := range v.env.Accounts() {
		if p.Account != "" && p.Account != a.Name {
			continue
		}
		var subs []*subs.Sub
		if most := a.Routes.Len(); most > subsAtOnce {
			v.aside(func() { subs = slices.Grow(subs, most) })
		}
		subs = a.Routes.AppendMatches(subs, []byte(p.Test))
		if len(subs) > subsAtOnce {
			v.aside(func() { matches = slices.Grow(matches, len(subs)) })
		}
		for i, sub := range subs {
			if sub.OfConnection() && !sub.Link {
				matches = append(matches, match{sub.Conn, sub.Slot, sub})
			}
			if i%subsAtOnce == 0 {
				v.yield()
			}
		}
	}
	return matches
}

// matching is like subscriptions, filtered by subject through the accounts' tables.
func (v *survey) matching(p *monitor.SubscriptionPage) (page []monitor.Connection) {
	matches := v.matches(p)
	p.Total = len(matches)
	var shown []*subs.Sub
	v.aside(func() {
		for _, m := range monitor.Page(matches, p.Offset, p.Limit, func(a, b match) int {
			return cmp.Or(cmp.Compare(a.conn, b.conn), cmp.Compare(a.slot, b.slot))
		}) {
			shown = append(shown, m.sub)
		}
	})
	left := monitor.TextBytesMax
	shown = fitting(shown, &left)
	p.Cut = left < 0
	for len(shown) > 0 {
		n := slices.IndexFunc(shown, func(sub *subs.Sub) bool { return sub.Conn != shown[0].Conn })
		if n < 0 {
			n = len(shown)
		}
		if s := v.env.Session(shown[0].Conn); s != nil {
			page = append(page, showHolder(s, shown[:n]))
		}
		shown = shown[n:]
		v.yield()
	}
	return page
}

// showHolder describes some subscriptions of a client, with minimal connection details.
func showHolder(s *session.Session, subs []*subs.Sub) monitor.Connection {
	return monitor.Connection{ID: s.ID(), Account: s.Identity().Account, AccountTag: s.Identity().AccountTag, List: showSubs(subs)}
}

// summarize sets the fields used for filtering and sorting.
func summarize(s *session.Session, c *monitor.Connection) {
	stats := s.Stats()
	c.ID, c.StartNanos, c.LastNanos, c.RTTNanos = s.ID(), stats.StartWall, stats.LastActivityWall, stats.RoundTripNanos
	c.InMsgs, c.OutMsgs, c.InBytes, c.OutBytes = stats.InMsgs, stats.OutMsgs, stats.InBytes, stats.OutBytes
	c.Stalls = stats.Stalls
	c.PendingBytes, c.Subscriptions = int64(s.PendingBytes()), len(s.Subs())
	c.User, c.Account = s.Identity().ShownUser(), s.Identity().Account
	c.MQTTClient = ""
	if m := s.MQTT(); m != nil {
		c.MQTTClient = m.ClientID()
	}
}

func showConnection(s *session.Session) monitor.Connection {
	connect, identity := s.Connect(), s.Identity()
	shown := monitor.Connection{
		IP: s.Address(), Port: s.Port(), Name: connect.Name, Lang: connect.Lang, Version: connect.Version, WebSocket: s.Way() == auth.WebSocket,
	}
	summarize(s, &shown)
	shown.RTTMeasuredNanos = s.RoundTripMeasured()
	shown.Leaf = s.Way().Leaf()
	shown.MQTT = s.Way().MQTT()
	if shown.MQTTClient != "" {
		shown.MQTTVersion = s.MQTT().Version().String()
	}
	shown.AccountTag, shown.JWT, shown.Issuer, shown.Tags = identity.AccountTag, identity.JWT, identity.Issuer, identity.Tags
	t := s.TLS()
	if t == nil {
		return shown
	}
	shown.TLS = &monitor.TLS{Version: t.Version, Cipher: t.Cipher, First: t.First}
	if t.Certificate != nil {
		for _, p := range t.Certificate.Peers {
			shown.TLS.Peers = append(shown.TLS.Peers, monitor.PeerCertificate(p))
		}
	}
	return shown
}

func showSubs(subs []*subs.Sub) []monitor.Subscription {
	list := slices.Grow([]monitor.Subscription(nil), len(subs))
	for _, sub := range subs {
		list = append(list, monitor.Subscription{
			Subject: sub.Pattern, Queue: sub.Queue, SID: string(sub.Sid), Msgs: sub.Delivered, Max: sub.Max,
		})
	}
	return list
}

// remoteInterest lists the subjects that other servers have announced, up to monitor.SubscriptionsMax and monitor.TextBytesMax.
func remoteInterest(accounts []Account) map[ident.Server][]monitor.RemoteInterest {
	found, left := map[ident.Server][]monitor.RemoteInterest{}, monitor.SubscriptionsMax
	subjects := monitor.TextBytesMax
	for _, a := range accounts {
		for server, sub := range a.Routes.Remotes {
			if !fits(&subjects, sub.Pattern, sub.Queue) {
				return found
			}
			found[server] = append(found[server], monitor.RemoteInterest{Account: a.Name, Subject: sub.Pattern, Queue: sub.Queue})
			left--
			if left == 0 {
				return found
			}
		}
	}
	return found
}
