package disks

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/sim/internal/keyed"
	"weir/sim/internal/scenario"
	"weir/sim/world"
)

// RotRow is the scenario in which every replica of a stream loses another message, often of the same block, while a client publishes. The
// replicas must mend each other with few changes of leader.
//
// The stream skips no sequences. If a corrupt last block skips many, a starting server stops the replica, which only an intact replica can
// replace. A repair in place would need a checkpoint that lists the block's sequences.
var RotRow = scenario.Row{
	Name: "mutual-repair", PerMille: 23, Nodes: servers, Alone: true, Draw: drawRot, Start: startRot,
	UnderFaults: scenario.UnderFaults{Span: 15 * time.Second, Progress: []string{"leader-bounces"}},
}

const (
	rotMessages = 48
	// rotSpacing puts more than two sectors between the damaged messages, so that no message lies in the damage of two replicas.
	rotSpacing = 14
	// mendTime lets the scrub come to every block.
	mendTime = 60 * second
	// behindCachePerMille is the share of the runs in which only a read that bypasses the page cache meets the damage. No other scenario
	// corrupts data behind the cache, and this one does so only in blocks.
	behindCachePerMille = 350
)

func drawRot(d *scenario.Draw) {
	d.Values["replicas"] = int64(d.Rand.Between(2, servers))
	d.Values["first"] = int64(d.Rand.Between(1, rotSpacing))
	d.Values["rot"] = int64(keyed.Pick(d.Rand, memfs.RotBit, memfs.RotZeros, memfs.RotNoise, memfs.RotUnreadable))
	if d.Rand.Chance(behindCachePerMille) {
		d.Values["rot"] = int64(memfs.RotBehindCache)
	}

	d.Plan.Node.CacheBytes = 1
	d.Plan.Node.CheckpointBytes = 2 << 10
	d.Plan.Node.BlockBytes = keyed.Pick(d.Rand, 16<<10, 1<<20)

	// A flipped bit costs a packed block one run of messages, and a run of these blocks is shorter than rotSpacing.
	if d.Rand.Chance(400) {
		d.Values["compressed"], d.Values["rot"] = 1, int64(memfs.RotBit)
		d.Plan.Node.BlockBytes = 24 << 10
	}
}

// rotRun is the state of RotRow.
type rotRun struct {
	run
	client scenario.Client
}

func (r *rotRun) payload(seq int) []byte {
	if r.Values["compressed"] == 0 {
		return fmt.Appendf(nil, "<%d>%s", seq, strings.Repeat("x", 600))
	}

	var noise []byte // compression leaves it as it is, so it can be found in a packed block
	for random := keyed.Key(uint64(seq)).Rand("payload"); len(noise) < 600; {
		noise = binary.LittleEndian.AppendUint64(noise, random.Uint64())
	}
	return noise
}

func startRot(e *scenario.Env) scenario.Running {
	r := &rotRun{run: run{Env: e}, client: e.Connect("")}
	create := creation(stream, subject, int(e.Values["replicas"]))
	if e.Values["compressed"] != 0 {
		create.Body = append([]byte(`{"compression":"s2",`), create.Body[1:]...)
	}
	r.client.Ask(create, func(*scenario.Answer) { r.publishFrom(1) })
	return scenario.Running{Done: func() bool { return r.done }}
}

func (r *rotRun) publishFrom(seq int) {
	if seq > rotMessages {
		r.At(r.World.Now()+second, r.rot)
		return
	}
	header := fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: %d\r\n\r\n", seq)
	r.client.Ask(scenario.Request{Subject: subject, Header: header, Body: r.payload(seq)}, func(*scenario.Answer) { r.publishFrom(seq + 1) })
}

// find returns the block file in which a server has a message intact, and the offset of its payload; or "".
func (r *rotRun) find(server, seq int) (file string, offset int64) {
	disk := r.World.Disk(server).Crash(memfs.KeepAll, 0) // a copy, whose reads are no part of the run
	disk.ExposeDamage()
	for _, name := range disk.Files(world.Dir) {
		if !strings.Contains(name, "/msgs/") {
			continue
		}
		data, err := vfs.ReadFile(disk, name)
		if at := bytes.Index(data, r.payload(seq)); err == nil && at >= 0 {
			return name, int64(at)
		}
	}
	return "", 0
}

func (r *rotRun) rot() {
	end := r.World.Now() + mendTime
	for server := range servers {
		if r.World.Invariants.Replica(server, stream) == nil {
			continue
		}
		seq := int(r.Values["first"]) + server*rotSpacing
		file, offset := r.find(server, seq)
		if err := r.World.Rot(server, file, memfs.Rot(r.Values["rot"]), offset); err != nil {
			r.Wrong("not-stored", "%s has no block with message %d: %v", world.Name(server), seq, err)
		}
		r.At(end, func() {
			if file, _ := r.find(server, seq); file == "" {
				r.Wrong("not-mended", "%s still lacks message %d, which another replica had intact", world.Name(server), seq)
			}
		})
	}

	r.BeginFaults()
	_, before := r.World.Invariants.StreamLeader(stream)
	r.poll(r.World.Now(), end, func() { r.client.Publish(scenario.Request{Subject: subject}) })
	r.At(end, func() {
		// Each replica may lead until it finds its damage, and then one that is mended.
		if _, term := r.World.Invariants.StreamLeader(stream); term > before+uint64(r.Values["replicas"]) {
			r.Wrong("leader-bounces", "%s has gone from term %d to %d for one repair of each replica", stream, before, term)
		}
		r.readFrom(1)
	})
}

func (r *rotRun) readFrom(seq int) {
	if seq > rotMessages {
		r.done = true
		return
	}
	r.client.Ask(scenario.Request{Subject: "$JS.API.STREAM.MSG.GET." + stream, Body: fmt.Appendf(nil, `{"seq":%d}`, seq)}, func(a *scenario.Answer) {
		var got struct{ Message struct{ Data []byte } }
		if json.Unmarshal(a.Payload, &got) != nil || !bytes.Equal(got.Message.Data, r.payload(seq)) {
			r.Wrong("not-mended", "message %d reads as %.200s", seq, a.Payload)
		}
		r.readFrom(seq + 1)
	})
}
