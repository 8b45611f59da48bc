package api

import (
	"fmt"
	"slices"
	"strings"

	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/jsapi/advisory"
	"weir/model/meta"
	"weir/spec/ident"
)

// A deletion is confirmed once enough of the stream's servers know of it that the rest cannot serve the stream. If they are unreachable,
// the catalog has still dropped the stream, and they delete it when they return. Reporting success could be wrong for their clients, and
// silence would withhold what is known, so the response is an error that names the missing servers and the remedy. A retry waits for the
// same deletion as long as this server leads the catalog; after that it gets "stream not found".

// deletion is a committed deletion: the stream's entry and the catalog index at which it was removed.
type deletion struct {
	entry *meta.Stream
	index uint64
}

// unconfirmedMax bounds the deletions that are remembered for an account. Beyond it the oldest is forgotten.
const unconfirmedMax = 1024

// streamDelete answers STREAM.DELETE.
func (c *call) streamDelete(body []byte) {
	if !c.requireEmpty(body) {
		return
	}
	c.missing = c.deletedBefore
	c.lookup(func(entry *meta.Stream) {
		var consumers []string
		if s, ok := c.backend.Stream(entry.Group); ok && !c.api.clustered() {
			for _, state := range s.Consumers() {
				consumers = append(consumers, state.Name())
			}
		}
		proposal := meta.Delete(entry)
		c.propose(meta.Group, &proposal, func(r *effect.Effect) {
			if r.Err != nil {
				c.refuse(r.Err)
				return
			}
			for _, name := range consumers {
				c.api.Advisories.ConsumerDeleted(c.account, c.stream, name)
			}
			c.api.Advisories.Stream(entry, advisory.SubjectStreamDeleted, advisory.AdvisoryDelete)
			c.deleted(deletion{entry, c.backend.Catalog().Applied()})
		})
	})
}

// deletedBefore answers for a stream whose deletion was not confirmed when it was asked for.
func (c *call) deletedBefore() bool {
	list := c.api.unconfirmed[c.account]
	at := slices.IndexFunc(list, c.names)
	if at >= 0 {
		c.deleted(list[at])
	}
	return at >= 0
}

// names reports whether the request is for a stream with the name of the deleted one.
func (c *call) names(d deletion) bool { return d.entry.Name == c.stream }

// deleted answers a deletion that is committed.
func (c *call) deleted(d deletion) {
	unconfirmed := c.api.unconfirmed
	c.api.Ended(d.entry, d.index, func(missing []ident.Server) {
		if len(missing) == 0 {
			unconfirmed[c.account] = slices.DeleteFunc(unconfirmed[c.account], func(o deletion) bool { return o == d })
			if len(unconfirmed[c.account]) == 0 {
				delete(unconfirmed, c.account)
			}
			c.respond(jsapi.SuccessResponse{Response: c.response(), Success: true})
			return
		}
		list := slices.DeleteFunc(unconfirmed[c.account], c.names)
		if len(list) >= unconfirmedMax {
			list = slices.Delete(list, 0, 1)
		}
		unconfirmed[c.account] = append(list, d)
		refused := *jsapi.CodeClusterNotAvail.Err()
		refused.Description = fmt.Sprintf("the stream is deleted; until %s can be reached, or is removed from the cluster, "+
			"clients there may still see it", c.api.namesOf(missing))
		c.refuse(&refused)
	})
}

// namesOf formats a list of servers for an error message.
func (a *API) namesOf(servers []ident.Server) string {
	var names []string
	for _, id := range servers {
		if s := a.backend.Catalog().Server(id); s != nil {
			names = append(names, s.Name)
		}
	}
	return strings.Join(names, ", ")
}
