package api

import (
	"encoding/binary"
	"slices"

	"weir/model/meta"
	"weir/spec/ident"
)

// Each server routes messages by its own view of the streams' subjects. A stream change is therefore answered only once all reachable
// servers route by it. Otherwise a client of another server could still publish to a removed subject, or get no responders on a new one.

// routedWaitNanos is how long a server may take to route by a change. One that is slower may have stopped; its clients do not
// get answers either.
const routedWaitNanos = int64(1e9)

// routed calls done once all servers that can be reached route by the present configuration of a stream.
func (a *API) routed(entry *meta.Stream, done func()) {
	if !a.clustered() {
		a.backend.AwaitRouted(Routed{Group: entry.Group}, done)
		return
	}
	body := encodeChange(entry.Group, a.backend.Catalog().Applied())
	servers := slices.DeleteFunc(a.backend.Servers(), func(server ident.Server) bool {
		logStalled, _ := a.backend.Stalled(server)
		return logStalled // it applies nothing, so the wait could only time out
	})
	open := len(servers) + 1
	answered := func([]byte) {
		open--
		if open == 0 {
			done()
		}
	}
	for _, server := range servers {
		q := &Query{Topic: QueryRouted, Account: entry.Account, Server: server, Version: entry.Version, Body: body, WaitNanos: routedWaitNanos}
		a.backend.Query(q, answered)
	}
	answered(nil)
}

// handleRoutedQuery answers QueryRouted.
func (a *API) handleRoutedQuery(q *Query, done func(answer []byte)) {
	group, index, ok := parseChange(q.Body)
	if !ok {
		done(nil)
		return
	}
	a.backend.AwaitRouted(Routed{Group: group, Version: q.Version, Index: index}, func() { done([]byte("{}")) })
}

// Routed is a configuration of a stream by which a server is to route.
type Routed struct {
	// Group is the stream's group, Version that of its configuration.
	Group   ident.Group
	Version uint64
	// Index is the index of the catalog that has it.
	Index uint64
}

// encodeChange encodes a group and the log index of a change to it: the body of QueryRouted, QueryDeleted and QueryErasure.
func encodeChange(group ident.Group, index uint64) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(nil, uint64(group)), index)
}

func parseChange(body []byte) (group ident.Group, index uint64, ok bool) {
	id, n := binary.Uvarint(body)
	index, m := binary.Uvarint(body[max(n, 0):])
	return ident.Group(id), index, n > 0 && m > 0
}
