package monitor

import (
	"fmt"
	"strings"
	"time"

	"weir/model/jsapi"
	"weir/model/subject"
	"weir/spec/ident"
)

type connz struct {
	ServerID string     `json:"server_id"`
	Now      jsapi.Time `json:"now"`
	Count    int        `json:"num_connections"`
	Total    int        `json:"total"`
	Offset   int        `json:"offset"`
	Limit    int        `json:"limit"`
	Conns    []connInfo `json:"connections"`
}

type connInfo struct {
	CID           ident.Conn  `json:"cid"`
	Kind          string      `json:"kind,omitempty"`
	Type          string      `json:"type,omitempty"`
	IP            string      `json:"ip"`
	Port          int         `json:"port"`
	Start         jsapi.Time  `json:"start"`
	LastActivity  jsapi.Time  `json:"last_activity"`
	Stop          *jsapi.Time `json:"stop,omitempty"`
	Reason        string      `json:"reason,omitempty"`
	RTT           string      `json:"rtt,omitempty"`
	Uptime        string      `json:"uptime"`
	Idle          string      `json:"idle"`
	PendingBytes  int64       `json:"pending_bytes"`
	InMsgs        uint64      `json:"in_msgs"`
	OutMsgs       uint64      `json:"out_msgs"`
	InBytes       uint64      `json:"in_bytes"`
	OutBytes      uint64      `json:"out_bytes"`
	Stalls        uint64      `json:"stalls,omitempty"`
	Subscriptions int         `json:"subscriptions"`
	Name          string      `json:"name,omitempty"`
	Lang          string      `json:"lang,omitempty"`
	Version       string      `json:"version,omitempty"`
	TLSVersion    string      `json:"tls_version,omitempty"`
	TLSCipher     string      `json:"tls_cipher_suite,omitempty"`
	TLSPeers      []peerCert  `json:"tls_peer_certs,omitempty"`
	TLSFirst      bool        `json:"tls_first,omitempty"`
	User          string      `json:"authorized_user,omitempty"`
	Account       string      `json:"account,omitempty"`
	List          []string    `json:"subscriptions_list,omitempty"`
	Details       []subDetail `json:"subscriptions_list_detail,omitempty"`
	JWT           string      `json:"jwt,omitempty"`
	Issuer        string      `json:"issuer_key,omitempty"`
	NameTag       string      `json:"name_tag,omitempty"`
	Tags          []string    `json:"tags,omitempty"`
	MQTTClient    string      `json:"mqtt_client,omitempty"`
	MQTTVersion   string      `json:"mqtt_version,omitempty"`
}

// peerCert describes a certificate that a client sent.
type peerCert struct {
	Subject string `json:"subject,omitempty"`
	KeySum  string `json:"spki_sha256,omitempty"`
	Sum     string `json:"cert_sha256,omitempty"`
}

type subDetail struct {
	Account    string     `json:"account,omitempty"`
	AccountTag string     `json:"account_tag,omitempty"`
	Subject    string     `json:"subject"`
	Queue      string     `json:"qgroup,omitempty"`
	SID        string     `json:"sid"`
	Msgs       uint64     `json:"msgs"`
	Max        uint64     `json:"max,omitempty"`
	CID        ident.Conn `json:"cid"`
}

// The states of connections that connz can be asked for.
const (
	stateOpen = 1 << iota
	stateClosed
)

// connzQuery holds the parameters of /connz.
type connzQuery struct {
	sort          string
	auth          bool
	list, details bool
	offset, limit int
	cid           ident.Conn
	state         int
	user, account string
	mqtt          string
}

func (r *request) connzQuery() (connzQuery, error) {
	q := queryParser{query: r.query}
	c := connzQuery{
		sort: r.query.Get("sort"), auth: q.boolean("auth"), cid: ident.Conn(q.unsigned("cid")),
		user: r.query.Get("user"), account: r.query.Get("acc"), mqtt: r.query.Get("mqtt_client"),
	}
	if subs := r.query.Get("subs"); strings.EqualFold(subs, "detail") {
		c.details = true
	} else {
		c.list = q.boolean("subs")
	}
	c.offset, c.limit = q.page()
	if q.err != nil {
		return c, q.err
	}
	switch state := r.query.Get("state"); strings.ToLower(state) {
	case "", "open":
		c.state = stateOpen
	case "closed":
		c.state = stateClosed
	case "any", "all":
		c.state = stateOpen | stateClosed
	default:
		//lint:ignore ST1005 The text is known to scripts.
		return c, fmt.Errorf("Error decoding state for %s", state)
	}
	if _, known := sortKeys[c.sort]; c.sort != "" && !known {
		return c, fmt.Errorf("invalid sorting option: %s", c.sort)
	}
	if c.state != stateClosed && c.sort == "stop" {
		return c, errStopSort
	}
	if c.state != stateClosed && c.sort == "reason" {
		return c, errReasonSort
	}
	if c.user != "" {
		c.auth = true
	}
	return c, nil
}

// sortByReason is the only sort option that compares strings.
const sortByReason = "reason"

// sortKeys maps each sort option to its ascending key. Ties are ordered by connection id.
var sortKeys = map[string]func(c *Connection, now int64) int64{
	"cid":        nil,
	"start":      nil,
	"subs":       func(c *Connection, _ int64) int64 { return -int64(c.Subscriptions) },
	"pending":    func(c *Connection, _ int64) int64 { return -c.PendingBytes },
	"msgs_to":    func(c *Connection, _ int64) int64 { return -int64(c.OutMsgs) },
	"msgs_from":  func(c *Connection, _ int64) int64 { return -int64(c.InMsgs) },
	"bytes_to":   func(c *Connection, _ int64) int64 { return -int64(c.OutBytes) },
	"bytes_from": func(c *Connection, _ int64) int64 { return -int64(c.InBytes) },
	"last":       func(c *Connection, _ int64) int64 { return -c.LastNanos },
	"idle":       func(c *Connection, _ int64) int64 { return c.LastNanos },
	"uptime":     func(c *Connection, now int64) int64 { return c.age(now) },
	"stop":       func(c *Connection, _ int64) int64 { return -c.StopNanos },
	sortByReason: nil,
	"rtt":        func(c *Connection, _ int64) int64 { return -c.RTTNanos },
}

// age returns the duration of the connection.
func (c *Connection) age(now int64) int64 {
	if c.StopNanos != 0 {
		return c.StopNanos - c.StartNanos
	}
	return now - c.StartNanos
}

func (r *request) connz() (*connz, error) {
	q, err := r.connzQuery()
	if err != nil {
		return nil, err
	}
	filter := r.query.Get("filter_subject")
	if filter != "" && q.account == "" {
		return nil, errSubjectAlone
	}
	if len(filter) > FilterBytesMax {
		return nil, errLongFilter
	}
	selection := &Selection{
		Subject: filter, Account: q.account, User: q.user, ID: q.cid, MQTTClient: q.mqtt, Offset: q.offset, Limit: q.limit, sort: q.sort,
	}
	snapshot := r.source.Snapshot(Want{
		Connections: q.state&stateOpen != 0, Closed: q.state&stateClosed != 0, Subscriptions: q.list || q.details, Select: selection,
	})
	doc := &connz{
		ServerID: r.source.Server().ID, Now: jsapi.Time(snapshot.NowNanos), Total: selection.Total, Offset: q.offset, Limit: min(q.limit, ConnectionsMax),
		Conns: make([]connInfo, 0, len(snapshot.Connections)),
	}
	if q.cid != 0 {
		doc.Limit = 1
	}
	for i := range snapshot.Connections {
		doc.Conns = append(doc.Conns, q.describe(&snapshot.Connections[i], snapshot.NowNanos))
	}
	doc.Count = len(doc.Conns)
	return doc, nil
}

func (q *connzQuery) describe(c *Connection, now int64) connInfo {
	info := connInfo{
		CID: c.ID, Kind: "Client", Type: "nats", IP: c.IP, Port: c.Port,
		Start: jsapi.Time(c.StartNanos), LastActivity: jsapi.Time(c.LastNanos), Reason: c.Reason,
		Uptime: uptime(c.age(now)), Idle: uptime(now - c.LastNanos), PendingBytes: c.PendingBytes,
		InMsgs: c.InMsgs, OutMsgs: c.OutMsgs, InBytes: c.InBytes, OutBytes: c.OutBytes, Stalls: c.Stalls, Subscriptions: c.Subscriptions,
		Name: c.Name, Lang: c.Lang, Version: c.Version, RTT: time.Duration(c.RTTNanos).String(),
	}
	if c.WebSocket {
		info.Type = "websocket"
	}
	if c.MQTT {
		info.Type = "mqtt"
		info.MQTTClient = c.MQTTClient
		info.MQTTVersion = c.MQTTVersion
	}
	if c.Leaf {
		info.Kind, info.Type = "Leafnode", ""
	}
	if t := c.TLS; t != nil {
		info.TLSVersion, info.TLSCipher, info.TLSFirst = t.Version, t.Cipher, t.First
		for i := 0; i < len(t.Peers) && q.auth; i++ {
			info.TLSPeers = append(info.TLSPeers, peerCert(t.Peers[i]))
		}
	}
	if c.StopNanos != 0 {
		stop := jsapi.Time(c.StopNanos)
		info.Stop, info.Idle = &stop, uptime(c.StopNanos-c.LastNanos)
	}
	if q.auth {
		info.User, info.NameTag, info.JWT, info.Issuer, info.Tags = c.User, c.tag(), c.JWT, c.Issuer, c.Tags
		if c.Account != "$G" {
			info.Account = c.Account
		}
	}
	for i := range c.List {
		if q.details {
			info.Details = append(info.Details, c.detail(i))
		} else if q.list {
			info.List = append(info.List, c.List[i].Subject)
		}
	}
	return info
}

// detail describes a subscription, with its account if the connection is closed.
func (c *Connection) detail(i int) subDetail {
	s := &c.List[i]
	d := subDetail{Subject: s.Subject, Queue: s.Queue, SID: s.SID, Msgs: s.Msgs, Max: s.Max, CID: c.ID}
	if c.StopNanos != 0 {
		d.Account, d.AccountTag = c.Account, c.tag()
	}
	return d
}

// tag returns the account's display name.
func (c *Connection) tag() string {
	if c.AccountTag != "" {
		return c.AccountTag
	}
	return c.Account
}

// sublistStats describes subscription tables.
type sublistStats struct {
	Count   int     `json:"num_subscriptions"`
	Cache   int     `json:"num_cache"`
	Inserts uint64  `json:"num_inserts"`
	Removes uint64  `json:"num_removes"`
	Matches uint64  `json:"num_matches"`
	HitRate float64 `json:"cache_hit_rate"`
	FanMax  int     `json:"max_fanout"`
	FanMean float64 `json:"avg_fanout"`
}

func (i *Interest) stats() sublistStats {
	s := sublistStats{Count: i.Count, Cache: i.Cached, Inserts: i.Inserts, Removes: i.Removes, Matches: i.Matches}
	if i.Matches > 0 {
		s.HitRate = float64(i.Hits) / float64(i.Matches) //det:ok a figure for a person, derived from integers and kept nowhere
	}
	return s
}

type subsz struct {
	ServerID string     `json:"server_id"`
	Now      jsapi.Time `json:"now"`
	sublistStats
	Total  int         `json:"total"`
	Offset int         `json:"offset"`
	Limit  int         `json:"limit"`
	List   []subDetail `json:"subscriptions_list,omitempty"`
}

// subsz lists subscriptions of clients. The fan-out of cached results is not kept, so it is always 0.
func (r *request) subsz() (*subsz, error) {
	q := queryParser{query: r.query}
	list := q.boolean("subs")
	offset, limit := q.page()
	account, test := r.query.Get("acc"), r.query.Get("test")
	if q.err != nil {
		return nil, q.err
	}
	if test != "" && !subject.ValidLiteral(test) {
		return nil, fmt.Errorf("invalid test subject, must be valid publish subject: %s", test)
	}
	page := &SubscriptionPage{Account: account, Test: test, Offset: offset, Limit: min(limit, SubscriptionsMax)}
	want := Want{}
	if list {
		want.List = page
	}
	snapshot := r.source.Snapshot(want)
	doc := &subsz{
		ServerID: r.source.Server().ID, Now: jsapi.Time(snapshot.NowNanos), sublistStats: snapshot.Subscriptions.stats(),
		Offset: offset, Limit: min(limit, SubscriptionsMax),
	}
	if account != "" {
		doc.Count = 0
		for i := range snapshot.Tenants {
			if snapshot.Tenants[i].Name == account {
				doc.Count = snapshot.Tenants[i].Subscriptions
			}
		}
	}
	for i := range snapshot.Connections {
		c := &snapshot.Connections[i]
		for j := range c.List {
			d := c.detail(j)
			d.Account, d.AccountTag = c.Account, c.tag()
			doc.List = append(doc.List, d)
		}
	}
	if doc.Total = page.Total; page.Cut {
		doc.Limit = len(doc.List) // the next page begins at offset + limit
	}
	return doc, nil
}
