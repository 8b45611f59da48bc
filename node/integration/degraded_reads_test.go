package integration

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/storage"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

// readsOfStream lists the requests that read the state of stream S, each with a text that only a successful answer has.
var readsOfStream = []struct{ subject, body, success string }{
	{subject: "STREAM.INFO.S", success: `"last_seq"`},
	{subject: "STREAM.MSG.GET.S", body: `{"last_by_subj":"S"}`, success: `"message":`},
	{subject: "DIRECT.GET.S.S", success: "Nats-Sequence"},
	{subject: "DIRECT.GET.S", body: `{"seq":1,"batch":2}`, success: "Nats-Sequence"},
	{subject: "DIRECT.GET.S", body: `{"multi_last":["S"]}`, success: "Nats-Sequence"},
	{subject: "DIRECT.GET.S", body: `{"seq":1000000}`, success: "NATS/1.0 404"},
	{subject: "CONSUMER.INFO.S.C", success: `"num_pending"`},
	{subject: "CONSUMER.NAMES.S", success: `["C"]`},
	{subject: "CONSUMER.LIST.S", success: `"num_pending"`},
}

// degradation is a state in which a leader works differently. The leader has reached that state when it logs the symptom.
type degradation struct {
	name, symptom string
	begin         func(*rig)
	resigns       bool // the leader gives up its role even without a successor
}

func failDisk(calls memfs.OpKind, under string, err error) func(*rig) {
	return func(r *rig) { r.disk.Inject(memfs.Fault{On: calls, Under: under, Err: err}) }
}

var degradations = []degradation{
	{name: "healthy", begin: func(*rig) {}},
	{name: "nearly full disk", symptom: "rejects new messages", begin: func(r *rig) { r.disk.SetCapacity(r.disk.Used()) }},
	{name: "full disk", symptom: "rejects writes", begin: failDisk(memfs.OpWrite, "data/wal", vfs.ErrNoSpace)},
	{name: "failed log", symptom: "Log write failed", begin: failDisk(memfs.OpSync, "data/wal", vfs.ErrIO), resigns: true},
	{name: "failing checkpoints", symptom: "will be retried", begin: failDisk(memfs.OpSync, "data/groups", vfs.ErrIO)},
	{name: "stalled disk", symptom: "disk has stalled", begin: func(r *rig) {
		r.delays = func(c *event.Completion) bool { return c.Kind.Log() }
	}},
	{name: "short of memory", symptom: "Memory is running out", begin: func(r *rig) {
		r.measureHeap(99, 0)
		r.measureHeap(99, 0) // one measurement may be a peak
	}},
	{name: "shutting down", begin: func(r *rig) { r.node.Step(event.Input{Kind: event.Leave}) }},
	{name: "stepping down", begin: func(r *rig) { r.asker(2)("$JS.API.STREAM.LEADER.STEPDOWN.S", "") }},
}

// degradedLeader returns a cluster in which the leader of stream S has reached a degraded state, and has failed to hand over.
func degradedLeader(t *testing.T, d degradation, lease bool) (c *cluster, leader int) {
	c = newClusterOf(t, 3, func(config *engine.Config) {
		config.MemoryBytes, config.JetStream.CheckpointBytes, config.JetStream.ReadLease = smallLimit, 16<<10, lease
	})
	for i, r := range c.rigs {
		c.kill(i)
		r.storage = storage.Options{ReserveBytes: 32 << 10, LogReserveBytes: 64 << 10, Log: wal.Options{SegmentBytes: 256 << 10}}
		c.restart(i)
	}
	c.run(60)
	c.expect(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3,"allow_direct":true}`, `"created"`)
	c.expect(0, "$JS.API.CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`, `"created"`)
	c.expect(0, "S", "old", `"seq":1`)
	leader = int(c.leaderOf("S")[1] - '1')
	for _, read := range readsOfStream {
		c.expect(leader, "$JS.API."+read.subject, read.body, read.success)
	}

	r, log := c.rigs[leader], ""
	r.logged = func(line event.LogLine) { log += line.Text + "\n" }
	c.drops = func(_, _ int, f *peerwire.Frame) bool {
		return f.Kind == peerwire.Raft && len(f.Payload) > 0 && pb.MessageType(f.Payload[0]) == pb.MsgTimeoutNow
	}
	publish := r.asker(1)
	d.begin(r)
	c.settle()
	for ticks := 0; !strings.Contains(log, d.symptom); ticks++ {
		if ticks == 300 {
			t.Fatalf("the leader has not logged %q, but:\n%s", d.symptom, log)
		}
		c.run(1)
		publish("S", strings.Repeat("x", 8<<10))
	}
	if serves := r.replica(meta.FirstGroup).Serving(); serves == d.resigns {
		t.Fatalf("the degraded leader serves its stream: %t, want %t", serves, !d.resigns)
	}
	return c, leader
}

// A leader that is in trouble takes shortcuts, so that its clients can still read. None of them may skip the majority.
func TestDeposedLeaderAnswersNoReadInAnyDegradedState(t *testing.T) {
	gate.Only(t, "starts many servers")

	for _, d := range degradations {
		for _, lease := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, lease %t", d.name, lease), func(t *testing.T) {
				c, old := degradedLeader(t, d, lease)
				expectNoStaleRead(t, c, old)
			})
		}
	}
}

// expectNoStaleRead pauses and cuts off a leader until another one has acknowledged a message. Then it sends every read to the old leader.
func expectNoStaleRead(t *testing.T, c *cluster, old int) {
	r := c.rigs[old]
	reader := func(i int) ident.Conn { return ident.Conn(10 + i) }
	for i := range readsOfStream {
		r.open(reader(i), `"headers":true,"no_responders":true`)
		r.send(reader(i), fmt.Sprintf("SUB read.%d 1\r\n", i))
	}

	for other := range c.rigs {
		c.cut[[2]int{old, other}], c.cut[[2]int{other, old}] = true, true
	}
	c.kill(old) // only the others learn of it
	c.run(40)
	c.expect((old+1)%3, "S", "new", `{"stream":"S","seq":`)
	c.down[old] = false

	for i, read := range readsOfStream {
		r.pub(reader(i), "$JS.API."+read.subject, fmt.Sprint("read.", i), read.body)
	}
	c.run(100)
	for i, read := range readsOfStream {
		if answer := r.read(reader(i)); strings.Contains(answer, read.success) {
			t.Errorf("%s %s was answered without a majority: %.300q", read.subject, read.body, answer)
		}
	}
}
