//go:build unix

package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
)

var (
	moveMiB  = flag.Int("move-mib", 0, "run TestImportMovesAClusterUnderLoad with this much data")
	moveFrom = flag.String("move-from", "nats-server", "the server of the cluster that it moves")
)

// movePatience bounds each stage of a move.
const movePatience = time.Hour

// TestImportMovesAClusterUnderLoad moves two accounts from three servers to three others. The import and a server of the target are
// killed on the way. It logs how long clients have paused.
func TestImportMovesAClusterUnderLoad(t *testing.T) {
	if *moveMiB == 0 {
		t.Skip("run make move")
	}
	old, target := startMoveCluster(t, *moveFrom), startMoveCluster(t, os.Args[0], "serve")
	tenants := []*tenant{{t: t, user: "app"}, {t: t, user: "other"}}
	for _, a := range tenants {
		a.connect(old)
		a.furnish(*moveMiB << 20 / len(tenants))
	}

	file := filepath.Join(t.TempDir(), "accounts")
	noError(t, os.WriteFile(file, []byte("APP --user app --password app\nOTHER --user other --password other"), 0o600))
	args := []string{"--from", old.URLs(), "--to", target.URLs(), "--accounts", file, "--system-user=sys", "--system-password=sys"}
	follow := func() *following {
		f := startFollowing(t, args...)
		f.limit = movePatience
		return f.await("Caught up")
	}

	load, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for _, a := range tenants {
		clients.Go(func() { a.work(load) })
	}

	began := time.Now()
	f := follow()
	t.Logf("caught up with %d MiB after %v:\n%s", *moveMiB, time.Since(began), f.out)
	f.kill()
	target.Servers[0].Kill()
	noError(t, target.Servers[0].Start())
	noError(t, target.AwaitHealthy(t.Context()))
	f = follow()

	paused := time.Now()
	stop()
	clients.Wait()
	f.word().await("Clients may switch")
	for _, a := range tenants {
		a.connect(target)
		must(a.js.Publish(t.Context(), "LOG.filler", nil))(t)
	}
	t.Logf("clients paused for %v:\n%s", time.Since(paused), f.out)

	if out, code := command(t, append([]string{"import"}, args...)...); code != 0 {
		t.Errorf("the comparison of all messages ends with %d:\n%s", code, out)
	}
	for _, a := range tenants {
		a.verify()
		t.Logf("%s: %d acknowledged publishes in %v, %d finished jobs and events", a.user, a.publishes, paused.Sub(began), len(a.finished))
	}
}

func startMoveCluster(t *testing.T, command ...string) *testbed.Cluster {
	var addresses []testbed.Addresses
	for range 3 {
		port := ports(t, 3)
		addresses = append(addresses, testbed.Addresses{Client: testbed.Loopback(port), Route: testbed.Loopback(port + 1), Monitor: testbed.Loopback(port + 2)})
	}
	c := must(testbed.New(testbed.Options{
		Nodes: 3, Dir: t.TempDir(), Addresses: addresses, Command: command, Env: []string{asCommand + "=1"},
		Accounts: "OTHER { jetstream: enabled, users: [{user: other, password: other}] }",
	}))(t)
	t.Cleanup(c.KillAll)
	noError(t, c.StartAll())
	noError(t, c.AwaitHealthy(t.Context()))
	return c
}

// tenant is the application of one account, with what the servers have confirmed to it.
type tenant struct {
	t    *testing.T
	user string
	js   jetstream.JetStream

	publishes int
	// owed has the acknowledged messages for which no ack was sent, finished those whose ack was confirmed.
	owed, finished map[string]bool
	revisions      map[string]uint64
}

func (a *tenant) connect(c *testbed.Cluster) {
	nc := must(nats.Connect(c.URLs(), nats.UserInfo(a.user, a.user)))(a.t)
	a.t.Cleanup(nc.Close)
	a.js = must(jetstream.New(nc, jetstream.WithDefaultTimeout(patience), jetstream.WithPublishAsyncTimeout(patience)))(a.t)
}

func (a *tenant) furnish(bytes int) {
	a.owed, a.finished, a.revisions = map[string]bool{}, map[string]bool{}, map[string]uint64{}
	for _, config := range []jetstream.StreamConfig{{Name: "LOG"}, {Name: "JOBS", Retention: jetstream.WorkQueuePolicy}, {Name: "KEYS", MaxMsgsPerSubject: 1}} {
		config.Subjects, config.Replicas = []string{config.Name + ".*"}, 3
		awaitCondition(a.t, func(ctx context.Context) error {
			stream, err := a.js.CreateStream(ctx, config)
			if err == nil {
				_, err = stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c", FilterSubject: config.Name + ".work"})
			}
			return err
		})
	}

	const size, batch = 16 << 10, 128
	for range bytes / size / batch {
		var acks []jetstream.PubAckFuture
		for range batch {
			payload := make([]byte, size)
			must(rand.Read(payload))(a.t)
			acks = append(acks, must(a.js.PublishAsync("LOG.filler", payload))(a.t))
		}
		for _, ack := range acks {
			select {
			case <-ack.Ok():
			case err := <-ack.Err():
				a.t.Fatal(err)
			}
		}
	}
}

// work publishes, overwrites keys, and finishes most of what it has published, until load ends.
func (a *tenant) work(load context.Context) {
	for n := 0; testbed.Sleep(load, 10*time.Millisecond); n++ {
		key := fmt.Sprint("KEYS.", n*n%101)
		if ack, err := a.js.Publish(a.t.Context(), key, nil); err == nil {
			a.revisions[key] = ack.Sequence
			a.publishes++
		}

		for _, stream := range []string{"LOG", "JOBS"} {
			id := fmt.Sprint(stream, n)
			if _, err := a.js.Publish(a.t.Context(), stream+".work", []byte(id), jetstream.WithMsgID(id)); err == nil {
				a.owed[id] = true
				a.publishes++
			}
			if n%10 == 9 {
				_, _ = a.finish(stream, 9) // what fails stays owed
			}
		}
	}
}

// finish acknowledges up to n messages, and returns how many there were.
func (a *tenant) finish(stream string, n int) (taken int, err error) {
	consumer, err := a.js.Consumer(a.t.Context(), stream, "c")
	if err != nil {
		return 0, err
	}
	batch, err := consumer.Fetch(n, jetstream.FetchMaxWait(3*time.Second))
	if err != nil {
		return 0, err
	}

	for m := range batch.Messages() {
		taken++
		id := string(m.Data())
		if a.finished[id] {
			a.t.Errorf("%s: %s was finished, and runs again", a.user, id)
		}
		delete(a.owed, id)

		ctx, cancel := context.WithTimeout(a.t.Context(), patience)
		a.finished[id] = m.DoubleAck(ctx) == nil
		cancel()
	}
	return taken, batch.Error()
}

func (a *tenant) verify() {
	for _, stream := range []string{"LOG", "JOBS"} {
		for taken := 1; taken > 0; {
			taken = must(a.finish(stream, 100))(a.t)
		}
	}
	if len(a.owed) > 0 || len(a.finished) == 0 {
		a.t.Errorf("%s: %d are finished, and these are lost: %v", a.user, len(a.finished), a.owed)
	}

	keys := must(a.js.Stream(a.t.Context(), "KEYS"))(a.t)
	for key, revision := range a.revisions {
		if m := must(keys.GetLastMsgForSubject(a.t.Context(), key))(a.t); m.Sequence < revision {
			a.t.Errorf("%s: %s has revision %d, want %d", a.user, key, m.Sequence, revision)
		}
	}
}
