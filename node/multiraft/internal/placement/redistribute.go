package placement

import "weir/model/meta"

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
	if next, found := known.NextMove(&view, &c.scan); found {
		c.env.Propose(&next)
	}
}

// missingTicks is how many ticks pass between two looks for streams that lack replicas.
const missingTicks = 50

// placeMissing places the replicas that could not be replaced earlier for lack of servers or space. The catalog leader polls, because no
// event announces free space.
func (c *Controller) placeMissing() {
	if c.ticks%missingTicks != 0 || !c.env.CanChange(catalog) || !c.Bootstrapped() {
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
		register := view.Register(own)
		c.env.Propose(&register)
	}
}
