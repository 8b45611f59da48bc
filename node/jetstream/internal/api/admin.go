package api

import (
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/spec/ident"
)

// administer adapts a handler of package api to an endpoint. A single server refuses all such requests.
func administer(handle func(*AdminHandler, []byte)) func(*call, []byte) {
	return func(c *call, body []byte) {
		if !c.api.clustered() {
			c.refuse(jsapi.CodeClusterRequired.Err())
			return
		}
		h := &AdminHandler{Cluster: c.backend, Call: adminCall{c}}
		if c.endpoint.system {
			h.Account, h.Stream = c.stream, c.consumer // the first and second argument of the subject
		}
		handle(h, body)
	}
}

// purgeAccountResponse answers ACCOUNT.PURGE.
type purgeAccountResponse struct {
	jsapi.Response
	Initiated bool `json:"initiated,omitempty"`
}

func failedPurgeAccount(r jsapi.Response) any { return purgeAccountResponse{Response: r} }

// adminCall implements AdminCall.
type adminCall struct{ c *call }

func (a adminCall) Decode(body []byte, v any) bool         { return a.c.decode(body, v) }
func (a adminCall) DecodeOptional(body []byte, v any) bool { return a.c.decodeOptional(body, v) }
func (a adminCall) DecodeRequired(body []byte, v any) bool { return a.c.decodeRequired(body, v) }
func (a adminCall) Lookup(then func(*meta.Stream))         { a.c.lookup(then) }
func (a adminCall) View(entry *meta.Stream) *meta.View     { return a.c.view(entry) }
func (a adminCall) Refuse(err *jsapi.Error)                { a.c.refuse(err) }
func (a adminCall) Updated(group ident.Group)              { a.c.updated(group) }

func (a adminCall) LookupConsumer(then func(*meta.Stream)) {
	a.c.withStream(func(entry *meta.Stream, s Stream) {
		if s.ConsumerByName(a.c.consumer) == nil {
			a.c.refuse(jsapi.CodeConsumerNotFound.Err())
			return
		}
		then(entry)
	})
}

func (a adminCall) Propose(c *command.Command, done func(*effect.Effect)) {
	a.c.propose(meta.Group, c, done)
}

func (a adminCall) Succeed() {
	a.c.respond(jsapi.SuccessResponse{Response: a.c.response(), Success: true})
}

func (a adminCall) Initiated() {
	a.c.respond(purgeAccountResponse{Response: a.c.response(), Initiated: true})
}

func (a adminCall) Rescued(group ident.Group, r *jsapi.RescueResponse) {
	r.Response, r.Server, r.ServerID = a.c.response(), a.c.api.config.ServerName, a.c.api.config.ServerID
	if group == meta.Group {
		a.c.api.Advisories.MetaRescued(r)
	}
	a.c.respond(r)
}
