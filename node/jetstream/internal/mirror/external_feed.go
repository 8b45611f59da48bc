package mirror

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"weir/model/command"
	"weir/model/consumer"
	"weir/model/meta"
)

// A copy in another account or domain reads an origin with limits retention through an ephemeral consumer without acks. With interest
// retention it would lose messages whenever it is cut off. So the origin replaces that consumer by the durable one that the copy asks for
// when it connects again, which it does once the heartbeats have stopped.

// unclaimedFeedLife is how long such a durable consumer waits for a copy that was not subscribed. That may be about to subscribe or to
// connect again, or it may be gone, and would never delete it.
const unclaimedFeedLife = time.Minute

// makeExternalFeedsDurable replaces the ephemeral consumers of copies in a stream that has interest retention, or is about to.
func (c *Copier) makeExternalFeedsDurable(entry *meta.Stream) {
	var ephemeral []*consumer.State
	for _, state := range c.env.Stream(entry.Group).Consumers() {
		if config := state.Config(); config.Direct && config.Sourcing && strings.Contains(config.Name, "-") {
			ephemeral = append(ephemeral, state)
		}
	}
	// Each connection of a copy leaves one behind for a while. The newest says what it wants.
	slices.SortFunc(ephemeral, func(a, b *consumer.State) int { return cmp.Compare(b.ID(), a.ID()) })
	replaced := map[string]bool{}
	for _, state := range ephemeral {
		name := state.Name()[:strings.LastIndexByte(state.Name(), '-')] // the API has made it unique
		if !replaced[name] {
			replaced[name] = true
			c.putExternalFeed(entry, name, state)
		}
		c.deleteFeed(entry.Group, state)
	}
}

// putExternalFeed makes the named durable consumer hold what an ephemeral one selects.
func (c *Copier) putExternalFeed(entry *meta.Stream, name string, ephemeral *consumer.State) {
	wanted := ephemeral.Config()
	subscribed := c.env.HasInterest(entry.Group, wanted.DeliverSubject)
	existing := c.env.Stream(entry.Group).ConsumerByName(name)
	switch {
	case existing == nil:
		config := wanted.Clone()
		config.Name = name
		config.MakeDurableForSourcing()
		config.DeliverSubject += "_" // the copy subscribes to a new subject
		life := unclaimedFeedLife
		if subscribed {
			life = 0
		}
		c.putConsumer(entry, command.Upsert, config, life, nil)
	case subscribed && existing.Config().Sourcing:
		// It is left from an earlier time with interest retention, and the copy may have changed since.
		config := existing.Config().Clone()
		config.FilterSubject = wanted.FilterSubject
		config.FilterSubjects = wanted.FilterSubjects
		action := command.Upsert
		if config.Refilters(existing.Config()) {
			action = command.Refilter
			config.DeliverPolicy, config.OptStartSeq, config.OptStartTime = wanted.DeliverPolicy, wanted.OptStartSeq, wanted.OptStartTime
		}
		c.putConsumer(entry, action, config, 0, nil)
	}
}
