package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/disk/memfs"
	"weir/model/meta"
	"weir/node"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/monitor"
	"weir/spec/gate"
)

const smallLimit = 32 << 20

func withSmallLimit(c *engine.Config) { c.MemoryBytes = smallLimit }

// memoryOf returns a part of weir_memory_bytes.
func (r *rig) memoryOf(part string) int64 {
	parts := source{r}.Snapshot(monitor.Want{Memory: true}).Memory
	return parts[slices.IndexFunc(parts, func(p monitor.MemoryPart) bool { return p.Name == part })].Bytes
}

// killAndLimit starts a server again under smallLimit. It returns the size of the blocks that recovery has left in memory.
func (r *rig) killAndLimit() (held int) {
	r.submitted = func(ops []event.Op) {
		for i := range ops {
			for _, w := range ops[i].Blocks {
				held += len(w.Bytes) + len(w.Payload)
			}
		}
	}
	r.disk, r.written, r.ops = r.disk.Crash(memfs.LoseAll, 1), nil, nil
	r.config.Boot++
	withSmallLimit(&r.config)
	r.start()

	r.submitted = nil
	return held + int(r.memoryOf("cache"))
}

func TestStartUnderALimitWritesBlocksWhileItReplays(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	const messages, size = 1000, 4000
	for _, streams := range []int{1, 100} {
		r := newRig(t, nil).withClient()
		var names []string
		for i := range streams {
			names = append(names, fmt.Sprint("S", i))
			r.mustAPI("STREAM.CREATE."+names[i], fmt.Sprintf(`{"name":%q}`, names[i]))
		}
		for range messages / 100 {
			r.burst(100, size, names...)
		}

		if held := r.killAndLimit(); held > messages*size/2 {
			t.Errorf("%d streams: the start has held %d of %d bytes", streams, held, messages*size)
		}
		r.withClient()
		for i := range messages {
			r.mustAPI("STREAM.MSG.GET."+names[i%streams], fmt.Sprintf(`{"seq":%d}`, 1+i/streams))
		}
	}
}

func TestInterruptedStartLosesNothing(t *testing.T) {
	const bursts, each = 5, 10
	r := newRig(t, withSmallLimit).withClient()
	r.mustAPI("STREAM.CREATE.S", `{"name":"S"}`)
	for range bursts {
		r.burst(each, 4000, "S")
	}
	r.disk = r.disk.Crash(memfs.LoseAll, 1)

	// Each start gets one step further than the last.
	for steps := 0; ; steps++ {
		remaining := steps
		options := r.storage
		options.Interrupted = interruption(func() error {
			if remaining--; remaining < 0 {
				return context.Canceled
			}
			return nil
		})
		env := node.Env{Clock: (*rigClock)(r), Network: (*rigNetwork)(r), Worker: (*rigWorker)(r), Disk: r.disk}
		_, err := node.New(env, node.Config{Engine: r.config, Storage: options, Dir: "data"})
		if err == nil && steps > bursts {
			break
		}
		if !errors.Is(err, context.Canceled) {
			t.Fatalf("a start that is interrupted after %d steps ends with: %v", steps, err)
		}
		if open := r.disk.OpenFiles(); open > 0 {
			t.Fatalf("a start that is interrupted after %d steps leaves %d files open", steps, open)
		}
	}

	r.killAndLimit()
	r.withClient()
	for seq := 1; seq <= bursts*each; seq++ {
		r.mustAPI("STREAM.MSG.GET.S", fmt.Sprintf(`{"seq":%d}`, seq))
	}
}

func TestLongReplayIsNotBlamedOnTheDisk(t *testing.T) {
	r := newRig(t, withSmallLimit).withClient()
	r.mustAPI("STREAM.CREATE.S", `{"name":"S"}`)
	r.burst(10, 4000, "S")

	r.storage.Interrupted = interruption(func() error {
		r.now.Mono += int64(time.Minute) // for each piece of the log
		return nil
	})
	r.logged = func(line event.LogLine) {
		if strings.Contains(line.Text, "The disk") {
			t.Errorf("the log says: %s", line.Text)
		}
	}
	r.killAndLimit()
}

func TestStartUnderALimitReplaysTheNewestStreamWithoutALeader(t *testing.T) {
	const messages, size = 100, 10_000
	c := newCluster(t, 3)
	c.create("S", 3)
	for range messages {
		c.expect(0, "S", strings.Repeat("x", size), `"seq"`)
	}

	for i, r := range c.rigs {
		held := r.killAndLimit()
		if replica := r.replica(meta.FirstGroup); replica == nil || replica.Applied().Index < messages {
			t.Fatalf("server %d has not replayed the stream", i)
		}
		if held += int(r.memoryOf("log_tails")); held > messages*size/4 {
			t.Errorf("server %d has held %d of %d bytes", i, held, messages*size)
		}
	}
}

// The log would hold the entries twice in memory, and append them in one piece.
func TestErasureCopiesNoLongLogOfAnotherStream(t *testing.T) {
	const messages, size = 4, 500_000
	s := soleClient{newRig(t, withSmallLimit)}
	s.cutPower()
	s.succeed("$JS.API.STREAM.CREATE.S", `{"name":"S"}`)
	s.succeed("$JS.API.STREAM.CREATE.BUSY", `{"name":"BUSY"}`)
	s.succeed("S", "secret")
	for range messages {
		s.succeed("BUSY", strings.Repeat("x", size))
	}

	largest := 0
	s.disk.OnOp(func(op memfs.Op) {
		if op.Kind == memfs.OpWrite && strings.HasPrefix(op.Name, "data/wal") {
			largest = max(largest, op.Len)
		}
	})
	s.succeed("$JS.API.STREAM.MSG.DELETE.S", `{"seq":1}`)
	const seconds = 30
	for range seconds {
		s.succeed("BUSY", strings.Repeat("x", size/50)) // neither the stream nor the server comes to rest
		s.idle(1)
	}

	if largest > size {
		t.Errorf("the log has appended %d bytes at once", largest)
	}
	s.cutPower()
	if found := s.filesWith("data", "secret"); len(found) > 0 {
		t.Errorf("the erased message is still in %v", found)
	}
	s.expectMessages("BUSY", messages+seconds)
}

func TestReplicasKeepEntriesOnlyWhileOneLacksThem(t *testing.T) {
	const size = 10_000
	c := newCluster(t, 3)
	c.create("S", 3)
	leader := int(c.leaderOf("S")[1] - '1')
	follower, absent := (leader+1)%3, (leader+2)%3
	publish := func() {
		for range 10 {
			c.expect(leader, "S", strings.Repeat("x", size), `"seq"`)
			c.run(1)
		}
	}
	expectKept := func(when string, least, most int, servers ...int) {
		for _, i := range servers {
			if n := c.rigs[i].replica(meta.FirstGroup).LogBytes(); n < least || n > most {
				t.Errorf("%s: server %d keeps %d bytes, want %d to %d", when, i, n, least, most)
			}
		}
	}

	publish()
	expectKept("in use", 0, 2*size, 0, 1, 2)
	c.run(50)
	expectKept("at rest", 0, 0, 0, 1, 2)

	c.kill(absent)
	publish()
	expectKept("without a server", 10*size, 11*size, leader, follower)

	c.restart(absent)
	c.run(100)
	expectKept("after its return", 0, 0, 0, 1, 2)
}

func TestOnlyASmallLimitShrinksCacheAndLogTails(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	const messages, size = 60, 100_000
	for _, limit := range []int64{0, 400 << 20, smallLimit} {
		c := newClusterOf(t, 3, func(config *engine.Config) { config.MemoryBytes = limit })
		c.create("S", 3)
		leader := int(c.leaderOf("S")[1] - '1')
		c.kill((leader + 1) % 3)
		for range messages {
			c.expect(leader, "S", strings.Repeat("x", size), `"seq"`)
		}

		for part, share := range map[string]int64{"cache": 12, "log_tails": 8} {
			held := c.rigs[leader].memoryOf(part)
			if limit == smallLimit && held > limit/share+size || limit != smallLimit && held < messages*size {
				t.Errorf("under a limit of %d, the part %s has %d bytes", limit, part, held)
			}
		}
	}
}

func TestSmallLimitPausesAPublisherAndRefusesNothing(t *testing.T) {
	r := newRig(t, withSmallLimit).withClient()
	r.mustAPI("STREAM.CREATE.S", `{"name":"S"}`)
	r.send(uploader, "UNSUB 1\r\nSUB ack.* 1\r\n")

	sent := r.uploadUntilPaused("S", smallLimit/16, func() {})
	if held := r.memoryOf("publishes"); held < int64(sent*uploadChunk) {
		t.Errorf("%d chunks count as %d bytes", sent, held)
	}

	r.settle()
	r.expectUploaded(sent)
	if held := r.memoryOf("publishes") + r.memoryOf("appends"); held != 0 {
		t.Errorf("%d bytes wait at rest", held)
	}
}

func TestShortMemoryIsAProblemThatNamesTheLargestStreams(t *testing.T) {
	r := newRig(t, func(c *engine.Config) { c.MemoryBytes = 2 << 20 }).withClient()
	c := &cluster{t: t, rigs: []*rig{r}}
	r.mustAPI("STREAM.CREATE.FILE", `{"name":"FILE"}`)
	r.mustAPI("STREAM.CREATE.KEYS", `{"name":"KEYS","subjects":["key.*"]}`)
	r.mustAPI("STREAM.CREATE.MEMORY", `{"name":"MEMORY","storage":"memory"}`)
	r.burst(8, 100<<10, "FILE")
	r.burst(8, 100<<10, "MEMORY")
	c.expectProblems()

	var keys []string
	for i := range 5000 {
		keys = append(keys, fmt.Sprint("key.", i))
	}
	r.burst(len(keys), 1, keys...)
	const owners = "$G > MEMORY (0.8 MiB, mostly messages in memory), $G > KEYS (0.5 MiB, mostly its index)"
	if p := c.expectProblems("memory_short test")[0]; !strings.HasSuffix(p.What, owners) {
		t.Errorf("the problem is: %s", p.What)
	}

	r.mustAPI("STREAM.PURGE.MEMORY", "")
	c.expectProblems()
}

// interruption makes a function a storage.Interruption.
type interruption func() error

func (i interruption) Err() error { return i() }
