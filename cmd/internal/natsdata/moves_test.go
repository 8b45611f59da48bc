//go:build unix

package natsdata

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"weir/node/admin/importer"
	"weir/spec/gate"
	"weir/spec/natsserver"
	"weir/spec/testseed"
)

// drained is a work queue that copies the origin, and has finished all its jobs.
const drained = "DRAINED"

// TestMovedDataGoesOn moves a random history in every way. Then the same clients use each copy and the original, and must see the same.
func TestMovedDataGoesOn(t *testing.T) {
	gate.Only(t, "starts servers on the disk")
	seed, dir := testseed.Get(), t.TempDir()
	old, stop := startReference(t, dir)
	h := history{client: old, Rand: rand.New(rand.NewPCG(seed, 0)), minor: 15}
	h.createAll()
	h.create(drained, object{"retention": "workqueue", "sources": []object{{"name": origin}}})
	h.addReader(drained)
	for range 60 {
		h.publish(pick(&h, h.streams...))
		h.remove(pick(&h, h.streams...))
		h.changeBuckets()
	}
	h.finishJobs()
	stop()

	// The positions in sources are written only now and then, so a kill can leave none.
	adopted := t.TempDir()
	check(t, os.CopyFS(adopted, os.DirFS(dir)))
	check(t, os.Remove(filepath.Join(adopted, "jetstream/$G/streams", drained, "sources.db")))

	old, _ = startReference(t, dir)
	back, _ := startReference(t, t.TempDir())
	moved := map[string]client{
		"adopt": startWeir(t, adopted, "adopt: true"), "import": startWeir(t, t.TempDir(), ""), "follow": startWeir(t, t.TempDir(), ""), "back": back,
	}
	between := func(from, to client) []*importer.Options {
		return []*importer.Options{{From: from.Conn, To: to.Conn, Out: t.Output()}}
	}
	now := make(chan struct{})
	close(now)
	check(t, importer.Run(t.Context(), between(old, moved["import"]), t.Output()))
	check(t, importer.Follow(t.Context(), &importer.Following{Accounts: between(old, moved["follow"]), Switch: now, Idle: 1, Out: t.Output()}))
	check(t, importer.Run(t.Context(), between(moved["adopt"], back), t.Output()))

	want := old.goOn(seed)
	for way, c := range moved {
		if diff := cmp.Diff(want, c.goOn(seed)); diff != "" {
			t.Errorf("seed %d, -original +%s:\n%s", seed, way, diff)
		}
	}
}

func startReference(t *testing.T, dir string) (_ client, stop func()) {
	server := natsserver.Start(t, natsserver.Options{JetStream: true, StoreDir: dir})
	return connect(t, server.URL(), true), func() { check(t, server.Stop()) }
}

func (c client) addReader(stream string) {
	config := object{"durable_name": "reader", "ack_policy": "explicit", "ack_wait": never}
	c.must("CONSUMER.DURABLE.CREATE."+stream+".reader", object{"stream_name": stream, "config": config}, nil)
}

func (c client) state(stream string) jetstream.StreamState {
	var info jetstream.StreamInfo
	c.must("STREAM.INFO."+stream, nil, &info)
	return info.State
}

// finishJobs empties the drained queue up to a new message of the origin, and describes the jobs.
func (c client) finishJobs() (jobs []string) {
	mark := c.flushCopies()
	for subject := ""; subject != mark; {
		m, err := c.Request("$JS.API.CONSUMER.MSG.NEXT."+drained+".reader", nil, patience)
		check(c.t, err)
		check(c.t, m.AckSync(nats.AckWait(patience)))
		subject = m.Subject
		jobs = append(jobs, fmt.Sprintf("job %s %x", subject, crc32.ChecksumIEEE(m.Data)))
	}

	// nats-server answers an ack before it removes the job.
	for deadline := time.Now().Add(patience); c.state(drained).Msgs > 0; {
		if time.Now().After(deadline) {
			c.t.Fatal("finished jobs stay in the queue")
		}
	}
	return jobs
}

// goOn publishes, consumes, and changes keys and objects as the seed says. It returns what clients see meanwhile.
func (c client) goOn(seed uint64) (seen []string) {
	h := history{client: c, Rand: rand.New(rand.NewPCG(seed, 1))}
	js, err := c.JetStream(nats.MaxWait(patience))
	check(c.t, err)
	h.bucket, err = js.KeyValue("B")
	check(c.t, err)
	h.objects, err = js.ObjectStore("O")
	check(c.t, err)

	for range 3 {
		seen = append(seen, h.readBuckets()...)
		for range 8 {
			h.changeBuckets()
			h.publish(&written{name: pick(&h, origin, "LIMITS", "ROLLUP", "QUEUE")})
		}
		seen = append(seen, h.finishJobs()...)
	}

	for _, name := range c.streams() {
		state := c.state(name)
		seen = append(seen, fmt.Sprintf("%s has %d messages up to %d", name, state.Msgs, state.LastSeq))
	}
	return append(seen, h.readBuckets()...)
}

// readBuckets describes the history of each key and the content of each object. It updates each key at the revision that it has read.
func (h *history) readBuckets() (seen []string) {
	for i := range bucketKeys {
		key := fmt.Sprint("k", i)
		entries, err := h.bucket.History(key)
		if !errors.Is(err, nats.ErrKeyNotFound) {
			check(h.t, err)
		}
		var revision uint64
		for _, e := range entries {
			revision = e.Revision()
			seen = append(seen, fmt.Sprintf("key %s %d %v %x", key, revision, e.Operation(), crc32.ChecksumIEEE(e.Value())))
		}
		_, err = h.bucket.Update(key, bytes.Repeat([]byte("u"), i), revision)
		check(h.t, err)

		content, err := h.objects.GetBytes(key)
		seen = append(seen, fmt.Sprintf("object %s %x %v", key, crc32.ChecksumIEEE(content), err))
	}
	return seen
}
