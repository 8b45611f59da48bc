package snap

import (
	"slices"

	"weir/spec/ident"
)

// offerElections is how long an offer stays valid, in election timeouts. A leader that still means it repeats it sooner.
const offerElections = 3

// offerQueue holds the offers that wait for a running fetch to end, at most one for each group. Without it a server that lacks many
// streams would fetch only ReceivingsMax of them each time the leaders repeat their offers.
type offerQueue struct {
	urgent ident.Group // goes first
	order  []ident.Group
	latest map[ident.Group]*receiving
}

// put adds an offer. It takes the place of an earlier one of its group.
func (q *offerQueue) put(r *receiving) {
	switch {
	case q.latest[r.group] != nil:
	case r.group == q.urgent:
		q.order = slices.Insert(q.order, 0, r.group)
	default:
		q.order = append(q.order, r.group)
	}
	q.latest[r.group] = r
}

// pop removes and returns the first offer that is still valid, or nil.
func (q *offerQueue) pop(now int64) *receiving {
	for len(q.order) > 0 {
		r := q.latest[q.order[0]]
		q.order = q.order[1:]
		delete(q.latest, r.group)
		if now < r.until {
			return r
		}
	}
	return nil
}

// cancel invalidates the offer of a group.
func (q *offerQueue) cancel(group ident.Group) {
	if r := q.latest[group]; r != nil {
		r.until = 0
	}
}

// cancelFrom invalidates the offers of a server.
func (q *offerQueue) cancelFrom(server ident.Server) {
	for _, group := range q.order {
		if q.latest[group].from == server {
			q.cancel(group)
		}
	}
}
