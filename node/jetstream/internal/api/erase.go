package api

import (
	"slices"

	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/spec/ident"
)

// erasureWaitNanos is how long a server has to say how far it has got with an erasure.
const erasureWaitNanos = int64(2e9)

// eraseRemoved answers STREAM.MSG.DELETE with a jsapi.EraseRequest. An erasure can take hours, so the response says how far it has got, and
// the client asks again.
func (c *call) eraseRemoved(asked jsapi.Erasure) {
	if err := c.backend.Require(rules.RemovedCanBeErased, "erasing removed messages"); err != nil {
		c.refuse(err)
		return
	}
	if asked == (jsapi.Erasure{}) {
		c.lookup(c.beginErasure)
		return
	}

	c.withStream(func(entry *meta.Stream, s Stream) {
		if asked.Group != uint64(entry.Group) || asked.Index == 0 || asked.Index > s.ErasedAt() {
			c.refuse(jsapi.CodeStreamMsgDeleteFailed.With("the stream does not know this erasure, perhaps because it has been created " +
				"again, restored or rescued since; begin a new erasure"))
			return
		}
		c.reportErasure(entry, asked.Index)
	})
}

func (c *call) beginErasure(entry *meta.Stream) {
	c.propose(entry.Group, &command.Command{Kind: command.EraseRemoved}, func(r *effect.Effect) {
		if r.Err != nil {
			c.refuse(c.orGone(entry, r.Err))
			return
		}
		c.reportErasure(entry, r.Seq)
	})
}

// reportErasure asks each server that holds a stream about the erasure at an index, and responds.
func (c *call) reportErasure(entry *meta.Stream, index uint64) {
	respond := func(servers []jsapi.ErasingServer) {
		c.respond(jsapi.EraseResponse{
			Response: c.response(), Erasure: jsapi.Erasure{Group: uint64(entry.Group), Index: index},
			Waiting: slices.DeleteFunc(servers, func(s jsapi.ErasingServer) bool { return s.State == jsapi.ErasureComplete }),
		})
	}
	holders, _ := c.api.holders(entry)
	if !c.api.clustered() || len(holders) == 0 {
		respond([]jsapi.ErasingServer{{Name: c.api.config.ServerName, State: c.backend.ErasureState(entry.Group, index)}})
		return
	}

	servers, open := make([]jsapi.ErasingServer, len(holders)), len(holders)
	for i, holder := range holders {
		servers[i] = jsapi.ErasingServer{Name: c.api.namesOf([]ident.Server{holder}), State: jsapi.ErasureUnreachable}
		q := &Query{Topic: QueryErasure, Account: entry.Account, Server: holder, Body: encodeChange(entry.Group, index), WaitNanos: erasureWaitNanos}
		c.backend.Query(q, func(answer []byte) {
			if answer != nil {
				servers[i].State = jsapi.ErasureState(answer)
			}
			if open--; open == 0 {
				respond(servers)
			}
		})
	}
}

// handleErasureQuery answers QueryErasure.
func (a *API) handleErasureQuery(q *Query) []byte {
	group, index, ok := parseChange(q.Body)
	if !ok {
		return nil
	}
	return []byte(a.backend.ErasureState(group, index))
}
