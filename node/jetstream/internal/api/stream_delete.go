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
	if c.answeredTicketRequest(body) || !c.requireEmpty(body) {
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
			c.logRemoval("was deleted")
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
	c.api.ConfirmDeletion(d.entry, d.index, func(missing []ident.Server) {
		if len(missing) == 0 {
			unconfirmed[c.account] = slices.DeleteFunc(unconfirmed[c.account], func(o deletion) bool { return o == d })
			if len(unconfirmed[c.account]) == 0 {
				delete(unconfirmed, c.account)
			}
			c.succeed()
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

// StreamDeleting publishes deletion advisories for the consumers of a deleted stream. In a cluster, the node that led the stream calls it; a
// standalone server publishes them when it answers the request.
func (a *API) StreamDeleting(entry *meta.Stream, s Stream) {
	if !a.clustered() {
		return
	}
	for _, state := range s.Consumers() {
		a.Advisories.ConsumerDeleted(entry.Account, entry.Name, state.Name())
	}
}

// ConfirmDeletion calls done once enough servers know of a stream's deletion, at the given catalog index, that the rest cannot serve the
// stream. The deletion must not be confirmed earlier. On timeout, done gets the missing servers. An absent server that was removed or
// replaced is not counted: by removing it, the operator asserted that it serves no clients. A leader with a read lease needs no majority,
// so ConfirmDeletion also waits for leases to expire unless all servers know.
func (a *API) ConfirmDeletion(entry *meta.Stream, index uint64, done func(missing []ident.Server)) {
	if !a.clustered() {
		done(nil)
		return
	}

	endWait := a.backend.BeginWait()
	told := false
	tell := func(missing []ident.Server) {
		if !told {
			told = true
			done(missing)
			endWait()
		}
	}
	ended := func() { tell(nil) }

	servers, gone := a.holders(entry)
	// A settled placement needs a majority to serve. During a membership change any single member may be a majority.
	wanted := len(servers)
	if entry.IsConverged() {
		wanted -= (len(servers) + gone) / 2
	}
	open, unaware := len(servers), slices.Clone(servers)
	if wanted <= 0 {
		a.backend.AwaitLeaseExpiry(ended)
		return
	}
	for _, server := range servers {
		q := &Query{
			Topic: QueryDeleted, Account: entry.Account, Server: server, Body: encodeChange(entry.Group, index), WaitNanos: createWaitNanos,
		}
		a.backend.Query(q, func(answer []byte) {
			open--
			if answer != nil {
				wanted--
				unaware = slices.DeleteFunc(unaware, func(s ident.Server) bool { return s == server })
			}
			switch {
			case len(unaware) == 0:
				ended()
			case wanted == 0 && answer != nil:
				a.backend.AwaitLeaseExpiry(ended)
			case wanted > 0 && open == 0:
				// The error advises removing the servers that it names, so it must not name one whose answer is still on its way.
				tell(unaware)
			}
		})
	}
}

// holders returns the servers that may have a replica of a stream, and the number of former holders that have left the cluster.
func (a *API) holders(entry *meta.Stream) (servers []ident.Server, gone int) {
	online := a.backend.Servers()
	var seen []ident.Server
	for _, r := range slices.Concat(entry.Replicas, entry.Former) {
		if slices.Contains(seen, r.Server) {
			continue
		}
		seen = append(seen, r.Server)
		if s := a.backend.Catalog().Server(r.Server); s != nil && s.Removed && !slices.Contains(online, r.Server) {
			gone++
			continue
		}
		servers = append(servers, r.Server)
	}
	return servers, gone
}
