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
