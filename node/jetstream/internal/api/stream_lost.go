package api

import (
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
)

// Applications declare their streams at every start, so a create or an update does not show that anybody has given up the data of a lost
// stream. Its volume may only be mounted late. If the stream began anew meanwhile, it would have two histories, and one would have to go.

// unlessLost refuses a create or an update of a stream whose only replica is lost, and otherwise calls then. If the lost stream is
// renewable, it is deleted instead, so that the request begins it anew.
func (c *call) unlessLost(then func(deleted bool)) {
	catalog := c.backend.Catalog()
	entry := catalog.Stream(c.account, c.stream)
	if entry == nil || !c.api.clustered() {
		then(false)
		return
	}
	if entry.Renewable() {
		c.deleteIfLost(then)
		return
	}

	// A server that was only removed can still hand the stream over, and an update of the placement may be needed for that.
	awaitsHandover := !entry.IsConverged() && !catalog.Stranded(entry)
	if lost := c.backend.CheckLost(entry.Group); lost != nil && !awaitsHandover {
		c.refuse(lost)
		return
	}
	then(false)
}

// deleteIfLost frees the name of the request's stream if its only replica is lost. The stream is shelved, so it can return with its volume.
func (c *call) deleteIfLost(then func(deleted bool)) {
	entry := c.backend.Catalog().Stream(c.account, c.stream)
	if entry == nil || !c.api.clustered() || c.backend.CheckLost(entry.Group) == nil {
		then(false)
		return
	}
	if entry.IsConverged() { // its server runs on an old volume, and a deletion would reach the newer one too
		then(false)
		return
	}
	c.backend.ConfirmLost(entry, func(lost bool) {
		if !lost {
			then(c.backend.Catalog().ByGroup(entry.Group) == nil) // a concurrent request may have been faster
			return
		}
		removal := meta.Delete(entry)
		if c.backend.Catalog().Stranded(entry) {
			removal = meta.Shelve(entry, c.restoring)
		}
		c.propose(meta.Group, &removal, func(r *effect.Effect) {
			if r.Err != nil && !jsapi.CodeStreamNotFound.Is(r.Err) {
				c.refuse(r.Err)
				return
			}
			then(true)
		})
	})
}
