package collector

import (
	"encoding/json"
	"strings"

	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/limits"
	"weir/node/monitor"
	"weir/spec/assert"
)

// pingSubject is where servers are looked for.
const pingSubject = "$SYS.REQ.SERVER.PING"

const accountPrefix = "$SYS.REQ.ACCOUNT."

// ownAccountRequests are those with which clients ask about their own account.
var ownAccountRequests = [...]string{pingSubject + ".CONNZ", accountPrefix + "PING.CONNZ", accountPrefix + "PING.STATZ"}

// servedInEveryAccount counts those subscriptions, and the one to userInfoSubject.
const servedInEveryAccount = len(ownAccountRequests) + 1

// systemRequests is the collector as the receiver of requests about the server, on $SYS.REQ.
type systemRequests Collector

// Serve subscribes to the system requests of an account, given by its number. Clients may query their own identity and
// account; those of the system account may query everything.
func (v *Collector) Serve(number uint64, a *Account) {
	self := v.env.Self()
	a.Routes.Subscribe(&subs.Sub{Receiver: (*userInfos)(v), Pattern: userInfoSubject, Handler: number, Home: true})
	subscribe := func(pattern string) {
		a.Routes.Subscribe(&subs.Sub{Receiver: (*systemRequests)(v), Pattern: pattern, Handler: number})
	}
	if a.Name != self.Server.SystemAccount {
		for _, pattern := range ownAccountRequests {
			subscribe(pattern)
		}
		return
	}
	v.serveCommands(number, a)
	subscribe(pingSubject)
	subscribe(accountPrefix + "*.CONNS")
	subscribe(pingSubject + ".IDZ")
	subscribe("$SYS.REQ.SERVER." + self.Server.ID + ".IDZ")
	for _, what := range monitor.Questions() {
		switch what {
		case "INFO", "STATZ":
		default:
			subscribe(pingSubject + "." + what)
			subscribe("$SYS.REQ.SERVER." + self.Server.ID + "." + what)
		}
		switch what {
		case "CONNZ", "SUBSZ", "LEAFZ", "JSZ", "INFO", "STATZ":
			subscribe(accountPrefix + "*." + what)
		}
	}
}

// Deliver answers a request of a client of this server or, where all are asked, of another one. The server itself does
// not ask.
func (q *systemRequests) Deliver(sub *subs.Sub, m *subs.Message) bool {
	v := (*Collector)(q)
	if !m.Routed && v.env.Session(m.From) == nil {
		return false
	}
	if len(m.Reply) == 0 {
		return true
	}
	self := v.env.Self()
	subject := string(m.To)
	what := subject[strings.LastIndexByte(subject, '.')+1:]
	if what == "IDZ" {
		id := struct {
			Name string `json:"name"`
			Host string `json:"host"`
			ID   string `json:"id"`
		}{self.Server.Name, self.Server.Host, self.Server.ID}
		v.publish(sub.Handler, m.Reply, &id)
		return true
	}
	question := monitor.Question{What: what, Body: m.Payload}
	if subject == pingSubject {
		question.What = "STATSZ"
	}
	account := v.env.Account(sub.Handler).Name
	if account != self.Server.SystemAccount {
		question.Account = account
	} else if rest, ok := strings.CutPrefix(subject, accountPrefix); ok {
		if of := rest[:strings.LastIndexByte(rest, '.')]; of != "PING" {
			question.Account = of
		}
	}
	if what == "CONNS" {
		if t := v.accountStats(question.Account); t.Connections+t.Leafs > 0 { // only servers with connections respond
			v.publish(sub.Handler, m.Reply, v.connectionsEvent(t))
		}
		return true
	}
	v.respond(sub.Handler, Query{Question: question, ReplyAccount: account, Reply: string(m.Reply)})
	return true
}

// respond has a query answered, in the account with the given number.
func (v *Collector) respond(account uint64, q Query) {
	reply, answered := monitor.Busy(), false
	if delegate := v.env.Self().Delegate; delegate != nil {
		answered = !delegate(q)
		if answered {
			v.step.Reached(limits.SystemRequests, q.ReplyAccount)
		}
	} else {
		reply, answered = monitor.Ask(q.Question, (*source)(v))
	}
	if reply.Fault != "" {
		v.step.Log(event.Error, reply.Fault)
	}
	if answered {
		v.env.Publish(account, []byte(q.Reply), monitor.Signed(v.ServerInfo(), reply.Fields(&q.Question)))
	}
}

// ServerInfo returns the JSON description of this server that its events and responses carry.
func (v *Collector) ServerInfo() []byte {
	info, err := json.Marshal(v.signature())
	assert.True(err == nil, "plain fields can be encoded")
	return info
}

// publish publishes a document in an account.
func (v *Collector) publish(account uint64, to []byte, document any) {
	body, err := json.Marshal(document)
	assert.True(err == nil, "plain fields can be encoded")
	v.env.Publish(account, to, body)
}

// source is the collector as the source of answers.
type source Collector

// Server implements monitor.Source.
func (s *source) Server() monitor.Server { return s.env.Self().Server }

// Snapshot implements monitor.Source.
func (s *source) Snapshot(want monitor.Want) monitor.Snapshot {
	return (*Collector)(s).Snapshot(s.step.Now(), want)
}
