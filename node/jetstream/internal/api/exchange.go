package api

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/node/event"
	"weir/spec/ident"
)

// An exchange is a restore into the successor of a stream that exists; see jsapi.ExchangeRequest and model/meta/exchange.go. This file has
// what it adds to a restore: the ticket, the wait for the hold, and a last comparison of the two streams.

// ticketFor returns the proof that a client may delete the stream of a group. No other server accepts it.
func (a *API) ticketFor(group ident.Group) string {
	if a.ticketSecret == "" {
		a.ticketSecret = jsapi.EventID(a.step.Random.Uint64(), a.step.Random.Uint64())
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%d %s", uint64(group), a.ticketSecret)))
}

// answeredTicketRequest answers a STREAM.DELETE if its body is a jsapi.TicketRequest.
func (c *call) answeredTicketRequest(body []byte) bool {
	var request jsapi.TicketRequest
	if json.Unmarshal(body, &request) != nil || !request.Exchange {
		return false
	}
	c.lookup(func(entry *meta.Stream) {
		_, label := entry.Succession()
		c.respond(jsapi.TicketResponse{Response: c.response(), Ticket: c.api.ticketFor(entry.Group), Label: label})
	})
	return true
}

// exchange answers a STREAM.RESTORE that asks for an exchange.
func (c *call) exchange(request *jsapi.ExchangeRequest) {
	c.lookup(func(entry *meta.Stream) {
		if refused := c.checkExchange(entry, request); refused != nil {
			c.refuse(refused)
			return
		}
		if request.Check {
			c.respond(jsapi.RestoreResponse{Response: c.response()})
			return
		}

		config := entry.Config.Released()
		limits, refused := c.limits.For(config.Replicas)
		if refused != nil {
			c.refuse(refused)
			return
		}
		c.limits = limits
		proposal := c.view(nil).Create(c.account, config.ForSuccession(entry.Group, request.Label), c.limits)
		c.propose(meta.Group, &proposal, func(result *effect.Effect) {
			if result.Err != nil {
				c.refuse(result.Err)
				return
			}
			(&restoration{call: c, group: result.Group, held: entry.Group}).receiveOnceHeld(config)
		})
	})
}

func (c *call) checkExchange(entry *meta.Stream, request *jsapi.ExchangeRequest) *jsapi.Error {
	if refused := c.backend.Require(rules.StreamsExchanged, "giving a stream its messages back"); refused != nil {
		return refused
	}
	switch {
	case !jsapi.ValidStageLabel(request.Label):
		return jsapi.CodeBadRequest.Err()
	case subtle.ConstantTimeCompare([]byte(request.Ticket), []byte(c.api.ticketFor(entry.Group))) == 0:
		return jsapi.CodeStreamRestore.With("the ticket is not that of the stream, or the cluster has a new leader; start the restore again")
	case request.Sends && c.limited:
		return jsapi.CodeStreamRestore.With("a consumer delivers to a subject, and you may not publish to every subject; use a user who may")
	}
	return c.backend.Catalog().CheckExchange(entry)
}

// receiveOnceHeld is receive for a successor. The client takes the answer to mean that the held stream stores nothing any more.
func (r *restoration) receiveOnceHeld(config *jsapi.StreamConfig) {
	r.lastSeqOf(r.held, func(_ uint64, err *jsapi.Error) {
		if err != nil {
			r.giveUp()
			r.call.refuse(err)
			return
		}
		r.receive(config)
	})
}

// completeExchange is complete for a successor. It refuses an archive that was made before the hold, which would lose acknowledged
// messages.
func (r *restoration) completeExchange() {
	c := r.call
	r.lastSeqOf(r.held, func(want uint64, heldErr *jsapi.Error) {
		r.lastSeqOf(r.group, func(got uint64, err *jsapi.Error) {
			switch {
			case heldErr != nil:
				r.complete(errors.New(heldErr.Description))
			case err != nil:
				r.complete(errors.New(err.Description))
			case got != want:
				r.complete(fmt.Errorf("the archive ends at sequence %d, and the stream at %d; the stream is left as it is", got, want))
			default:
				c.api.step.Log(event.Info, fmt.Sprintf("Stream '%s > %s' is exchanged for its restored copy", c.account, c.stream))
				r.complete(nil)
			}
		})
	})
}

// lastSeqOf asks the leader of a group for its last sequence, once it has the configuration that the catalog has now.
func (r *restoration) lastSeqOf(group ident.Group, done func(uint64, *jsapi.Error)) {
	entry := r.call.backend.Catalog().ByGroup(group)
	if entry == nil {
		done(0, jsapi.CodeStreamRestore.With(errRestoreEnded.Error()))
		return
	}
	r.call.info(entry, entry.Version, createWaitNanos, func(info *jsapi.StreamInfo, err *jsapi.Error) {
		if err != nil {
			done(0, err)
			return
		}
		done(info.State.LastSeq, nil)
	})
}

// refusedWhileHeld refuses a change to a consumer if the stream is held. The successor gets the consumers as they were at the beginning of
// the hold, so the change would be taken back without a word.
func (c *call) refusedWhileHeld(entry *meta.Stream) bool {
	if entry.Config.Held() {
		c.refuse(jsapi.StreamHeld())
	}
	return entry.Config.Held()
}

// disposable reports whether a consumer may change while its stream is held, because its client, mirror or source knows its position and
// creates it again.
func disposable(config *jsapi.ConsumerConfig) bool {
	return config.Ordered() || config.IsStoredReader() || copies(config)
}
