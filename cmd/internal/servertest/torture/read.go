//go:build unix

package torture

import "context"

// someSequence draws a sequence of the stream, often one near its end.
func (c *client) someSequence(t *target) uint64 {
	newest := c.run.tally.last(t.name, "")
	if c.rng.IntN(2) == 0 {
		return max(1, newest+2-min(newest, uint64(c.rng.IntN(20))))
	}
	return 1 + c.rng.Uint64N(newest+2)
}

// info reads the state of the stream, and notes who leads it.
func (c *client) info(ctx context.Context, t *target) error {
	info, err := c.Info(ctx, t.name)
	if info.Cluster != nil && info.Cluster.Leader != "" {
		c.run.leaders.note(t.name, info.Cluster.Leader)
	}
	return err
}

// reader reads until the load ends.
func (c *client) reader(ctx context.Context, t *target) {
	for ctx.Err() == nil {
		if c.refresh(c.read(t) != nil) != nil {
			return
		}
		c.think()
	}
}

// read reads something.
func (c *client) read(t *target) error {
	ctx, cancel := c.limit()
	defer cancel()

	direct := c.rng.IntN(2) == 0
	switch c.rng.IntN(10) {
	case 0:
		return c.info(ctx, t)
	case 1, 2, 3:
		return c.GetSeq(ctx, t.name, c.someSequence(t), direct)
	case 4:
		return c.GetLast(ctx, t.name, t.prefix+".>", false)
	default:
		return c.GetLast(ctx, t.name, t.subject(c.rng.IntN(t.keys)), direct)
	}
}
