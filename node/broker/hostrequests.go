package broker

import (
	"weir/node/broker/subs"
	"weir/node/event"
	"weir/node/internal/limits"
)

// claimsMax bounds the requests about accounts within a step.
const claimsMax = 64

// claimRequests is the subs.Receiver for requests that the host answers.
type claimRequests Broker

// Deliver implements subs.Receiver.
func (r *claimRequests) Deliver(_ *subs.Sub, m *subs.Message) bool {
	if !m.FromClient() {
		return false
	}
	if len(r.claims) >= claimsMax {
		r.step.Reached(limits.SystemRequests)
		return false
	}
	r.claims = append(r.claims, event.Claims{Subject: string(m.To), Reply: string(m.Reply), Body: append([]byte(nil), m.Payload...)})
	return true
}

// serveClaims subscribes to the requests that the host answers: account JWTs, process information and reload.
func (b *Broker) serveClaims(a *Account) {
	if a.name != b.config.Sessions.SystemAccount {
		return
	}
	own := "$SYS.REQ.SERVER." + b.config.Sessions.Info.ServerID
	patterns := []string{own + ".RELOAD", own + ".CONSOLE"}
	for _, what := range [...]string{".PROFILEZ", ".EXPVARZ"} {
		patterns = append(patterns, own+what, "$SYS.REQ.SERVER.PING"+what)
	}
	if b.config.Claims {
		patterns = append(patterns, "$SYS.REQ.CLAIMS.*", "$SYS.REQ.ACCOUNT.*.CLAIMS.*", "$SYS.ACCOUNT.*.CLAIMS.UPDATE")
	} else if b.config.Sessions.Auth.HasOperators() { // the set of accounts is fixed, but each can be updated
		patterns = append(patterns, "$SYS.REQ.ACCOUNT.*.CLAIMS.UPDATE", "$SYS.ACCOUNT.*.CLAIMS.UPDATE")
	}
	for _, pattern := range patterns {
		a.routes.Subscribe(&subs.Sub{Receiver: (*claimRequests)(b), Pattern: pattern, Handler: a.number})
	}
}

// responsesMax bounds the responses to the host's requests in one step.
const responsesMax = 4096

// hostInbox is the subs.Receiver for responses to the host's requests.
type hostInbox Broker

// Deliver implements subs.Receiver.
func (r *hostInbox) Deliver(_ *subs.Sub, m *subs.Message) bool {
	if !m.FromClient() {
		return false
	}
	if len(r.claims) >= claimsMax+responsesMax {
		r.step.Reached(limits.SystemRequests)
		return false
	}
	r.claims = append(r.claims, event.Claims{Subject: string(m.To), Body: append([]byte(nil), m.Payload...)})
	return true
}

// Request publishes a request on behalf of the host.
func (a *Account) Request(r *event.Request) {
	b := a.broker
	if !a.hasInbox { // subscribe lazily, since most servers never make one
		a.hasInbox = true
		pattern := event.Replies + b.config.Sessions.Info.ServerID + ".*"
		a.routes.Subscribe(&subs.Sub{Receiver: (*hostInbox)(b), Pattern: pattern, Handler: a.number, NoImports: true})
	}
	to := []byte(r.Subject)
	a.Publish(to, subs.Message{Subject: to, Reply: []byte(r.Reply), Header: r.Header, Payload: r.Body, Authorized: true})
}
