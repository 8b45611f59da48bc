package record

import (
	"context"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/linearizability/history"
)

// beginKey records a request about a key as one about the subject in the bucket's stream.
func (c *Client) beginKey(kind history.Kind, kv jetstream.KeyValue, key string) *Op {
	return c.Begin(history.Record{Kind: kind, Stream: "KV_" + kv.Bucket(), Subject: "$KV." + kv.Bucket() + "." + key})
}

// Put writes a key. padding is as in Message.
func (c *Client) Put(ctx context.Context, kv jetstream.KeyValue, key string, padding int) error {
	op := c.beginKey(history.Publish, kv, key)
	revision, err := kv.Put(ctx, key, Payload(op.ID, padding))
	return c.endPublish(op, &jetstream.PubAck{Sequence: revision}, err)
}

// Create writes a key unless it has a value.
func (c *Client) Create(ctx context.Context, kv jetstream.KeyValue, key string, padding int) error {
	op := c.beginKey(history.Publish, kv, key)
	op.CreatesKey = true

	revision, err := kv.Create(ctx, key, Payload(op.ID, padding))
	return c.endPublish(op, &jetstream.PubAck{Sequence: revision}, err)
}

// Update writes a key if it has the expected revision.
func (c *Client) Update(ctx context.Context, kv jetstream.KeyValue, key string, expected uint64, padding int) error {
	op := c.beginKey(history.Publish, kv, key)
	op.ExpectSubject = history.Expected{Set: true, Seq: expected}

	revision, err := kv.Update(ctx, key, Payload(op.ID, padding), expected)
	return c.endPublish(op, &jetstream.PubAck{Sequence: revision}, err)
}

// Delete deletes or purges a key. It publishes the marker itself, because nats.go hides the marker's sequence.
func (c *Client) Delete(ctx context.Context, kv jetstream.KeyValue, key string, purge bool) error {
	op := c.beginKey(history.Publish, kv, key)
	op.DeletesKey, op.Overdraft, op.Rollup = true, true, purge

	marker := nats.NewMsg(op.Subject)
	marker.Header.Set(valueHeader, string(Payload(op.ID, 0)))
	marker.Header.Set("KV-Operation", "DEL")
	if purge {
		marker.Header.Set("KV-Operation", "PURGE")
		marker.Header.Set(jetstream.MsgRollup, jetstream.MsgRollupSubject)
	}

	ack, err := c.JS.PublishMsg(ctx, marker)
	return c.endPublish(op, ack, err)
}

// Get reads a key. jetstream.ErrKeyNotFound leaves the outcome open: it stands for no message as well as for any delete marker.
func (c *Client) Get(ctx context.Context, kv jetstream.KeyValue, key string) error {
	op := c.beginKey(history.GetLast, kv, key)

	entry, err := kv.Get(ctx, key)
	if err == nil {
		op.Seq, op.Value, op.Time = entry.Revision(), Value(entry.Value()), entry.Created().UnixNano()
	}
	return c.End(op, err)
}
