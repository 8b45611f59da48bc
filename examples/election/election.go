// Package election elects one leader among the instances of a program, with a lease in a Key-Value bucket.
//
// The leader is the instance that has created a key with a TTL. It renews the key with updates. If it dies, the key expires, and another
// instance creates the key anew. A leader that stops in good order deletes the key, so that its successor need not wait.
package election

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	key = "leader"

	// TTL is how long the key of a dead leader keeps the others out. It leaves time to renew after a failover of the servers.
	TTL = 10 * time.Second
	// interval is the pause between two requests, and the timeout of each.
	interval = TTL / 5
	// margin is how long before the key can expire a leader gives up. It must cover the time that the leader's work takes to stop, and the
	// differences between the clocks of the servers.
	margin = TTL / 5
)

// CreateBucket creates the bucket for an election, or opens it if it exists.
func CreateBucket(ctx context.Context, js jetstream.JetStream, name string) (jetstream.KeyValue, error) {
	return js.CreateKeyValue(ctx, jetstream.KeyValueConfig{
		Bucket:         name,
		Replicas:       3,
		LimitMarkerTTL: time.Second,                                // allows keys to have TTLs
		Metadata:       map[string]string{"weir.keep_ttl": "true"}, // without this, the first renewal would remove the TTL
	})
}

// Campaign takes part in the election until ctx ends. Each instance needs a name of its own.
//
// Whenever this instance is elected, Campaign calls lead, which must return promptly when its context ends. The fencing token is higher for
// each new leader. A process can be paused beyond the end of its lease, so whatever the leader writes to should refuse older tokens.
func Campaign(ctx context.Context, bucket jetstream.KeyValue, name string, lead func(ctx context.Context, token uint64)) {
	for ctx.Err() == nil {
		l := lease{bucket: bucket, holder: name}
		if err := l.acquire(ctx); err != nil {
			slog.Debug("not elected", "name", name, "reason", err)
		} else {
			l.hold(ctx, lead)
			l.release(ctx)
		}
		pause(ctx)
	}
}

// lease is one instance's claim to the key.
type lease struct {
	bucket   jetstream.KeyValue
	holder   string
	revision uint64
	// safeUntil counts from when the last acknowledged write was sent, because the server may have started the TTL long before its answer came.
	safeUntil time.Time
}

func (l *lease) acquire(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, interval)
	defer cancel()

	l.safeUntil = time.Now().Add(TTL - margin)
	l.revision, err = l.bucket.Create(ctx, key, []byte(l.holder), jetstream.KeyTTL(TTL))
	return err
}

// hold runs lead and renews the lease, until lead returns or the lease is no longer safe.
func (l *lease) hold(ctx context.Context, lead func(context.Context, uint64)) {
	ctx, resign := context.WithCancel(ctx)
	defer resign()
	expiry := time.AfterFunc(time.Until(l.safeUntil), resign)
	defer expiry.Stop()

	var work sync.WaitGroup
	token := l.revision
	work.Go(func() {
		lead(ctx, token)
		resign()
	})

	for pause(ctx) {
		switch err := l.renew(ctx); {
		case errors.Is(err, errLost):
			resign()
		case err != nil:
			slog.Debug("lease not renewed", "name", l.holder, "reason", err)
		default:
			expiry.Reset(time.Until(l.safeUntil))
		}
	}
	work.Wait()
}

// errLost says that somebody has deleted or taken the key. The leader notices that only at its next renewal.
var errLost = errors.New("the key is gone or has another holder")

func (l *lease) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, interval)
	defer cancel()

	current, err := l.bucket.Get(ctx, key)
	switch {
	case errors.Is(err, jetstream.ErrKeyNotFound):
		return errLost
	case err != nil:
		return err
	case string(current.Value()) != l.holder:
		return errLost
	}
	// An earlier renewal may have been stored although its answer was lost.
	l.revision = current.Revision()

	sentAt := time.Now()
	revision, err := l.bucket.Update(ctx, key, []byte(l.holder), l.revision)
	if err != nil {
		return err
	}
	l.revision = revision
	l.safeUntil = sentAt.Add(TTL - margin)
	return nil
}

// release deletes the key, even if ctx has ended. The leader's work must have stopped. If the delete fails, the key expires.
func (l *lease) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), interval)
	defer cancel()

	// Without the revision, this could delete the key of a successor.
	if err := l.bucket.Delete(ctx, key, jetstream.LastRevision(l.revision)); err != nil {
		slog.Debug("lease not released", "name", l.holder, "reason", err)
	}
}

// pause waits for one interval. It returns false if ctx ends first.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(interval):
		return true
	}
}
