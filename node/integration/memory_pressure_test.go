package integration

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
	"weir/transport/wire"
)

// measureHeap reports that percent of smallLimit is in use, and extra bytes.
func (r *rig) measureHeap(percent int, extra int64) {
	r.node.Step(event.Input{Kind: event.HeapMeasured, N: smallLimit/100*percent + int(extra)})
}

// memoryLines collects the log lines about memory from now on.
func (r *rig) memoryLines() *[]string {
	var lines []string
	r.logged = func(line event.LogLine) {
		if strings.HasPrefix(line.Text, "Memory is ") {
			lines = append(lines, line.Text)
		}
	}
	return &lines
}

func TestMeasuredHeapRaisesOneWarningThatDoesNotFlap(t *testing.T) {
	r := newRig(t, withSmallLimit).withClient()
	c, lines := &cluster{t: t, rigs: []*rig{r}}, r.memoryLines()
	r.mustAPI("STREAM.CREATE.S", `{"name":"S"}`)

	for _, percent := range []int{59, 90, 59, 90, 10} {
		r.measureHeap(percent, 0)
		c.expectProblems()
	}

	r.measureHeap(61, 0)
	for _, percent := range []int{62, 55, 65, 10, 10, 55, 55, 55, 55, 10, 10} {
		r.sleep(5e9)
		r.measureHeap(percent, 0)
		c.expectProblems("memory_short test")
	}
	if len(*lines) != 1 || !strings.Contains((*lines)[0], "(memory_short): the server needs about 19 of its 32 MiB") {
		t.Fatalf("the log says %q", *lines)
	}

	r.sleep(5e9)
	r.measureHeap(10, 0)
	c.expectProblems()
	if len(*lines) != 2 || !strings.Contains((*lines)[1], "no longer short") {
		t.Errorf("the log says %q", *lines)
	}
}

func TestFullCacheIsNoShortageOfMemory(t *testing.T) {
	r := newRig(t, withSmallLimit).withClient()
	c := &cluster{t: t, rigs: []*rig{r}}
	r.mustAPI("STREAM.CREATE.S", `{"name":"S"}`)
	for range 10 {
		r.burst(100, 4000, "S")
	}

	cached := r.memoryOf("cache")
	if cached < smallLimit/20 {
		t.Fatalf("the cache has only %d bytes", cached)
	}
	for range 3 {
		r.measureHeap(59, cached)
	}
	c.expectProblems()
}

func TestConnectionThatWaitsForMemoryIsNotStale(t *testing.T) {
	const pingTimeoutSeconds = 500
	r := newRig(t, withSmallLimit).withClient()
	r.node.Step(event.Input{Kind: event.AwaitsMemory, Conn: 1, N: 1 << 20})
	r.idle(2 * pingTimeoutSeconds)
	r.node.Step(event.Input{Kind: event.AwaitsMemory, Conn: 1})
	r.idle(1)
	if got := r.read(1); strings.Contains(got, "Stale") || r.reached()["large_messages"] != 1 {
		t.Fatalf("the client has got %q, and the limits are %v", got, r.reached())
	}

	r.idle(pingTimeoutSeconds)
	if got := r.read(1); !strings.Contains(got, "Stale") {
		t.Errorf("a client that stays silent after the wait has got %q", got)
	}
}

// Each stream could take one message of any size beyond the share for publishes that wait for another server's answer.
func TestLargePublishesForManyLeadersPauseTheirSender(t *testing.T) {
	const streams, size = 8, 300 << 10
	c := newClusterOf(t, 3, withSmallLimit)
	var remote []string
	for i := 0; len(remote) < streams; i++ {
		name := fmt.Sprint("S", i)
		if c.create(name, 1); c.leaderOf(name) != "n1" {
			remote = append(remote, name)
		}
	}
	r := c.rigs[0]
	r.openUploader()
	c.settle()

	sent := 0
	for ; sent < streams && !r.uploaderPaused(); sent++ {
		op := wire.Op{Kind: wire.KindPub, Subject: []byte(remote[sent]), Reply: []byte("ack.1"), Payload: make([]byte, size)}
		r.node.Step(event.Input{Kind: event.Ops, Conn: uploader, Ops: []wire.Op{op}})
	}
	if sent == streams {
		t.Fatalf("the client is still read after %d messages", sent)
	}

	c.run(1)
	if acks := strings.Count(r.read(uploader), `"seq":1`); acks != sent || r.uploaderPaused() {
		t.Errorf("%d of %d messages are stored, and the client is paused: %v", acks, sent, r.uploaderPaused())
	}
}

func TestIdleStreamsDoNotKeepTheirLastEntry(t *testing.T) {
	gate.Only(t, "moves a lot of data")

	const streams, size = 30, 500_000
	r := newRig(t, func(c *engine.Config) { c.MemoryBytes, c.JetStream.CacheBytes = smallLimit, 1 }).withClient()
	for i := range streams {
		r.mustAPI(fmt.Sprint("STREAM.CREATE.S", i), fmt.Sprintf(`{"name":"S%d"}`, i))
		r.burst(1, size, fmt.Sprint("S", i))
	}
	r.pass(30)

	// The disk of the test is on the heap too, so only the end of the server shows what it has held.
	heapBytes := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	before := heapBytes()
	r.node = nil
	if held := before - heapBytes(); held > streams*size/2 {
		t.Errorf("the server has held %d bytes", held)
	}
	runtime.KeepAlive(r)
}
