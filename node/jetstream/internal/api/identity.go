package api

import (
	"strconv"

	"weir/model/meta"
)

// identify makes the response tell a copy in another account or domain which incarnation of a stream it reads.
func (c *call) identify(entry *meta.Stream) {
	c.identity = c.backend.Identity(entry)

	s, ok := c.backend.Stream(entry.Group)
	if !ok || !c.wantsShared {
		return
	}
	// A restore before rules.SourcesKeepHistory has left no record of where its archive ended.
	if epoch := s.Epoch(); epoch.ID != 0 || epoch.Shared != 0 || !entry.WasRestored() {
		c.shared = strconv.FormatUint(epoch.Shared, 10)
	}
}
