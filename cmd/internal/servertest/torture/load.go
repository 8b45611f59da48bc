//go:build unix

package torture

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
)

// How many clients there are of each kind, besides one probe and one sentry per server.
const (
	publishers = 4
	stormers   = 2
	readers    = 3
	keyValuers = 4
	watchers   = 2
	followers  = 2
	perDurable = 3
)

// duplicateWindow is the window of all streams of the run. The judge relies on half of it, which is longer than any run looks back.
const duplicateWindow = 2 * time.Hour

// load is all clients.
type load struct {
	run   *run
	admin *client
	// work ends the load; finish ends the clients that keep running until they have seen everything.
	work, finish             context.Context
	stopWorking, stopLooking context.CancelFunc
	working, looking         sync.WaitGroup

	mu    sync.Mutex
	small []smallStream
}

// setUp creates streams, bucket and consumers.
func (r *run) setUp(ctx context.Context) (*load, error) {
	l := &load{run: r, admin: r.newClient("admin", 0)}
	if err := l.admin.connect(); err != nil {
		return nil, err
	}
	replicas := r.options.usual()
	limit, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	err := testbed.Retry(limit, func(ctx context.Context) error {
		_, err := l.admin.CreateStream(ctx, jetstream.StreamConfig{
			Name: mainStream, Subjects: []string{mainPrefix + ".>"}, Replicas: r.options.most(), Duplicates: duplicateWindow, AllowDirect: true,
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	err = testbed.Retry(limit, func(ctx context.Context) error {
		_, err := l.admin.JS.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: bucketName, History: 1, Replicas: replicas})
		return err
	})
	if err != nil {
		return nil, err
	}
	for i := range r.options.Cluster.Nodes {
		q := quiet(i)
		err = testbed.Retry(limit, func(ctx context.Context) error {
			_, err := l.admin.CreateStream(ctx, jetstream.StreamConfig{
				Name: q.name, Subjects: []string{q.prefix + ".>"}, Replicas: replicas, Duplicates: duplicateWindow, AllowDirect: true,
			})
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for i := range consumers {
		err = testbed.Retry(limit, func(ctx context.Context) error {
			_, err := l.admin.JS.CreateConsumer(ctx, mainStream, consumerConfig(&consumers[i]))
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	l.work, l.stopWorking = context.WithCancel(context.Background())
	l.finish, l.stopLooking = context.WithCancel(context.Background())
	return l, nil
}

// steadyStreams are the streams that exist from the beginning to the end.
func (o *Options) steadyStreams() []string {
	all := []string{mainStream, bucket.name}
	for i := range o.Cluster.Nodes {
		all = append(all, quiet(i).name)
	}
	return all
}

// steadyReplicas returns the same streams with their numbers of replicas.
func (o *Options) steadyReplicas() []testbed.Stream {
	var all []testbed.Stream
	for _, name := range o.steadyStreams() {
		replicas := o.usual()
		if name == mainStream {
			replicas = o.most()
		}
		all = append(all, testbed.Stream{Name: name, Replicas: replicas})
	}
	return all
}

// usual is how many replicas streams have, most how many the main stream has.
func (o *Options) usual() int { return min(3, o.Cluster.Nodes) }

func (o *Options) most() int { return min(5, o.Cluster.Nodes) }

// start lets all clients begin.
func (l *load) start() {
	main := &target{name: mainStream, prefix: mainPrefix, keys: mainKeys}
	begin := func(group *sync.WaitGroup, name string, home int, work func(c *client)) {
		c := l.run.newClient(name, home)
		group.Go(func() {
			defer c.Close()
			if err := c.connect(); err != nil {
				l.run.wrong("%s cannot connect: %v", name, err)
				return
			}
			work(c)
		})
	}
	for i := range publishers {
		begin(&l.working, fmt.Sprintf("publisher-%d", i), i, func(c *client) { c.publisher(l.work, main) })
	}
	for i := range stormers {
		begin(&l.working, fmt.Sprintf("stormer-%d", i), i, func(c *client) { c.stormer(l.work, main) })
	}
	for i := range l.run.options.Cluster.Nodes {
		begin(&l.working, fmt.Sprintf("probe-%d", i), i, func(c *client) { c.prober(l.work, main) })
		begin(&l.working, fmt.Sprintf("sentry-%d", i), i, func(c *client) { c.sentry(l.work, main) })
	}
	for i := range readers {
		begin(&l.working, fmt.Sprintf("reader-%d", i), i, func(c *client) { c.reader(l.work, main) })
	}
	for i := range keyValuers {
		begin(&l.working, fmt.Sprintf("kv-%d", i), i, func(c *client) { c.keyValuer(l.work) })
	}
	begin(&l.working, "small", 0, func(c *client) { c.smallStreams(l) })
	for i := range watchers {
		begin(&l.looking, fmt.Sprintf("watcher-%d", i), i, func(c *client) { c.watcher(l.work, l.finish) })
	}
	for i := range followers {
		begin(&l.looking, fmt.Sprintf("follower-%d", i), i+1, func(c *client) { c.follower(l.work, l.finish, main) })
	}
	begin(&l.working, "lives", 1, func(c *client) { c.recreate(l.work) })
	for i := range consumers {
		for n := range perDurable {
			name := fmt.Sprintf("consumer-%s-%d", consumers[i].Name, n)
			begin(&l.looking, name, i+n, func(c *client) {
				c.pinned = n > 0 // a client partitioned along with a leader keeps sending it acks
				c.consumer(l.work, l.finish, i)
			})
		}
	}
}
