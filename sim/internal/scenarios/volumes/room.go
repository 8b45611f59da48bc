package volumes

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/node"
	"weir/sim/world"
)

// The bucket has one message for each of its keys, and fills about bucketKeys/keysPerBlock blocks.
const (
	bucket       = "BUCKET"
	bucketKeys   = 96
	keysPerBlock = 8
	valueBytes   = 8 << 10
	bucketBytes  = bucketKeys * valueBytes
	// smallSegmentBytes keeps the space that the log takes and gives back small beside that.
	smallSegmentBytes = 32 << 10
	// hesitation is long enough for a follower to fail, to free blocks, and to give up its replica.
	hesitation = 15 * time.Second
)

// outgrowVolume lets a bucket turn over twice while server c is down, whose volume has no room for the old and the new messages together.
// The follower has to catch up by itself, and must keep its copies of live messages for as long as giving them up is unsafe or in vain.
func (r *run) outgrowVolume() {
	r.site.Configure(func(_ int, c *node.Config) {
		c.Engine.JetStream.BlockBytes = keysPerBlock * valueBytes
		c.Storage.ReserveBytes, c.Storage.LogReserveBytes = 8<<10, 8<<10
		c.Engine.JetStream.CheckpointBytes, c.Engine.Cluster.LogTailBytes = 32<<10, 1
	})
	for server := range 3 {
		r.site.SwitchOff(server)
	}
	r.switchOn(r.a, r.b, r.c)
	r.awaitHealth()
	r.site.Connect(r.b).API("$JS.API.STREAM.CREATE."+bucket,
		fmt.Sprintf(`{"name":%q,"subjects":["key.*"],"max_msgs_per_subject":1,"num_replicas":3}`, bucket), nil)
	r.write(bucketKeys, func(int) bool { return true })

	r.outliveWholeBlocks()
	r.outliveMostOfEachBlock()
	r.judge()
	if dirs := r.site.SetAside(r.c); len(dirs) > 0 && !r.HasFaults() {
		r.Fail("needless-copy", "%s has quarantined %v, and so made no room", name(r.c), dirs)
	}
}

// outliveWholeBlocks leaves live messages only in the first blocks of the follower, which therefore keeps its replica.
func (r *run) outliveWholeBlocks() {
	id := r.replicaID(r.c)
	r.turnOver(bucketKeys, func(key int) bool { return key >= keysPerBlock+keysPerBlock/2 })
	live := r.onDisk(r.c, r.acked)

	r.site.LimitDisk(r.c, bucketBytes/2)
	r.switchOn(r.c)
	used := r.site.Disk(r.c).Used()
	r.cutPowerAfter(r.c, func() bool { return r.site.Disk(r.c).Used() < used-bucketBytes/4 })
	r.expectKept(live, "it has only had to free removed messages")
	r.awaitHealth()
	if r.replicaID(r.c) != id {
		r.Fail("copy-given-up", "%s has given up its replica, although most of its blocks had only removed messages", name(r.c))
	}
}

// outliveMostOfEachBlock leaves live messages in every block of the follower. One condition after the other then speaks against giving
// them up, until none does.
func (r *run) outliveMostOfEachBlock() {
	id := r.replicaID(r.c)
	r.turnOver(2*bucketKeys-bucketKeys/4, func(key int) bool { return key >= bucketKeys || key%(keysPerBlock-2) != 0 })
	live := r.onDisk(r.c, r.acked)

	r.site.LimitDisk(r.c, bucketBytes/4)
	r.switchOn(r.c)
	r.Sleep(hesitation)
	r.expectKept(live, "the stream would not fit without them either")
	if health := r.site.Monitor(r.c, "/healthz"); !bytes.Contains(health.Body, []byte("no room")) {
		r.Fail("room-unreported", "%s uses %d of %d bytes, and says %s", name(r.c), r.site.Disk(r.c).Used(), r.site.Disk(r.c).Capacity(), health.Body)
	}

	leader, _ := r.site.Invariants.StreamLeader(bucket)
	other := 3 - leader - r.c
	r.site.SwitchOff(other)
	r.site.LimitDisk(r.c, bucketBytes)
	r.Sleep(hesitation)
	r.expectKept(live, "the other replicas are no majority")
	if r.Failed() {
		return
	}

	lastCopy := live[r.rand.Below(len(live))]
	r.spoil(leader, lastCopy)
	r.spoil(other, lastCopy)
	r.switchOn(other)
	r.Sleep(hesitation)
	r.expectKept(live, "it has the last intact copy of one of them")

	r.write(bucketKeys, func(key int) bool { return strings.HasPrefix(lastCopy.payload, fmt.Sprintf("key %d,", key)) })
	own := r.site.Invariants.Replica(r.c, bucket)
	asked := func() bool { return own != nil && bytes.Contains(own.Meta(), []byte("given_up")) }
	replaced := func() bool { return r.replicaID(r.c) != id }
	if r.rand.Chance(500) {
		r.cutPowerAfter(r.c, asked)
	} else {
		r.cutPowerAfter(r.c, replaced)
	}
	r.Await(scrubTime, func() bool { return r.stored(r.c, bucket) == len(r.acked) })
}

// turnOver stops server c, writes some of the first keys, and waits until the others have freed the space of the old values.
func (r *run) turnOver(keys int, chosen func(key int) bool) {
	r.Sleep(time.Second)
	r.site.SwitchOff(r.c)
	r.Sleep(6 * time.Second) // the leader stops keeping entries for it
	r.write(keys, chosen)
	r.Sleep(25 * time.Second)
}

// write gives new values to some of the first keys. The old ones are no longer owed.
func (r *run) write(keys int, chosen func(key int) bool) {
	c := r.site.Connect(r.b)
	for key := 0; key < keys && !r.Failed(); key++ {
		if !chosen(key) {
			continue
		}
		prefix := fmt.Sprintf("key %d,", key)
		r.acked = slices.DeleteFunc(r.acked, func(m message) bool { return strings.HasPrefix(m.payload, prefix) })

		r.sent++
		value := fmt.Appendf(nil, "%s message %d,", prefix, r.sent)
		for len(value) < valueBytes {
			value = fmt.Appendf(value, "%x", r.rand.Uint64())
		}
		m := message{payload: string(value)}
		c.API(fmt.Sprint("key.", key), m.payload, &m)
		r.acked = append(r.acked, m)
	}
}

func (r *run) replicaID(server int) uint64 {
	if own := r.site.Invariants.Replica(server, bucket); own != nil {
		return own.ID()
	}
	return 0
}

// eachBlock visits the files with messages on a server, except those of a snapshot that it receives.
func (r *run) eachBlock(server int, visit func(file string, data []byte)) {
	disk := r.site.Disk(server).Crash(memfs.KeepAll, 0) // a copy, whose reads are no part of the run
	for _, file := range disk.Files(world.Dir) {
		if strings.Contains(file, "/msgs/") {
			data, _ := vfs.ReadFile(disk, file)
			visit(file, data)
		}
	}
}

// onDisk returns those of the messages that are in the blocks of a server.
func (r *run) onDisk(server int, messages []message) (found []message) {
	var all []byte
	r.eachBlock(server, func(_ string, data []byte) { all = append(all, data...) })
	return slices.DeleteFunc(slices.Clone(messages), func(m message) bool { return !bytes.Contains(all, []byte(m.payload)) })
}

// expectKept expects that server c still has its copies of live messages.
func (r *run) expectKept(live []message, although string) {
	if len(live) == 0 {
		r.Fail("not-stored", "%s has no live message in its blocks", name(r.c))
	}
	if kept := r.onDisk(r.c, live); len(kept) < len(live) {
		r.Fail("copy-given-up", "%s has given up %d of its %d live messages, although %s", name(r.c), len(live)-len(kept), len(live), although)
	}
}

// spoil damages a message in the blocks of a server.
func (r *run) spoil(server int, m message) {
	r.eachBlock(server, func(file string, data []byte) {
		if at := bytes.Index(data, []byte(m.payload)); at >= 0 {
			if err := r.site.Rot(server, file, memfs.RotBit, int64(at)); err != nil {
				r.Fail("not-stored", "%s cannot be damaged: %v", file, err)
			}
		}
	})
}
