package api

import (
	"weir/model/cost"
	"weir/model/jsapi"
	"weir/node/jetstream/internal/api/msgget"
)

// Reads have no side effects, so a panic in one is recovered: the request gets an error, the panic is logged, and the server keeps running.
// Code that changes state or calls into the node is never guarded, because a panic could leave the state half updated.

// defect is the error for a request whose answer could not be made because of a panic.
func defect() *jsapi.Error { return msgget.Defect() }

// guarded runs read for a request on the subject and reports false if it panicked. read must change nothing but its caller's variables.
func (a *API) guarded(subject []byte, read func()) (ok bool) {
	defer func() {
		if !ok {
			a.config.Panicked(string(subject), recover())
		}
	}()
	read()
	return true
}

// answer responds with what build returns, or refuses, when it is the account's turn. Build only reads; the state that it was given is
// at least as new as when the request came, and may be that of a group that has ended since.
func (c *call) answer(build func() (any, *jsapi.Error)) {
	c.inTurnIfWanted(func() { c.build(build) })
}

// inTurnIfWanted is inTurn for work that only serves the response.
func (c *call) inTurnIfWanted(do func()) {
	waits := !c.backend.Turn(c.account)
	c.inTurn(func() {
		if waits && !c.wanted() {
			return // the client has gone meanwhile
		}
		do()
	})
}

// wanted reports whether the answer would still reach a subscriber.
func (c *call) wanted() bool { return c.audited || c.backend.HasInterest(c.account, c.reply) }

// inTurn runs expensive work in the account's turn, or refuses the request.
func (c *call) inTurn(do func()) {
	if c.backend.Turn(c.account) {
		do()
	} else if !c.backend.Later(c.account, c.bytes, do) {
		c.overloaded()
	}
}

func (c *call) build(build func() (any, *jsapi.Error)) {
	var body []byte
	var refused *jsapi.Error
	ok := c.api.guarded(c.subject, func() {
		var response any
		response, refused = build()
		if refused == nil {
			body = jsapi.AppendJSON(nil, response)
		}
	})
	if !ok {
		refused = defect()
	}
	if refused != nil {
		c.refuse(refused)
		return
	}
	c.backend.Charge(c.account, cost.Response+cost.Of(len(body), cost.EncodeByte))
	c.api.stats(c.account).Total++
	c.sendBody(body, c.audited)
}
