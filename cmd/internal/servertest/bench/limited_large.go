//go:build unix

package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
	"weir/node/monitor"
)

// These are the later phases of limitedWork: large messages, and a large index.

const (
	limitedLargePeak   = "memory-limit-large-peak"
	limitedKeysPeak    = "memory-limit-keys-peak"
	limitedCatchUpPeak = "memory-limit-catch-up-peak"
	limitedWarnedKeys  = "memory-limit-warned-keys"
	limitedWarnedPeak  = "memory-limit-warned-peak"

	// The numbers of large publishers and of keys, for each million of Options.Stored.
	largePublishers = 150
	longKeys        = 300_000

	largePayloadBytes = 1_000_000
	// longKeyBytes is the length of two UUIDs and a dot.
	longKeyBytes = 73
	// keysPerBatch are put between two looks at the problems.
	keysPerBatch = 5000
	// The follower misses missedValues of missedValueBytes, which is more than its leader keeps of the log.
	missedValues     = 220
	missedValueBytes = 100_000

	limitedBucket       = "keys"
	limitedBucketStream = "KV_" + limitedBucket
	limitedKeyPrefix    = "$KV." + limitedBucket + "."

	// ackPatience is how long a publisher waits for its PubAck. It may be paused for most of that time.
	ackPatience = time.Minute
)

// scaled returns a number that is given for a million of Options.Stored.
func (l *limitedLoad) scaled(number int) int {
	return max(int(int64(number)*int64(l.Stored)/1_000_000), 1)
}

// publishLargeAtOnce has many clients of one server each publish one large message at the same time.
func (l *limitedLoad) publishLargeAtOnce() error {
	clients := make([]jetstream.JetStream, l.scaled(largePublishers))
	for i := range clients {
		l.first = 0
		var err error
		if clients[i], err = l.jetStream(); err != nil {
			return err
		}
		defer clients[i].Conn().Close()
	}

	payload := make([]byte, largePayloadBytes)
	_, _ = rand.Read(payload) // never fails
	failures := make([]error, len(clients))
	var publishers sync.WaitGroup
	for i, js := range clients {
		publishers.Go(func() { failures[i] = l.publishOne(js, l.names[i%len(l.names)], payload) })
	}
	publishers.Wait()
	return errors.Join(failures...)
}

func (l *limitedLoad) publishOne(js jetstream.JetStream, subject string, payload []byte) error {
	ctx, cancel := context.WithTimeout(l.ctx, ackPatience)
	defer cancel()
	if _, err := js.Publish(ctx, subject, payload); err != nil {
		return fmt.Errorf("publish %d bytes to %s: %w", len(payload), subject, err)
	}
	return nil
}

// fillBucket puts many long keys into a new bucket. If all servers come to warn of their memory, it returns how many keys were stored by then,
// and the peak until then.
func (l *limitedLoad) fillBucket() (warning sample, err error) {
	js, err := l.jetStream()
	if err != nil {
		return nil, err
	}
	err = l.patiently(func() error {
		_, err := js.CreateKeyValue(l.attempt(), jetstream.KeyValueConfig{Bucket: limitedBucket, Replicas: l.Replicas})
		return err
	})
	if err == nil {
		_, err = l.leader(js, limitedBucketStream)
	}

	for stored, keys := 0, l.scaled(longKeys); stored < keys && err == nil; {
		batch := min(keysPerBatch, keys-stored)
		err = l.putLongKeys(js, batch)
		stored += batch
		if warning == nil && l.allWarn() {
			warning = sample{{work: limitedWarnedKeys, unit: "keys", value: float64(stored)}}
			if peak := l.peak.Load(); peak > 0 {
				warning = append(warning, megabytes(limitedWarnedPeak, float64(peak)))
			}
		}
	}
	return warning, err
}

// putLongKeys stores that many new keys. They are random, so that they share no prefix.
func (l *limitedLoad) putLongKeys(js jetstream.JetStream, keys int) error {
	key := func() string { return limitedKeyPrefix + (rand.Text() + rand.Text() + rand.Text())[:longKeyBytes] }
	for range keys - 1 {
		if err := js.Conn().Publish(key(), []byte("v")); err != nil {
			return err
		}
	}
	return l.publishOne(js, key(), []byte("v")) // the messages of a connection are stored in order
}

// allWarn reports whether every server lists the problem memory_short. The reference has no list of problems.
func (l *limitedLoad) allWarn() bool {
	return !slices.ContainsFunc(l.nodes, func(n *testbed.Server) bool {
		problems, err := n.Read(l.ctx, "/problemz")
		return err != nil || !strings.Contains(string(problems), string(monitor.ProblemMemoryShort))
	})
}

// catchUpOnBucket kills a follower of the bucket, lets it miss so much that it needs a snapshot, and waits until it has caught up.
func (l *limitedLoad) catchUpOnBucket() error {
	js, err := l.jetStream()
	if err != nil {
		return err
	}
	leader, err := l.leader(js, limitedBucketStream)
	if err != nil {
		return err
	}
	l.first = leader
	if js, err = l.jetStream(); err != nil {
		return err
	}

	follower := l.nodes[(leader+1)%len(l.nodes)]
	follower.Kill()
	value := make([]byte, missedValueBytes)
	_, _ = rand.Read(value) // never fails
	for range missedValues {
		if err := l.publishOne(js, limitedKeyPrefix+"busy", value); err != nil {
			return err
		}
	}

	if err := follower.Start(); err != nil {
		return err
	}
	if err := l.awaitHealthy(follower); err != nil {
		return err
	}
	_, err = l.leader(js, limitedBucketStream)
	return err
}
