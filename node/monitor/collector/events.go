package collector

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/node/auth"
	"weir/node/broker/session"
	"weir/node/broker/subs"
	"weir/node/monitor"
	"weir/spec/ident"
	"weir/transport/wire"
)

// Client and server events are published in the system account if they have a subscriber.

// The types of events.
const (
	typeConnect     = "io.nats.server.advisory.v1.client_connect"
	typeDisconnect  = "io.nats.server.advisory.v1.client_disconnect"
	typeConnections = "io.nats.server.advisory.v1.account_connections"
)

// clientEvent is about a client that has come or gone.
type clientEvent struct {
	advisory.Event
	Server   serverInfo           `json:"server"`
	Client   *advisory.ClientInfo `json:"client"`
	Sent     *volume              `json:"sent,omitempty"`
	Received *volume              `json:"received,omitempty"`
	Reason   string               `json:"reason,omitempty"`
}

type volume struct {
	Msgs  uint64 `json:"msgs"`
	Bytes uint64 `json:"bytes"`
}

// tell publishes the event that document builds on a subject of the system account, if it has a subscriber.
func (v *View) tell(subject string, document func() any) {
	if at, routes := v.world.System(); routes.HasInterest([]byte(subject)) {
		v.publish(at, []byte(subject), document())
	}
}

func (v *View) newEvent(kind string) advisory.Event {
	return advisory.Event{Type: kind, ID: v.world.Token(), Time: v.now()}
}

// Connected announces a client whose CONNECT was accepted.
func (v *View) Connected(s *session.Session) {
	account := s.Identity().Account
	v.tell("$SYS.ACCOUNT."+account+".CONNECT", func() any {
		return &clientEvent{Event: v.newEvent(typeConnect), Server: v.signature(), Client: describeTagged(s)}
	})
	v.tellConnections(account)
}

// disconnected announces a client that has disconnected or was rejected.
func (v *View) disconnected(s *session.Session) {
	made := func() any { return v.disconnectEvent(s) }
	switch {
	case s.Connected():
		v.tell("$SYS.ACCOUNT."+s.Identity().Account+".DISCONNECT", made)
		v.tellConnections(s.Identity().Account)
	case s.Closed() == wire.AuthenticationFailure:
		v.tell("$SYS.SERVER."+v.world.Self().Server.ID+".CLIENT.AUTH.ERR", made)
		v.tell("$SYS.ACCOUNT.$G.DISCONNECT", made) // this is where "nats events" sees failed logins
		v.tellAccountOfRejection(s)
	}
}

func (v *View) disconnectEvent(s *session.Session) *clientEvent {
	client, stats, now := describeTagged(s), s.Stats(), v.now()
	client.Stop = &now
	return &clientEvent{
		Event: v.newEvent(typeDisconnect), Server: v.signature(), Client: client, Reason: s.Closed().String(),
		Sent: &volume{stats.InMsgs, stats.InBytes}, Received: &volume{stats.OutMsgs, stats.OutBytes},
	}
}

// tellAccountOfRejection publishes a failed login in the account of the callout service, or without one in the global account.
func (v *View) tellAccountOfRejection(s *session.Session) {
	callout, to := s.Login().CalloutAccount(), []byte("$SYS.ACCOUNT.CLIENT.AUTH.ERR")
	account := cmp.Or(callout, auth.GlobalAccount)
	at, routes := v.world.Routes(account)
	if routes == nil || !routes.HasInterest(to) {
		return
	}
	e := v.disconnectEvent(s)
	if e.Client.Account = account; callout != "" && s.Refusal() != nil {
		e.Client.User, e.Reason = s.Connect().User, s.Refusal().Error() // the service has seen both
	}
	v.publish(at, to, e)
}

// connectionsEvent reports the connections and the traffic of an account at this server.
type connectionsEvent struct {
	advisory.Event
	Server serverInfo `json:"server"`
	monitor.AccountStats
}

func (v *View) connectionsEvent(t *monitor.Tenant) *connectionsEvent {
	return &connectionsEvent{v.newEvent(typeConnections), v.signature(), t.Stats()}
}

// tenant returns the counters of an account; all zero for an unknown one.
func (v *View) tenant(name string) *monitor.Tenant {
	accounts := v.world.Accounts()
	if at := slices.IndexFunc(accounts, func(a Account) bool { return a.Name == name }); at >= 0 {
		return &accounts[at].Tenant
	}
	return &monitor.Tenant{Name: name}
}

// connectionsSubjects returns the current and the legacy subject of an account's connection events.
func connectionsSubjects(account string) [2]string {
	return [...]string{"$SYS.ACCOUNT." + account + ".SERVER.CONNS", "$SYS.SERVER.ACCOUNT." + account + ".CONNS"}
}

// tellConnections publishes the connection count of an account.
func (v *View) tellConnections(account string) {
	for _, subject := range connectionsSubjects(account) {
		v.tell(subject, func() any { return v.connectionsEvent(v.tenant(account)) })
	}
}

// tellActiveAccounts publishes the counters of every account with connections.
func (v *View) tellActiveAccounts() {
	for _, a := range v.world.Accounts() {
		if a.Connections+a.Leafs == 0 {
			continue
		}
		for _, subject := range connectionsSubjects(a.Name) {
			v.tell(subject, func() any { return v.connectionsEvent(&a.Tenant) })
		}
	}
}

// TellStatistics tells how the server does. It needs Self.Delegate.
func (v *View) TellStatistics() {
	v.tellActiveAccounts()
	self := v.world.Self()
	to := "$SYS.SERVER." + self.Server.ID + ".STATSZ"
	if _, routes := v.world.System(); routes.HasInterest([]byte(to)) {
		// If too many requests wait, this turn is left out: subscribers would take an error for statistics that are all zero.
		self.Delegate(Query{Question: monitor.Question{What: "STATSZ"}, ReplyAccount: self.Server.SystemAccount, Reply: to})
	}
}

// TellEnd announces that the server enters lame duck mode (LAMEDUCK) or shuts down (SHUTDOWN).
func (v *View) TellEnd(what string) {
	v.tell("$SYS.SERVER."+v.world.Self().Server.ID+"."+what, func() any {
		info := v.signature()
		return &info
	})
}

// describeTagged names the account for people, too.
func describeTagged(s *session.Session) *advisory.ClientInfo {
	info := s.Describe()
	info.NameTag = cmp.Or(info.NameTag, info.Account)
	return info
}

// commands is the view as the receiver of orders about single clients.
type commands View

// serveCommands subscribes to them in the system account, given by its place.
func (v *View) serveCommands(number uint64, a *Account) {
	for _, what := range [...]string{"KICK", "LDM"} {
		pattern := "$SYS.REQ.SERVER." + v.world.Self().Server.ID + "." + what
		a.Routes.Subscribe(&subs.Sub{Receiver: (*commands)(v), Pattern: pattern, Handler: number})
	}
}

// Deliver closes a client, or sends it to another server.
func (c *commands) Deliver(sub *subs.Sub, m *subs.Message) bool {
	v := (*View)(c)
	if !m.FromClient() {
		return false
	}
	var request struct {
		Client ident.Conn `json:"cid"`
	}
	answer := struct {
		Server serverInfo   `json:"server"`
		Error  *jsapi.Error `json:"error,omitempty"`
	}{Server: v.signature()}
	switch err := json.Unmarshal(m.Payload, &request); {
	case err != nil:
		answer.Error = &jsapi.Error{Code: 400, Description: fmt.Sprintf("the request cannot be read: %v", err)}
	default:
		s := v.world.Session(request.Client)
		switch {
		case s == nil || s.Closed() != 0:
			answer.Error = &jsapi.Error{Code: 500, Description: "no such client or leafnode id"}
		case string(m.To[len(m.To)-3:]) == "LDM":
			s.LameDuck()
		default:
			s.Close(wire.Kicked, "")
		}
	}
	if len(m.Reply) > 0 {
		v.publish(sub.Handler, m.Reply, &answer)
	}
	return true
}
