//go:build unix

package torture

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/record"
	"weir/cmd/internal/servertest/testbed"
)

// The bucket that all clients of the key-value interface share.
const (
	bucketName = "B"
	bucketKeys = 12
)

var bucket = target{name: "KV_" + bucketName, prefix: "$KV." + bucketName, keys: bucketKeys}

// keyValuer works on the bucket until the load ends.
func (c *client) keyValuer(ctx context.Context) {
	var kv jetstream.KeyValue
	for ctx.Err() == nil {
		if kv == nil {
			limit, cancel := context.WithTimeout(ctx, testbed.AnswerMax)
			bound, err := c.JS.KeyValue(limit, bucketName)
			cancel()
			if err != nil {
				c.think()
				continue
			}
			kv = bound
		}
		before := c.JS.Conn()
		err := c.keyValue(kv)
		answered := record.Known(err) || errors.Is(err, jetstream.ErrKeyNotFound)
		if c.refresh(!answered) != nil {
			return
		}
		if c.JS.Conn() != before {
			kv = nil
		}
		c.think()
	}
}

// keyValue carries out one operation.
func (c *client) keyValue(kv jetstream.KeyValue) error {
	ctx, cancel := c.limit()
	defer cancel()

	n, padding := c.rng.IntN(bucketKeys), c.rng.IntN(100)
	key, subject := fmt.Sprintf("k%d", n), bucket.subject(n)
	switch c.rng.IntN(12) {
	case 0, 1, 2:
		return c.Put(ctx, kv, key, padding)
	case 3, 4:
		revision := c.run.tally.last(bucket.name, subject)
		if outdated := c.rng.IntN(6) == 0; outdated {
			revision -= min(revision, c.rng.Uint64N(4))
		}
		return c.Update(ctx, kv, key, revision, padding)
	case 5:
		return c.Create(ctx, kv, key, padding)
	case 6:
		return c.Delete(ctx, kv, key, c.rng.IntN(3) == 0)
	case 7:
		return c.GetLast(ctx, bucket.name, subject, c.rng.IntN(2) == 0)
	default:
		return c.Get(ctx, kv, key)
	}
}
