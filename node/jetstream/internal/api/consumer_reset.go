package api

import (
	"cmp"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/header"
	"weir/model/jsapi"
)

// reset answers CONSUMER.RESET: the consumer delivers again from a sequence, or after its ack floor. As by the reference
// server, requests for a consumer that does not exist are not answered, and none are counted.
func (c *call) reset(r *Request) Outcome {
	entry := c.backend.Catalog().Stream(c.account, c.stream)
	if entry == nil || len(r.Reply) == 0 {
		return Ignored
	}
	s, ok := c.backend.Stream(entry.Group)
	if !ok {
		return Ignored
	}
	state := s.ConsumerByName(c.consumer)
	if state == nil {
		return Ignored
	}
	if !c.restrictOrRetry(r, entry, s) {
		return Handled
	}
	if c.hides(state) {
		refusal := c.notCovered(state.Config().Filters()...)
		c.reportViolation(refusal.Description)
		c.refuseReset(refusal)
		return Handled
	}
	if !jsapi.LevelServed(r.Header) {
		c.refuseReset(jsapi.CodeRequiredApiLevel.Err())
		return Handled
	}
	var request jsapi.ResetRequest
	if len(r.Body) > 0 {
		if err := jsapi.Decode(r.Body, &request, false); err != nil {
			c.refuseReset(err)
			return Handled
		}
	}
	// Deliveries cannot be given back across a proposed reset. If the log then refused the reset, nothing would repeat them.
	if refused := state.CheckReset(request.Seq); refused != nil {
		c.refuseReset(refused)
		return Handled
	}
	if entry.Config.Held() && !disposable(state.Config()) {
		c.refuseReset(jsapi.StreamHeld())
		return Handled
	}
	asked := header.Has(r.Header, header.StreamIdentity)
	back := command.Command{Kind: command.Reset, Consumer: state.ID(), StreamSeq: request.Seq}
	c.backend.Propose(entry.Group, &back, func(result *effect.Effect) {
		if result.Err != nil {
			c.refuseReset(c.orGone(entry, result.Err))
			return
		}
		// A local consumer has been replaced by a replicated one.
		info := c.describeConsumer(entry, cmp.Or(s.ConsumerByName(c.consumer), state))
		info.Config = info.Config.ForResponse()
		if asked {
			c.identify(entry)
		}
		c.respondQuietly(jsapi.ResetResponse{Response: c.response(), ConsumerInfo: info, ResetSeq: result.Seq})
	})
	return Handled
}

func (c *call) refuseReset(err *jsapi.Error) {
	c.respondQuietly(c.endpoint.failed(jsapi.Response{Type: c.endpoint.kind, Error: err}))
}
