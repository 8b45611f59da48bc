package integration

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/disk/memfs"
	"weir/disk/vfs"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/node/engine"
	"weir/node/event"
	"weir/spec/ident"
)

const (
	eraseSubject = "$JS.API.STREAM.MSG.DELETE.S"
	beginErasure = `{"weir_erase":{}}`
	// removedText is in the subject, the ID, another header field and the payload of each message that is to be erased.
	removedText = "PERSONAL"
)

func smallBlocks(config *engine.Config) { config.JetStream.BlockBytes = 4 << 10 }

// storeAndRemove fills the stream S with messages that stay, and with others that the function which it returns removes in several ways.
func (c *cluster) storeAndRemove(options string) (remove func()) {
	c.expect(0, "$JS.API.STREAM.CREATE.S",
		fmt.Sprintf(`{"name":"S","subjects":["s.>"],"max_msgs_per_subject":1,"num_replicas":%d%s}`, len(c.rigs), options), `"created"`)
	personal := func(subject string) {
		hdr := fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %s-%s\r\nName: %[1]s\r\n\r\n", removedText, subject)
		answer := c.exchange(0, func(r *rig, id ident.Conn) {
			r.send(id, fmt.Sprintf("HPUB %s _INBOX.q.1 %d %d\r\n%s%s\r\n", subject, len(hdr), len(hdr)+len(removedText), hdr, removedText))
		})
		if !strings.Contains(answer, `"seq"`) {
			c.t.Fatalf("the publish to %s gets %q", subject, answer)
		}
	}
	for i := range 60 {
		if i%20 == 5 {
			personal(fmt.Sprint("s.", removedText, ".", i))
			personal(fmt.Sprint("s.overwritten", i))
		}
		c.expect(0, fmt.Sprint("s.kept", i), strings.Repeat("kept", 50), `"seq"`)
	}
	c.runFor(15 * time.Second) // for a checkpoint

	return func() {
		for i := 5; i < 60; i += 20 {
			c.expect(0, fmt.Sprint("s.overwritten", i), "new", `"seq"`)
		}
		personal("s." + removedText + ".last") // the stream remembers the ID of its last message
		c.expect(0, "$JS.API.STREAM.PURGE.S", `{"filter":"s.`+removedText+`.*"}`, `"purged":4`)
	}
}

// erasure sends a jsapi.EraseRequest, and returns the response.
func (c *cluster) erasure(of jsapi.Erasure) (response jsapi.EraseResponse) {
	c.t.Helper()
	c.ask(0, eraseSubject, string(jsapi.AppendJSON(nil, jsapi.EraseRequest{Erasure: &of})), &response)
	if response.Error != nil || response.Erasure.Index == 0 {
		c.t.Fatalf("the erasure %+v gets %+v, %v", of, response, response.Error)
	}
	return response
}

// expectErased waits for the end of an erasure, and checks the disks at that moment, also as a power cut would leave them.
func (c *cluster) expectErased(of jsapi.Erasure) {
	c.t.Helper()
	for seconds := 0; len(c.erasure(of).Waiting) > 0; seconds++ {
		if seconds == 60 {
			c.t.Fatalf("after a minute, the erasure waits for %v", c.erasure(of).Waiting)
		}
		c.runFor(time.Second)
	}
	for i, r := range c.rigs {
		for _, disk := range []*memfs.FS{r.disk, r.disk.Crash(memfs.LoseAll, 0)} {
			if files := (&rig{t: r.t, disk: disk}).filesWith("data", removedText); len(files) > 0 {
				c.t.Errorf("server %d still has the messages in %v", i, files)
			}
		}
	}
	c.expect(0, "$JS.API.STREAM.INFO.S", "", `"messages":63`)
	c.expect(0, "$JS.API.STREAM.MSG.GET.S", `{"last_by_subj":"s.kept5"}`, "a2VwdGtlcHRr")
}

func TestErasureOfRemovedMessagesLeavesNoByte(t *testing.T) {
	for name, options := range map[string]string{
		"plain": "", "no deletes": `,"deny_delete":true`, "compressed": `,"compression":"s2"`, "in memory": `,"storage":"memory"`,
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterOf(t, 3, smallBlocks)
			c.storeAndRemove(options)()
			if len(c.rigs[1].filesWith("data", removedText)) == 0 {
				t.Fatal("there is nothing to erase")
			}
			c.expectErased(c.erasure(jsapi.Erasure{}).Erasure)

			blocks := blocksOf(c.rigs[0])
			c.expectErased(c.erasure(jsapi.Erasure{}).Erasure)
			if after := blocksOf(c.rigs[0]); !slices.Equal(after, blocks) {
				t.Errorf("a second erasure has replaced the blocks %v with %v", blocks, after)
			}
		})
	}
}

func TestErasureOfRemovedMessagesOutlastsACrash(t *testing.T) {
	for _, after := range []time.Duration{0, time.Second, 9 * time.Second} {
		c := newClusterOf(t, 3, smallBlocks)
		c.storeAndRemove("")()
		erasure := c.erasure(jsapi.Erasure{}).Erasure
		c.runFor(after)
		c.restartAll()
		c.expectErased(erasure)
	}
}

// TestErasureOfRemovedMessagesReachesAServerThatWasDown has that server catch up from a snapshot, with which it keeps its own blocks.
func TestErasureOfRemovedMessagesReachesAServerThatWasDown(t *testing.T) {
	const absent = 2
	for name, test := range map[string]struct{ missesRemoval, crashes bool }{
		"misses the removal": {missesRemoval: true}, "misses the erasure": {}, "crashes after the snapshot": {crashes: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterOf(t, 3, smallBlocks)
			remove := c.storeAndRemove("")
			if !test.missesRemoval {
				remove()
				c.expect(0, "s.kept0", strings.Repeat("x", 100<<10), `"seq"`) // enough for a checkpoint when the stream is idle
				c.runFor(25 * time.Second)
			}
			c.kill(absent)
			c.run(100)
			if test.missesRemoval {
				remove()
			}

			erasure := c.erasure(jsapi.Erasure{}).Erasure
			c.runFor(30 * time.Second)
			want := []jsapi.ErasingServer{{Name: c.rigs[absent].config.ServerName, State: jsapi.ErasureUnreachable}}
			if waiting := c.erasure(erasure).Waiting; !slices.Equal(waiting, want) {
				t.Fatalf("the erasure waits for %v, want %v", waiting, want)
			}

			c.restartAllBut(absent) // the others forget the entries
			c.restart(absent)
			r := c.rigs[absent]
			if test.crashes { // before any checkpoint follows the snapshot
				r.onSubmit(event.Install, func() {
					r.onSubmit(event.Save, func() { r.disk.Inject(memfs.Fault{On: memfs.OpWrite, Under: "data/groups/10", Err: vfs.ErrNoSpace}) })
				})
			}
			c.runUntil("the server has caught up", func() bool { return r.firstStream().ErasedAt() == erasure.Index })
			if r.firstStream().Loaded() < erasure.Index {
				t.Fatal("the server has got no snapshot")
			}
			if test.crashes {
				c.kill(absent)
				r.submitted = nil
				r.disk.Heal()
				c.restart(absent)
			}
			c.expectErased(erasure)
		})
	}
}

// restartAllBut restarts the other servers.
func (c *cluster) restartAllBut(server int) {
	for i, r := range c.rigs {
		if i != server {
			c.kill(i)
			r.forgetRequestConn()
			c.restart(i)
		}
	}
	c.run(100)
}

func TestErasureOfRemovedMessagesIsRefused(t *testing.T) {
	old := newClusterOf(t, 3, func(config *engine.Config) { config.HoldVersion = rules.Oldest })
	old.create("S", 3)
	old.expect(0, eraseSubject, beginErasure, "erasing removed messages")

	c := newCluster(t, 3)
	c.create("S", 3)
	c.expect(0, eraseSubject, fmt.Sprintf(`{"weir_erase":{"group":%d,"index":1000}}`, meta.FirstGroup), "does not know this erasure")
	erasure := c.erasure(jsapi.Erasure{}).Erasure
	c.expect(0, "$JS.API.STREAM.DELETE.S", "", `"success":true`)
	c.create("S", 3)
	c.erasure(jsapi.Erasure{})
	c.expect(0, eraseSubject, string(jsapi.AppendJSON(nil, jsapi.EraseRequest{Erasure: &erasure})), "does not know this erasure")
}

// TestErasureWaitsForABackup erases a message that a running backup has yet to read.
func TestErasureWaitsForABackup(t *testing.T) {
	const messages = 256 // more than a backup reads ahead
	for _, test := range []struct {
		name            string
		seq             int
		wholly, crashes bool
	}{
		{name: "in a sealed block", seq: messages - 30}, {name: "in the last block", seq: messages},
		{name: "with all removed messages", seq: messages - 30, wholly: true}, {name: "and a crash", seq: messages, crashes: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := newRig(t, func(config *engine.Config) { config.JetStream.BlockBytes = 256 << 10 })
			r.logged = func(line event.LogLine) {
				if line.Level >= event.Warn {
					t.Errorf("the server logs: %s", line.Text)
				}
			}
			r.open(1, `"headers":true`)
			r.open(2, `"headers":true`)
			r.pass(5)
			for _, id := range []ident.Conn{1, 2} { // the next PING comes after the test
				r.read(id)
				r.send(id, "PONG\r\n")
			}
			r.send(1, "SUB answer 1\r\nSUB chunks 2\r\n")
			r.api("STREAM.CREATE.S", `{"name":"S"}`)
			noise, body := rand.NewChaCha8([32]byte{}), make([]byte, 16<<10)
			for seq := 1; seq <= messages; seq++ {
				if _, _ = noise.Read(body); seq == test.seq {
					copy(body, removedText)
				}
				r.pub(1, "S", "", string(body))
			}

			r.send(2, "SUB progress 1\r\n")
			ask := func(body string) (response jsapi.EraseResponse) {
				r.pub(2, eraseSubject, "progress", body)
				if err := json.Unmarshal(r.messages(2)[0].payload, &response); err != nil || response.Error != nil {
					t.Fatal(err, response.Error)
				}
				return response
			}

			var crashed *memfs.FS
			var question string
			data, _ := r.backupAs("S", `,"weir_since":{}`, func() { // an incremental backup may pause for long
				ask(fmt.Sprintf(`{"seq":%d,"no_erase":%t}`, test.seq, test.wholly))
				if test.wholly {
					question = string(jsapi.AppendJSON(nil, jsapi.EraseRequest{Erasure: new(ask(beginErasure).Erasure)}))
				}
				r.pass(35)
				if crashed = r.disk.Crash(memfs.LoseAll, 0); !test.wholly {
					return
				}
				if waiting := ask(question).Waiting; len(waiting) != 1 || waiting[0].State != jsapi.ErasureRetained {
					t.Errorf("during the backup, the erasure waits for %v", waiting)
				}
			})
			if text, _ := subjects(t, data); strings.Count(text, ";") != messages || strings.Contains(text, "\x00") {
				t.Errorf("the backup has %q", text)
			}

			if test.crashes {
				r.disk, r.written, r.ops = crashed, nil, nil
				r.config.Boot++
				r.start()
			}
			r.pass(25)
			if files := r.filesWith("data", removedText); len(files) > 0 {
				t.Errorf("%v still have the message", files)
			}
			if test.wholly && len(ask(question).Waiting) > 0 {
				t.Error("the erasure has not ended after the backup")
			}
		})
	}
}
