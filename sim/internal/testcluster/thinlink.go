package testcluster

import (
	"cmp"
	"slices"
	"time"

	"weir/sim/internal/network"
)

// shape returns the lowest bandwidth and the longest delay that faults give to any of the servers.
func (c *Cluster) shape(servers ...int) (shape network.Shape) {
	for _, f := range c.faults {
		if f.Kind != ThinLink || !slices.ContainsFunc(servers, f.hits) {
			continue
		}
		shape.Delay = max(shape.Delay, f.By)
		if f.BitsPerSecond > 0 {
			rate := max(f.BitsPerSecond/8, 1)
			shape.BytesPerSecond = min(cmp.Or(shape.BytesPerSecond, rate), rate)
		}
	}
	return shape
}

// overThinLink returns when n bytes of a client connection arrive that would arrive at the given time without a ThinLink.
func (c *Cluster) overThinLink(l *conn, at int64, n int) int64 {
	shape := c.shape(l.server)
	at = max(at, c.now+int64(shape.Delay))
	if shape.BytesPerSecond > 0 {
		at += int64(n) * int64(time.Second) / shape.BytesPerSecond
	}
	return at
}
