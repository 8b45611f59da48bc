package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/disk/wal"
	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/gate"
)

// soleClient is a single server with one client, and with a small log.
type soleClient struct{ *rig }

func newSoleClient(t *testing.T) soleClient {
	s := soleClient{newRig(t, func(c *engine.Config) {
		c.JetStream.CheckpointBytes, c.JetStream.BlockBytes = 32<<10, 32<<10
	})}
	s.storage.Log.SegmentBytes = 32 << 10
	s.cutPower()
	return s
}

func (s soleClient) cutPower() {
	s.disk = s.disk.Crash(memfs.LoseAll, 0)
	s.restart()
	s.open(1, `"headers":true`)
	s.send(1, "SUB in.> 1\r\n")
}

func (s soleClient) answer(subject, body string, fields ...string) string {
	if len(fields) == 0 {
		s.pub(1, subject, "in.x", body)
		return s.read(1)
	}
	header := "NATS/1.0\r\n" + strings.Join(fields, "\r\n") + "\r\n\r\n"
	s.send(1, fmt.Sprintf("HPUB %s in.x %d %d\r\n%s%s\r\n", subject, len(header), len(header)+len(body), header, body))
	return s.read(1)
}

func (s soleClient) succeed(subject, body string, fields ...string) string {
	s.t.Helper()
	got := s.answer(subject, body, fields...)
	if got == "" || strings.Contains(got, `"error"`) {
		s.t.Fatalf("%s: %q", subject, got)
	}
	return got
}

func (s soleClient) expectMessages(stream string, n int) {
	s.t.Helper()
	if got := s.succeed("$JS.API.STREAM.INFO."+stream, ""); !strings.Contains(got, fmt.Sprintf(`"messages":%d,`, n)) {
		s.t.Errorf("want %d messages: %s", n, got)
	}
}

func (s soleClient) idle(seconds int) {
	for range seconds {
		s.now.Mono += 1e9
		s.now.Wall += 1e9
		s.node.Step(event.Input{Kind: event.Woke})
		s.settle()
	}
}

// filesWith returns the offset of a text in each file below dir that has it.
func (r *rig) filesWith(dir, text string) map[string]int {
	found := map[string]int{}
	for _, name := range r.disk.Files(dir) {
		data, err := vfs.ReadFile(r.disk, name)
		if err != nil {
			r.t.Fatal(err)
		}
		if at := strings.Index(string(data), text); at >= 0 {
			found[name] = at
		}
	}
	return found
}

func TestStreamWhoseCheckpointsFailHarmsOnlyItself(t *testing.T) {
	s := newSoleClient(t)
	s.succeed("$JS.API.STREAM.CREATE.STUCK", `{"name":"STUCK"}`)
	s.succeed("$JS.API.STREAM.CREATE.BUSY", `{"name":"BUSY","max_msgs":4}`)
	s.disk.Inject(memfs.Fault{On: memfs.OpWrite, Under: "data/groups/10/checkpoint", Err: vfs.ErrIO})

	acknowledged, body := 0, strings.Repeat("x", 8<<10)
	for range 600 {
		s.succeed("BUSY", body)
		if !strings.Contains(s.answer("STUCK", body), `"err_code":10023`) {
			acknowledged++
		}
	}
	const stuckSegments = 32 * 8 / 32
	limit := 2 * (wal.LiveSegmentsDefault + 2*stuckSegments) // each may be half empty
	if segments := len(s.disk.Files("data/wal")); acknowledged != 32 || segments > limit {
		t.Errorf("the stream has taken %d messages, and the log has %d files", acknowledged, segments)
	}

	s.disk.Heal()
	s.cutPower()
	s.succeed("STUCK", body)
	s.expectMessages("STUCK", acknowledged+1)
}

func TestDamageToEntryThatCheckpointCoversCostsNothing(t *testing.T) {
	s := newSoleClient(t)
	s.storage.Log.SegmentBytes = 1 << 20
	s.cutPower()
	s.succeed("$JS.API.STREAM.CREATE.S", `{"name":"S"}`)
	s.succeed("S", "rotten"+strings.Repeat("x", 40<<10))
	s.succeed("S", "only in the log")

	places := s.filesWith("data/wal", "rotten")
	for name, at := range places {
		if err := s.disk.Damage(name, memfs.RotBit, int64(at)); err != nil {
			t.Fatal(err)
		}
	}
	if len(places) != 1 {
		t.Fatalf("the entry is in %v", places)
	}
	s.cutPower()
	s.expectMessages("S", 2)
}

func TestDamageThatRelocationFindsIsMendedFromMemory(t *testing.T) {
	s := newSoleClient(t)
	s.succeed("$JS.API.STREAM.CREATE.IDLE", `{"name":"IDLE"}`)
	s.succeed("$JS.API.STREAM.CREATE.S", `{"name":"S"}`)
	s.succeed("IDLE", "rotten")
	s.succeed("S", "secret"+strings.Repeat("x", 8<<10)) // later appends no longer rewrite the damaged page
	for name, at := range s.filesWith("data/wal", "rotten") {
		if err := s.disk.Damage(name, memfs.RotBit, int64(at)); err != nil {
			t.Fatal(err)
		}
	}

	s.succeed("$JS.API.STREAM.MSG.DELETE.S", `{"seq":1}`)
	s.idle(60)
	s.cutPower()
	if found := s.filesWith("data", "secret"); len(found) > 0 {
		t.Errorf("the erased message is still in %v", found)
	}
	s.expectMessages("IDLE", 1)
}

func TestErasedMessageLeavesEveryFile(t *testing.T) {
	cutAfter := func(seconds int) func(soleClient) {
		return func(s soleClient) { s.idle(seconds); s.cutPower(); s.idle(30) }
	}
	for name, then := range map[string]func(soleClient){
		"running":                        func(s soleClient) { s.idle(30) },
		"orderly stop":                   func(s soleClient) { s.stopInOrder() },
		"power cut at once":              cutAfter(0),
		"power cut after the checkpoint": cutAfter(15),
		"power cut after another checkpoint": func(s soleClient) {
			s.answer("s.x", strings.Repeat("x", 40<<10), "Nats-Expected-Last-Sequence: 9")
			cutAfter(0)(s)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSoleClient(t)
			s.succeed("$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.*"]}`)
			s.succeed("s.public", "public")
			s.succeed("s.secret", "secret"+strings.Repeat("x", 40<<10), "Nats-Msg-Id: secret")
			if found := s.filesWith("data", "secret"); len(found) != 3 {
				t.Fatalf("want the message in log, block and checkpoint: %v", found)
			}

			s.succeed("$JS.API.STREAM.MSG.DELETE.S", `{"seq":2}`)
			then(s)
			s.cutPower()
			if found := s.filesWith("data", "secret"); len(found) > 0 {
				t.Errorf("the message is still in %v", found)
			}

			if got := s.answer("s.x", "", "Nats-Expected-Last-Msg-Id: other"); !strings.Contains(got, `"wrong last msg ID: "`) {
				t.Errorf("expecting another ID: %s", got)
			}
			s.succeed("s.x", "", "Nats-Expected-Last-Msg-Id: secret")
			s.expectMessages("S", 2)
		})
	}
}

func TestErasedMessageLeavesReplicaThatCatchesUpFromSnapshot(t *testing.T) {
	gate.Only(t, "runs servers for many steps")

	for name, test := range map[string]struct {
		published int // after the snapshot, so that a checkpoint follows it
		powerCut  bool
	}{
		"running":                            {},
		"power cut":                          {powerCut: true},
		"power cut after another checkpoint": {published: 2, powerCut: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterOf(t, 3, func(c *engine.Config) { c.Cluster.LogTailBytes, c.JetStream.CheckpointBytes = 1<<10, 1<<10 })
			publish := func(n int) {
				for range n {
					c.expect(0, "S", strings.Repeat("x", 1<<10), `"seq"`)
				}
			}
			c.create("S", 3)
			c.expect(0, "S", "secret", `"seq":1`)
			c.run(5)
			c.kill(2)
			c.run(50)
			c.expect(0, "$JS.API.STREAM.MSG.DELETE.S", `{"seq":1}`, `"success":true`)
			publish(20)

			c.restart(2)
			for c.rigs[2].replica(meta.FirstGroup).Applied().Index < 20 {
				c.run(1)
			}
			publish(test.published)
			if test.powerCut {
				c.kill(2)
				c.rigs[2].disk = c.rigs[2].disk.Crash(memfs.LoseAll, 0)
				c.restart(2)
			}

			c.run(int(60e9 / engine.TickNanosDefault))
			for i, r := range c.rigs {
				if found := r.filesWith("data", "secret"); len(found) > 0 {
					t.Errorf("server %d has the message in %v", i, found)
				}
			}
		})
	}
}
