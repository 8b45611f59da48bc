package mirror

import (
	"weir/model/jsapi"
	"weir/model/rules"
)

// A source whose filter or transforms are updated counts as a new one, and begins at the ack floor of its feed. Acknowledgements follow
// the copy, so the feed offers the last messages again. A restored origin offers all its messages again. The follower passes over those
// that the stream has (stream.Taken), and so acknowledges them. That knowledge is replicated with the position.

// awaitProposals holds back the followers of a stream until it is known what one that an update has ended has copied.
func (c *Copier) awaitProposals(ended *follower) {
	if ended.proposed > 0 {
		ended.awaited = true
		c.unsettled[ended.group]++
	}
}

// settled lets them go on.
func (c *Copier) settled(ended *follower) {
	if !ended.awaited {
		return
	}
	c.unsettled[ended.group]--
	if c.unsettled[ended.group] > 0 {
		return
	}

	delete(c.unsettled, ended.group)
	for i, f := range c.followers[ended.group] {
		if f.token == 0 && f.proposed == 0 {
			c.setAlarm(f, 1+stagger(i))
		}
	}
}

// hasFeed reports whether a source is copied through a consumer that its origin has made for it.
func (c *Copier) hasFeed(f *follower) bool {
	switch {
	case f.source == "" || f.config.Consumer != nil:
		return false
	case f.config.External != nil:
		return f.external != nil && f.external.consumer != ""
	}

	// A response can outlive its origin. Assuming a feed then loses nothing: the source only passes over what the stream has copied.
	origin := c.env.Entry(f.origin)
	return origin == nil || origin.Config.Retention != jsapi.LimitsRetention
}

// mustRewind reports whether a source that was added again has to begin like a new one. Its feed has served others meanwhile, and may hold
// messages before its position that it lacks. Going on would acknowledge these.
func (c *Copier) mustRewind(f *follower) bool {
	into := c.env.Stream(f.group)
	if !into.Version().Has(rules.SourcesKeepHistory) || !into.SourceRun(f.source).Returned {
		return false
	}
	copied := f.copied(into)
	return copied.Through > 0 && copied.Incarnation != formerIncarnation && c.hasFeed(f)
}
