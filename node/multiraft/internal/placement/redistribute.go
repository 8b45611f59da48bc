package placement

import (
	"fmt"
	"time"

	"weir/model/meta"
	"weir/node/event"
)

// releaseTime is how long a server gets to delete a replica that has left it, and to report its new room.
const releaseTime = time.Second

// redistribute proposes the next move of the drains and the rebalance, if this server leads the catalog. The catalog throttles them.
func (c *Controller) redistribute() {
	if !c.env.CanChange(catalog) {
		c.scan = meta.Scan{} // another leader may change what it has seen
		return
	}
	known := c.env.Catalog()
	if !known.Redistributing() {
		return
	}
	view := meta.MoverView{View: c.View(), MaxHAAssets: c.env.MaxHAAssets()}
	if r := known.Rebalance(); r.Running() && r.Moved != c.moved {
		c.moved = r.Moved
		c.movedAt = c.step.Mono
	}
	// By its old report, a server that has just been relieved would lose further replicas.
	if time.Duration(c.step.Mono-c.movedAt) < releaseTime && known.Relieving(&view.View) {
		return
	}
	if next, found := known.NextMove(&view, &c.scan); found {
		c.env.Propose(&next)
	}
}

// giveUpMisfits proposes to give up a move whose destination has run out of room, if this server leads the catalog.
func (c *Controller) giveUpMisfits() {
	if !c.env.CanChange(catalog) || !c.env.Catalog().Arriving() {
		clear(c.givingUp)
		return
	}
	known, view := c.env.Catalog(), c.View()
	s, server, next := known.NextMisfit(&view, c.misfitFrom)
	c.misfitFrom = next
	if s == nil || c.step.Mono < c.givingUp[s.Group] {
		return
	}
	c.givingUp[s.Group] = c.step.Mono + retryNanos
	c.step.Log(event.Warn, fmt.Sprintf("Giving up the move of stream '%s > %s' to server %q, which has no room for it; "+
		"enlarge that server's disk or storage limit, or add a server", s.Account, s.Name, known.Server(server).Name))
	c.env.Propose(new(view.GiveUp(s, server)))
}

// missingTicks is how many ticks pass between two looks for streams that lack replicas.
const missingTicks = 50

// placeMissing places the replicas that could not be replaced earlier for lack of servers or space. The catalog leader polls, because no
// event announces free space.
func (c *Controller) placeMissing() {
	if c.ticks%missingTicks != 0 || !c.env.CanChange(catalog) || !c.Bootstrap.Complete() {
		return
	}
	known := c.env.Catalog()
	own := known.Server(c.config.Server)
	if own == nil || own.Removed {
		return
	}
	view := c.View()
	var missing bool
	if missing, c.missingFrom = known.Repairable(&view, c.missingFrom); missing {
		register := view.WithSizesForRepair(known, 0).Register(own)
		c.env.Propose(&register)
	}
}
