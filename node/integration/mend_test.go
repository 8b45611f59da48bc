package integration

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
)

const markedMessages = 40

func marked(seq int) string { return fmt.Sprintf("<%d>%s", seq, strings.Repeat("x", 600)) }

// markedPair returns two servers with a stream S whose messages are in one block on each disk, and in no cache.
func markedPair(t *testing.T) *cluster {
	c := newClusterOf(t, 2, func(config *engine.Config) { config.JetStream.CheckpointBytes, config.JetStream.CacheBytes = 1<<10, 1 })
	c.create("S", 2)
	for seq := 1; seq <= markedMessages; seq++ {
		c.expect(0, "S", marked(seq), `"seq"`)
	}
	c.run(50)
	return c
}

func (c *cluster) damageMessage(server, seq int, kind memfs.Rot) {
	disk, name := c.rigs[server].disk, blocksOf(c.rigs[server])[0]
	data, err := vfs.ReadFile(disk, name)
	at := bytes.Index(data, []byte(marked(seq)))
	if err != nil || at < 0 || disk.Damage(name, kind, int64(at)) != nil {
		c.t.Fatalf("message %d of server %d cannot be damaged: %v", seq, server, err)
	}
}

// expectMarked reads all messages from the given one on.
func (c *cluster) expectMarked(from int) {
	for seq := from; seq <= markedMessages; seq++ {
		c.expect(0, "$JS.API.STREAM.MSG.GET.S", fmt.Sprintf(`{"seq":%d}`, seq), base64.StdEncoding.EncodeToString([]byte(marked(seq))))
	}
}

func (c *cluster) termOfFirstStream() uint64 { return c.rigs[0].replica(meta.FirstGroup).Term() }

func TestTwoDamagedReplicasMendEachOther(t *testing.T) {
	for _, kind := range []memfs.Rot{memfs.RotBit, memfs.RotZeros, memfs.RotNoise, memfs.RotUnreadable} {
		t.Run(kind.String(), func(t *testing.T) {
			c := markedPair(t)
			term, repaired := c.termOfFirstStream(), 0
			for i, r := range c.rigs {
				c.damageMessage(i, 1+25*i, kind)
				if kind == memfs.RotBit {
					damageGroup(t, r, "groups/10/checkpoint")
				}
				r.logged = func(line event.LogLine) { repaired += strings.Count(line.Text, "has been repaired") }
			}

			c.run(600)
			if changes := c.termOfFirstStream() - term; repaired != 2 || changes > 2 {
				t.Fatalf("%d repairs and %d changes of leader", repaired, changes)
			}
			c.expectMarked(1)
			c.expect(0, "$JS.API.STREAM.LEADER.STEPDOWN.S", "", `"success":true`)
			c.expectMarked(1)
		})
	}
}

// TestReplicasThatStartDamagedMendEachOther hides where the messages of the last block are, on one server or both.
func TestReplicasThatStartDamagedMendEachOther(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	for _, kind := range []memfs.Rot{memfs.RotZeros, memfs.RotNoise, memfs.RotUnreadable} {
		for _, seqs := range [][]int{{1}, {1, markedMessages - 1}, {markedMessages - 1, 1}} {
			t.Run(fmt.Sprint(kind, seqs), func(t *testing.T) {
				c := markedPair(t)
				var log strings.Builder
				for i, seq := range seqs {
					c.damageMessage(i, seq, kind)
					c.rigs[i].logged = func(line event.LogLine) { log.WriteString(line.Text + "\n") }
					if len(damagedGroups(t, c.rigs[i].disk)) != 1 {
						t.Fatalf("a start would not notice the damage of server %d", i)
					}
				}

				c.restartAll()
				c.run(600)
				if text := log.String(); strings.Count(text, "has been repaired") != len(seqs) || strings.Contains(text, "is stopped") {
					t.Fatalf("the log says:\n%s", text)
				}
				c.expectMarked(1)
				c.expect(0, "$JS.API.STREAM.LEADER.STEPDOWN.S", "", `"success":true`)
				c.expectMarked(1)
			})
		}
	}
}

// TestReplicasThatStartDamagedBeyondRepairGoOn loses the same message on both replicas. The second start finds the block sealed in the
// checkpoint, and without a footer.
func TestReplicasThatStartDamagedBeyondRepairGoOn(t *testing.T) {
	c := markedPair(t)
	for i := range c.rigs {
		c.damageMessage(i, 1, memfs.RotZeros)
	}

	last := markedMessages
	for range 2 {
		c.restartAll()
		for range 5 {
			last++
			c.expect(0, "S", marked(last), fmt.Sprintf(`"seq":%d`, last))
		}
		c.run(300)

		c.expect(0, "$JS.API.STREAM.MSG.GET.S", `{"seq":1}`, "message cannot be read")
		c.expect(0, "$JS.API.STREAM.MSG.GET.S", fmt.Sprintf(`{"seq":%d}`, markedMessages+1), `"data"`)
		c.expect(0, "$JS.API.STREAM.INFO.S", "", fmt.Sprintf(`"messages":%d,`, last))
	}
}

// TestDamageBeyondRepairCostsNoOtherMessage loses message 1 on both replicas, and another on each. Neither replica may be removed then.
func TestDamageBeyondRepairCostsNoOtherMessage(t *testing.T) {
	c := markedPair(t)
	for i := range c.rigs {
		c.damageMessage(i, 1, memfs.RotBit)
		c.damageMessage(i, 10+i, memfs.RotBit)
	}
	c.run(600)

	term := c.termOfFirstStream()
	c.request(0, "$JS.API.STREAM.UPDATE.S", `{"name":"S","subjects":["S"],"num_replicas":1}`)
	c.run(2000)
	if c.members(0)[meta.FirstGroup] != 2 || c.termOfFirstStream() != term {
		t.Fatalf("a member was removed, or the leader has changed: %v", c.members(0))
	}

	c.expect(0, "$JS.API.STREAM.MSG.DELETE.S", `{"seq":1,"no_erase":true}`, `"success":true`)
	c.run(600)
	if left := c.members(0)[meta.FirstGroup] + c.members(1)[meta.FirstGroup]; left != 1 {
		t.Errorf("the servers count %d members after the repair, want 1", left)
	}
	c.expectMarked(2)
}
