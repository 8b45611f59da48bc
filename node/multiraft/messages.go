package multiraft

import (
	"errors"
	"fmt"

	"weir/disk/msgstore"
	"weir/node/event"
	"weir/node/multiraft/internal/fetch"
	"weir/spec/ident"
)

// readsWorld adapts Groups to fetch.World.
type readsWorld struct{ gs *Groups }

var _ fetch.World = readsWorld{}

// errReplaced is returned for reads while this server has no complete replica of the stream.
var errReplaced = errors.New("the replica of the stream on this server is being replaced")

// Locate implements fetch.World.
func (w readsWorld) Locate(id ident.Group, seq uint64) (msgstore.Loc, error) {
	g := w.gs.byID[id]
	switch {
	case g == nil: // the stream has been deleted
		return msgstore.Loc{}, fetch.ErrGone
	case g.Index == nil || w.gs.transfers.Installing(id):
		return msgstore.Loc{}, errReplaced
	}
	loc, ok := g.Index.Lookup(seq)
	if !ok {
		return msgstore.Loc{}, fetch.ErrGone
	}
	return loc, nil
}

// Ticket implements fetch.World.
func (w readsWorld) Ticket() event.Ticket { return w.gs.journal.Ticket() }

// Succeeded implements fetch.World.
func (w readsWorld) Succeeded(id ident.Group) { w.gs.repairs.ReadSucceeded(id) }

// Failed implements fetch.World.
func (w readsWorld) Failed(id ident.Group, seq uint64, err error) {
	w.gs.repairs.ReadFailed(id, fmt.Sprintf("Message %d", seq), err)
}

// Fetch reads a message: immediately from the cache, or from disk in a later step. done gets nil if the message has been removed, and an
// error if it exists but is unreadable. The message is read-only and valid only during the call.
func (gs *Groups) Fetch(g *Group, seq uint64, done func(m *msgstore.Msg, err error)) {
	if m, ok := g.Index.Cached(seq); ok {
		done(&m, nil)
		return
	}
	loc, ok := g.Index.Lookup(seq)
	if !ok {
		done(nil, nil)
		return
	}
	gs.reads.Add(fetch.Request{Account: g.Account.Name(), Group: g.ID, Seq: seq, Bytes: int(loc.Size)}, done)
}
