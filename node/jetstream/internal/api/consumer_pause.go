package api

import (
	"slices"
	"time"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
)

// consumerPause answers CONSUMER.PAUSE: the consumer delivers nothing until a time, or resumes.
func (c *call) consumerPause(body []byte) {
	var request jsapi.PauseRequest
	if !c.decodeOptional(body, &request) {
		return
	}
	c.withStream(func(entry *meta.Stream, s Stream) {
		if _, err := c.usableConsumer(s); err != nil {
			c.refuse(err)
			return
		}
		if c.refusedWhileHeld(entry) {
			return
		}
		var config jsapi.ConsumerConfig
		if request.PauseUntil != 0 {
			config.PauseUntil = &request.PauseUntil
		}
		put := command.PutConsumerArgs{
			Name: c.consumer, Action: command.Pause, Config: config.AppendJSON(nil),
		}.Command()
		c.propose(entry.Group, &put, func(r *effect.Effect) {
			if r.Err != nil {
				c.refuse(c.orGone(entry, r.Err))
				return
			}
			response := jsapi.PauseResponse{Response: c.response(), PauseUntil: request.PauseUntil}
			if until, now := int64(request.PauseUntil), c.api.step.Wall; until > now { // compare first: subtracting from a time far in the past could overflow
				response.Paused, response.PauseRemaining = true, time.Duration(until-now)
			}
			c.respond(response)
		})
	})
}

// consumerUnpin answers CONSUMER.UNPIN: the next client that asks for messages is pinned.
func (c *call) consumerUnpin(body []byte) {
	var request jsapi.UnpinRequest
	if err := jsapi.Decode(body, &request, false); err != nil {
		c.refuse(err)
		return
	}
	switch {
	case request.Group == "":
		c.refuse(jsapi.CodeInvalidJSON.With("consumer group not specified"))
		return
	case !jsapi.ValidGroupName(request.Group):
		c.refuse(jsapi.CodeConsumerInvalidGroupName.Err())
		return
	}
	c.withStream(func(entry *meta.Stream, s Stream) {
		state, err := c.usableConsumer(s)
		switch {
		case err != nil:
			c.refuse(err)
			return
		case !slices.Contains(state.Config().PriorityGroups, request.Group):
			c.refuse(jsapi.CodeConsumerInvalidPriorityGroup.Err())
			return
		}
		c.backend.Unpin(entry.Group, state.ID(), request.Group)
		c.respond(c.response())
	})
}
