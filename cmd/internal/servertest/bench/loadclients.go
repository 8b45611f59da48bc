//go:build unix

package bench

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// loadClient is one connection of a load. It keeps a window of requests in flight, or consumes, and holds pace with its partner.
type loadClient struct {
	conn *rawConn
	// done counts the answers or deliveries.
	done atomic.Int64
	// partner is the client whose limit depends on done, or nil.
	partner *loadClient

	// The remaining fields are for a client that makes requests.
	requests [][]byte // sent in rotation
	window   int64
	// limit returns how many requests the partner's progress allows in all. It is nil if the client need not wait for its partner.
	limit func() int64
	// settled reports whether the partner has finished what so many requests have caused. It may be nil.
	settled  func(sent int64) bool
	sent     int64
	out      []byte
	progress chan struct{} // holds a token if done has grown here or at the partner
}

func newLoadClient(conn *rawConn) *loadClient {
	c := &loadClient{conn: conn, progress: make(chan struct{}, 1)}
	conn.caughtUp = func() {
		c.notify()
		if c.partner != nil {
			c.partner.notify()
		}
	}
	return c
}

func (c *loadClient) notify() {
	select {
	case c.progress <- struct{}{}:
	default:
	}
}

// countAnswers receives until the connection fails.
func (c *loadClient) countAnswers() error {
	var m rawMessage
	for {
		if err := c.conn.receive(&m); err != nil {
			return err
		}
		c.done.Add(1)
	}
}

// request keeps the window full until stop is closed, and then waits for the end of all that it has begun.
func (c *loadClient) request(ctx context.Context, stop <-chan struct{}) error {
	for {
		if stop != nil {
			if err := c.fillWindow(); err != nil {
				return err
			}
		} else if c.done.Load() >= c.sent && (c.settled == nil || c.settled(c.sent)) {
			return nil
		}

		select {
		case <-c.progress:
		case <-stop:
			stop = nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// fillWindow sends what the window and the partner allow, if that is at least a quarter of the window. Smaller writes would cost the
// client too much.
func (c *loadClient) fillWindow() error {
	end := c.done.Load() + c.window
	if c.limit != nil {
		end = min(end, c.limit())
	}
	if end-c.sent < c.window/4 {
		return nil
	}

	c.out = c.out[:0]
	for ; c.sent < end; c.sent++ {
		c.out = append(c.out, c.requests[c.sent%int64(len(c.requests))]...)
	}
	_, err := c.conn.Write(c.out)
	return err
}

// pullBatch is how many messages a consumer asks for. Like Consume of nats.go, it asks again when half of them have come.
const pullBatch = 500

// consume pulls and acks until the connection fails. inboxes are the subscriptions of the connection, one for each stream.
func (c *loadClient) consume(streams, inboxes []string) error {
	pull := func(i, batch int) []byte {
		body := fmt.Appendf(nil, `{"batch":%d,"expires":%d}`, batch, sampleMax)
		return appendPublish(nil, "$JS.API.CONSUMER.MSG.NEXT."+streams[i]+"."+loadConsumer, inboxes[i], body)
	}
	refills := make([][]byte, len(streams))
	for i := range streams {
		c.conn.replies = append(c.conn.replies, pull(i, pullBatch)...)
		refills[i] = pull(i, pullBatch/2)
	}

	received := make([]int, len(streams))
	var m rawMessage
	for {
		if err := c.conn.receive(&m); err != nil {
			return err
		}
		c.conn.ack(&m)
		c.done.Add(1)
		if received[m.sid]++; received[m.sid]%(pullBatch/2) == 0 {
			c.conn.replies = append(c.conn.replies, refills[m.sid]...)
		}
	}
}

// smallClientPause is the time between two publishes of the small client.
const smallClientPause = 2 * time.Millisecond

// timePublishes sends a publish and waits for its PubAck, at least once and then until stop is closed. It returns the waits.
func timePublishes(conn *rawConn, publish []byte, stop <-chan struct{}) (waits []time.Duration, err error) {
	var m rawMessage
	for {
		began := time.Now()
		conn.replies = append(conn.replies, publish...)
		if err := conn.receive(&m); err != nil {
			return nil, err
		}
		waits = append(waits, time.Since(began))

		select {
		case <-stop:
			return waits, nil
		case <-time.After(smallClientPause):
		}
	}
}
