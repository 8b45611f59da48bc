package console

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	"weir/model/jsapi"
	"weir/node/monitor"
)

// Connection is a row of the list of clients or of leaf links. It has no user, because a token can stand in that place.
type Connection struct {
	Server    string `json:"server"`
	ID        string `json:"id"`
	Account   string `json:"account"`
	AccountID string `json:"account_id"`
	// Name is what the other side calls itself, and Kind its library, protocol or role.
	Name          string     `json:"name"`
	Kind          string     `json:"kind"`
	Address       string     `json:"address"`
	TLS           bool       `json:"tls,omitempty"`
	Started       jsapi.Time `json:"started"`
	RTTNanos      int64      `json:"rtt"`
	RTTMeasured   jsapi.Time `json:"rtt_measured,omitempty"`
	Subscriptions int        `json:"subscriptions"`
	InMsgs        uint64     `json:"in_msgs"`
	OutMsgs       uint64     `json:"out_msgs"`
	PendingBytes  int64      `json:"pending"`
	// MQTTQueue and KeepsNothing are as in monitor.Connection.
	MQTTQueue    string `json:"mqtt_queue,omitempty"`
	KeepsNothing string `json:"keeps_nothing,omitempty"`
}

func (r *Connection) selectedBy(s *selection) bool {
	return within(s.Account, r.AccountID) && within(s.Server, r.Server) && s.matches(r.Name, r.Kind, r.Address, r.Account, r.Server)
}

func (r *Connection) rank(s *selection) rank {
	place := rank{Name: [3]string{r.Name, r.Server, r.ID}}
	switch s.Order {
	case "name":
	case "rtt":
		place.Size = float64(r.RTTNanos)
	case "subscriptions":
		place.Size = float64(r.Subscriptions)
	case "in_msgs":
		place.Size = float64(r.InMsgs)
	case "out_msgs":
		place.Size = float64(r.OutMsgs)
	case "pending":
		place.Size = float64(r.PendingBytes)
	default:
		place.Size = float64(r.InMsgs + r.OutMsgs)
	}
	return place
}

func (c *Console) listConnections() []Connection {
	return c.describeConnections(c.env.Source.Snapshot(monitor.Want{Connections: true}).Connections)
}

func (c *Console) listLeafs() []Connection {
	return c.describeConnections(c.env.Source.Snapshot(monitor.Want{Links: true}).Links)
}

func (c *Console) describeConnections(all []monitor.Connection) []Connection {
	server := c.env.Source.Server()
	accountName := server.Trust.AccountNames()
	rows := make([]Connection, len(all))
	for i := range all {
		conn := &all[i]
		rows[i] = Connection{
			Server: server.Name, ID: strconv.FormatUint(uint64(conn.ID), 10), Account: accountName(conn.Account), AccountID: conn.Account,
			Name: clip(cmp.Or(conn.MQTTClient, conn.Name)), Kind: kindOf(conn), Address: net.JoinHostPort(conn.IP, strconv.Itoa(conn.Port)),
			TLS: conn.TLS != nil, Started: jsapi.Time(conn.StartNanos), RTTNanos: conn.RTTNanos, Subscriptions: conn.Subscriptions,
			InMsgs: conn.InMsgs, OutMsgs: conn.OutMsgs, PendingBytes: conn.PendingBytes, MQTTQueue: conn.MQTTQueue, KeepsNothing: conn.KeepsNothing,
			RTTMeasured: jsapi.Time(conn.RTTMeasuredNanos),
		}
	}
	return rows
}

func kindOf(c *monitor.Connection) string {
	kind := c.Lang + " " + c.Version
	switch {
	case c.Hub:
		kind = "hub"
	case c.Leaf:
		kind = "leaf node"
	case c.MQTT:
		kind = "MQTT " + c.MQTTVersion
	}
	if c.WebSocket {
		kind += " WebSocket"
	}
	return clip(strings.TrimSpace(kind))
}

// Session is a row of the list of MQTT sessions.
type Session struct {
	monitor.MQTTSession
	AccountName string `json:"account"`
	// End is the command that ends a session whose client is away.
	End string `json:"end,omitempty"`
	// Trouble is set on a page if a problem names the session.
	Trouble bool `json:"trouble,omitempty"`
}

func (r *Session) selectedBy(s *selection) bool {
	return within(s.Account, r.Account) && s.matches(r.AccountName, r.Name, r.Filter)
}

func (r *Session) rank(s *selection) rank {
	place := rank{Name: [3]string{r.Account, r.Name, strconv.FormatBool(r.Shared)}}
	switch s.Order {
	case "name":
	case "queued":
		place.Size = float64(r.Queued)
	case "dropped":
		place.Size = float64(r.Dropped)
	default:
		place.Size = float64(r.QueuedBytes)
	}
	return place
}

func (c *Console) listSessions() []Session {
	return c.describeSessions(c.env.Source.Snapshot(monitor.Want{Sessions: true}).Sessions)
}

func (c *Console) listLeafQueues() []Session {
	return c.describeSessions(c.env.Source.Snapshot(monitor.Want{LeafQueues: true}).LeafQueues)
}

func (c *Console) describeSessions(all []monitor.MQTTSession) []Session {
	accountName := c.env.Source.Server().Trust.AccountNames()
	rows := make([]Session, len(all))
	for i, s := range all {
		s.Filter = clip(s.Filter)
		rows[i] = Session{MQTTSession: s, AccountName: accountName(s.Account)}
	}
	return rows
}

func (r *Report) addSessions(all []Session, s *selection) {
	r.Sessions, r.SessionsTotal, _ = page(all, s)
	for i := range r.Sessions {
		if session := &r.Sessions[i]; !session.Shared && !session.Connected {
			session.End = command("", "weir mqtt end", session.Name).Line
		}
	}
}

// markTroubledSessions needs the merged problems, because the server that has a link need not be the one that leads its queue.
func (all *state) markTroubledSessions() {
	for i := range all.Sessions {
		s := &all.Sessions[i]
		s.Trouble = slices.ContainsFunc(all.Problems, func(p monitor.Problem) bool { return p.Account == s.Account && p.Session == s.Name })
	}
}
