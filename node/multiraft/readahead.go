package multiraft

import (
	"time"

	"weir/disk/msgstore"
	"weir/node/event"
)

// readAheadShare is the size of the cache for reading ahead, as a fraction of Config.CacheBytes.
const readAheadShare = 4

// readAhead reads pages of messages for sequential readers.
type readAhead struct {
	pages   *msgstore.Pages
	reading map[event.Ticket]*msgstore.Page
}

func newReadAhead(cacheBytes int) readAhead {
	return readAhead{pages: msgstore.NewPages(cacheBytes / readAheadShare), reading: map[event.Ticket]*msgstore.Page{}}
}

// Cached returns a message that is in memory, because it is new or was read ahead. It is read-only.
func (gs *Groups) Cached(g *Group, seq uint64) (msgstore.Msg, bool) {
	if m, ok := g.Index.Cached(seq); ok {
		return m, true
	}
	return gs.ahead.pages.Get(g.Index, seq, time.Duration(gs.step.Mono))
}

// flushReadAhead emits the reads of the pages that are wanted.
func (gs *Groups) flushReadAhead(out *event.Outputs) {
	for _, page := range gs.ahead.pages.TakeWanted() {
		g := gs.byID[page.Index.Group()]
		if g == nil || g.Index != page.Index || gs.snapshots.Installing(g.ID) {
			gs.ahead.pages.Fill(page, nil)
			continue
		}
		ticket := gs.journal.Ticket()
		gs.ahead.reading[ticket] = page
		out.Storage = append(out.Storage, event.Op{Kind: event.Fetch, Ticket: ticket, Group: g.ID, Loc: page.Loc})
	}
}

// fetched handles the end of a read, of a page or of a message.
func (gs *Groups) fetched(c *event.Completion) {
	if gs.displaced.complete(c) {
		return
	}
	page := gs.ahead.reading[c.Ticket]
	if page == nil {
		gs.fetches.Done(c)
		return
	}
	delete(gs.ahead.reading, c.Ticket)
	gs.ahead.pages.Fill(page, c.Ahead)
}
