package integration

import (
	"fmt"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/storage"
	"weir/spec/ident"
)

// storeClient sends protocol text to a server, and returns the answers.
type storeClient struct {
	t    *testing.T
	send func(text string) string
}

// singleStoreClient starts a server, and connects to it.
func singleStoreClient(t *testing.T, limit func(*jsapi.Limits)) (storeClient, *rig) {
	r := newRig(t, func(config *engine.Config) { limit(&config.JetStream.Limits) })
	var connectedTo uint64 // the boot of the server
	return storeClient{t: t, send: func(text string) string {
		if connectedTo != r.config.Boot {
			connectedTo = r.config.Boot
			r.open(1, `"headers":true`)
			r.send(1, "SUB _INBOX.q.* 1\r\n")
		}
		r.send(1, text)
		return r.read(1)
	}}, r
}

func (c *cluster) storeClient(server int) storeClient {
	return storeClient{t: c.t, send: func(text string) string {
		return c.exchange(server, func(r *rig, id ident.Conn) { r.send(id, text) })
	}}
}

// publishText returns the protocol text of a request. fields are the lines of its header, if it has one.
func publishText(subject, fields, body string) string {
	if fields == "" {
		return fmt.Sprintf("PUB %s _INBOX.q.1 %d\r\n%s\r\n", subject, len(body), body)
	}
	head := "NATS/1.0\r\n" + fields + "\r\n\r\n"
	return fmt.Sprintf("HPUB %s _INBOX.q.1 %d %d\r\n%s%s\r\n", subject, len(head), len(head)+len(body), head, body)
}

// expect sends requests, and checks how many of the answers contain want.
func (s storeClient) expect(text string, count int, want string) {
	s.t.Helper()
	if got := s.send(text); strings.Count(got, want) != count {
		s.t.Fatalf("%.100q: want %d times %q, got %.600q", text, count, want, got)
	}
}

// succeed sends requests, and checks that each is answered without an error.
func (s storeClient) succeed(text string) {
	s.t.Helper()
	if got := s.send(text); strings.Contains(got, `"error"`) || strings.Count(got, "MSG _INBOX") != strings.Count(text, "PUB ") {
		s.t.Fatalf("%.100q: got %.600q", text, got)
	}
}

func (s storeClient) create(name, options string) {
	s.t.Helper()
	s.succeed(publishText("$JS.API.STREAM.CREATE."+name, "", `{"name":"`+name+`",`+options+`}`))
}

// fill publishes until even an empty message is refused.
func (s storeClient) fill(subject string) {
	for _, size := range []int{1000, 0} {
		for !strings.Contains(s.send(publishText(subject, "", strings.Repeat("x", size))), `"error"`) {
		}
	}
}

const objectStoreOptions = `"subjects":["$O.b.>"],"discard":"new","allow_rollup_hdrs":true,"allow_direct":true`

func chunksText(upload string, sizes ...int) (text string) {
	for _, size := range sizes {
		text += publishText("$O.b.C."+upload, "", strings.Repeat("x", size))
	}
	return text
}

func metadataText(upload string, chunks int) string {
	return publishText("$O.b.M.o", "Nats-Rollup: sub", fmt.Sprintf(`{"nuid":%q,"chunks":%d}`, upload, chunks))
}

// expectOldObjectThenReplace checks that the upload "old" is current. It cleans up after the upload "bad", and then replaces the object.
func (s storeClient) expectOldObjectThenReplace() {
	s.t.Helper()
	get := publishText("$JS.API.DIRECT.GET.OBJ_b.$O.b.M.o", "", "")
	s.expect(get, 1, `"nuid":"old"`)
	s.succeed(publishText("$JS.API.STREAM.PURGE.OBJ_b", "", `{"filter":"$O.b.C.bad"}`))
	s.succeed(chunksText("new", 100, 100) + metadataText("new", 2))
	s.expect(get, 1, `"nuid":"new"`)
}

// TestRefusedChunkLeavesTheObjectAlone has each limit refuse the last chunk of an upload. The metadata gets the same error, or says that chunks
// are missing if another leader has taken over.
func TestRefusedChunkLeavesTheObjectAlone(t *testing.T) {
	for _, cause := range []struct {
		name, options, err string
		limit              func(l *jsapi.Limits, replicas int64)
	}{
		{name: "max_bytes", options: `,"max_bytes":6000`, err: "maximum bytes exceeded", limit: func(*jsapi.Limits, int64) {}},
		{name: "max_msg_size", options: `,"max_msg_size":3500`, err: `"err_code":10054`, limit: func(*jsapi.Limits, int64) {}},
		{name: "account", err: `"err_code":10002`, limit: func(l *jsapi.Limits, replicas int64) { l.Account.MaxStore = 6000 * replicas }},
		{name: "server", err: `"err_code":10023`, limit: func(l *jsapi.Limits, _ int64) { l.ServerMaxStore = 4000 }},
	} {
		old, chunks := chunksText("old", 1000)+metadataText("old", 1), chunksText("bad", 3000, 4000)
		t.Run(cause.name+"/one server", func(t *testing.T) {
			s, _ := singleStoreClient(t, func(l *jsapi.Limits) { cause.limit(l, 1) })
			s.create("OBJ_b", objectStoreOptions+cause.options)
			s.succeed(old)
			s.expect(chunks+metadataText("bad", 2), 2, cause.err)
			s.expectOldObjectThenReplace()
		})
		t.Run(cause.name+"/follower", func(t *testing.T) {
			c := newClusterOf(t, 3, func(config *engine.Config) { cause.limit(&config.JetStream.Limits, 3) })
			c.storeClient(0).create("OBJ_b", objectStoreOptions+`,"num_replicas":3`+cause.options)
			c.run(20)
			leader := int(c.leaderOf("OBJ_b")[1] - '1')
			s := c.storeClient((leader + 1) % 3)
			s.succeed(old)
			s.expect(chunks+metadataText("bad", 2), 2, cause.err)

			c.kill(leader)
			c.run(60)
			s.expect(metadataText("bad", 2), 1, jsapi.ChunksMissing)
			s.expectOldObjectThenReplace()
		})
	}
}

func TestEachUploadGetsTheReasonOfItsOwnRefusal(t *testing.T) {
	const tooLarge, storeFull = "message size exceeds", "maximum bytes exceeded"
	s, _ := singleStoreClient(t, func(*jsapi.Limits) {})
	s.create("OBJ_b", objectStoreOptions+`,"max_msg_size":3500,"max_bytes":4000`)
	s.succeed(chunksText("old", 1000) + metadataText("old", 1))

	s.expect(chunksText("large", 4000), 1, tooLarge)
	s.expect(chunksText("late", 3000), 1, storeFull)
	s.succeed(chunksText("lossy", 100))
	s.expect(metadataText("lossy", 2), 1, jsapi.ChunksMissing)
	s.expect(metadataText("large", 1), 1, tooLarge)
	s.expect(metadataText("late", 1), 1, storeFull)
}

// TestRefusalOfTheOnlyChunkRefusesTheMetadata leaves the store without any sign of the upload, also for the leader that gets the metadata.
func TestRefusalOfTheOnlyChunkRefusesTheMetadata(t *testing.T) {
	c := newClusterOf(t, 3, func(*engine.Config) {})
	c.storeClient(0).create("OBJ_b", objectStoreOptions+`,"num_replicas":3,"max_msg_size":3500`)
	c.run(20)
	leader := int(c.leaderOf("OBJ_b")[1] - '1')
	s := c.storeClient((leader + 1) % 3)
	s.expect(chunksText("first", 4000)+metadataText("first", 1), 2, `"err_code":10054`)

	s.succeed(chunksText("old", 1000) + metadataText("old", 1))
	s.expect(chunksText("bad", 4000), 1, `"err_code":10054`)
	c.kill(leader)
	c.run(60)
	s.expect(metadataText("bad", 1), 1, jsapi.ChunksMissing)
	s.expectOldObjectThenReplace()
}

func TestRefusedChunkLeavesTheObjectAloneBehindAServerWithoutJetStream(t *testing.T) {
	c := newClusterOf(t, 2, func(config *engine.Config) { config.JetStream.Enabled = config.ServerName == "n1" })
	c.storeClient(0).create("OBJ_b", objectStoreOptions+`,"max_msg_size":3500`)
	c.run(20)
	s := c.storeClient(1)
	s.succeed(chunksText("old", 1000) + metadataText("old", 1))
	s.expect(chunksText("bad", 4000)+metadataText("bad", 1), 2, `"err_code":10054`)
	s.expectOldObjectThenReplace()
}

func TestObjectThatHasLostChunksCannotBeUpdatedRenamedOrCopied(t *testing.T) {
	s, _ := singleStoreClient(t, func(*jsapi.Limits) {})
	s.create("OBJ_b", objectStoreOptions)
	named := func(name, upload string) string {
		return publishText("$O.b.M."+name, "Nats-Rollup: sub", fmt.Sprintf(`{"nuid":%q,"chunks":2}`, upload))
	}

	s.succeed(chunksText("old", 10, 10) + named("o", "old"))
	s.expect(publishText("$JS.API.DIRECT.GET.OBJ_b.$O.b.M.o", "", ""), 1, "Nats-Rollup: sub")
	s.expect(publishText("$JS.API.DIRECT.GET.OBJ_b.$O.b.M.o", "", ""), 0, "Weir-Chunks-Sent")
	for _, purge := range []string{`{"filter":"$O.b.C.old","keep":1}`, `{"filter":"$O.b.C.old"}`} {
		s.succeed(publishText("$JS.API.STREAM.PURGE.OBJ_b", "", purge))
		s.expect(named("o", "old")+named("renamed", "old"), 2, jsapi.ChunksMissing)
	}

	s.expect(named("expired", "a"), 1, jsapi.ChunksMissing)
	s.expect(chunksText("b", 10)+named("expiring", "b"), 1, jsapi.ChunksMissing)
	s.succeed(chunksText("c", 10, 10) + named("whole", "c"))
}

func TestChunkThatAFullDiskRefusesLeavesTheObjectAlone(t *testing.T) {
	s, r := singleStoreClient(t, func(*jsapi.Limits) {})
	r.storage = storage.Options{ReserveBytes: 128 << 10, LogReserveBytes: 256 << 10}
	r.storage.Log.SegmentBytes = 1 << 20
	r.restart()
	s.create("OBJ_b", objectStoreOptions)
	s.succeed(chunksText("old", 1000) + metadataText("old", 1))

	r.disk.SetCapacity(r.disk.Used() + 1<<20)
	sent := 1
	for ; !strings.Contains(s.send(chunksText("bad", 50_000)), `"err_code":10023`); sent++ {
		if sent == 1000 {
			t.Fatal("the disk does not fill up")
		}
	}
	r.disk.SetCapacity(0)
	r.restart()
	s.expect(metadataText("bad", sent), 1, jsapi.ChunksMissing)
	s.expectOldObjectThenReplace()
}

func TestReloadEndsAShortageOnlyIfTheDiskHasSpace(t *testing.T) {
	s, r := singleStoreClient(t, func(*jsapi.Limits) {})
	r.storage = storage.Options{ReserveBytes: 128 << 10, LogReserveBytes: 256 << 10}
	r.storage.Log.SegmentBytes = 1 << 20
	r.restart()
	s.create("OBJ_b", objectStoreOptions)
	shortAfterReload := func() bool {
		r.node.Step(event.Input{Kind: event.Reloaded, Reload: &event.Reload{
			ControlLineBytes: 4096, PayloadBytes: 1 << 20, PendingBytes: 64 << 20, Connections: 100,
			PingIntervalNanos: 120e9, PingsOut: 2, AuthTimeoutNanos: 2e9,
		}})
		r.settle()
		return strings.Contains(s.send(chunksText("small", 10)), `"err_code":10023`)
	}

	r.disk.SetCapacity(r.disk.Used() + 1<<20)
	for sent := 1; !strings.Contains(s.send(chunksText("large", 50_000)), `"err_code":10023`); sent++ {
		if sent == 1000 {
			t.Fatal("the disk does not fill up")
		}
	}
	r.disk.SetCapacity(r.disk.Used())
	if !shortAfterReload() {
		t.Error("a reload lets a full disk take messages")
	}
	r.disk.SetCapacity(0)
	if shortAfterReload() {
		t.Error("messages are refused after the disk has been freed and the server reloaded")
	}
}

// TestFullStorageTakesWritesThatNeedNoRoom lets one stream use up the storage of the account or of the server. The others go on replacing and
// deleting, but cannot grow.
func TestFullStorageTakesWritesThatNeedNoRoom(t *testing.T) {
	for name, limit := range map[string]func(*jsapi.Limits){ // order-free: each by itself
		"account": func(l *jsapi.Limits) { l.Account.MaxStore = 20_000 },
		"server":  func(l *jsapi.Limits) { l.ServerMaxStore = 20_000 },
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := singleStoreClient(t, limit)
			s.create("KV_locks", `"subjects":["lock.*"],"max_msgs_per_subject":1,"discard":"new","allow_atomic":true`)
			s.create("KV_history", `"subjects":["key.*"],"max_msgs_per_subject":5,"discard":"new","allow_rollup_hdrs":true`)
			s.create("OBJ_b", objectStoreOptions)
			s.create("BYTES", `"max_bytes":1000`)
			s.create("MSGS", `"max_msgs":3`)
			s.create("LOG", `"max_msgs":-1`)
			value := strings.Repeat("x", 200)
			steady := strings.Repeat(publishText("lock.a", "", value)+publishText("BYTES", "", value)+publishText("MSGS", "", value), 10)
			s.succeed(steady + publishText("lock.b", "", "") + publishText("key.a", "", "x") + publishText("key.b", "", "x"))
			s.succeed(chunksText("old", 1000) + metadataText("old", 1))
			s.fill("LOG")

			s.succeed(steady)
			s.succeed(publishText("lock.a", "Nats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\nNats-Batch-Commit: 1", value[:100]))
			s.expect(publishText("lock.c", "", value)+publishText("key.a", "", value), 2, `"error"`)

			const remove, purge = "KV-Operation: DEL", "KV-Operation: PURGE\r\nNats-Rollup: sub"
			s.succeed(publishText("lock.b", remove, "") + publishText("key.a", remove, "") + publishText("key.b", purge, ""))
			s.expect(publishText("key.never", remove, ""), 1, `"error"`)
			s.succeed(publishText("$O.b.M.o", "Nats-Rollup: sub", `{"nuid":"old","chunks":0,"deleted":true}`))
			s.succeed(publishText("$JS.API.STREAM.PURGE.OBJ_b", "", `{"filter":"$O.b.C.old"}`))
			s.succeed(publishText("lock.c", "", value))
		})
	}
}

func TestStreamAsLargeAsItsQuotaGoesOn(t *testing.T) {
	s, _ := singleStoreClient(t, func(l *jsapi.Limits) { l.Account.MaxStore = 10_000 })
	s.create("S", `"max_bytes":10000`)
	burst := ""
	for i := range 40 {
		one := publishText("S", "", strings.Repeat("x", i*i*37%3000))
		s.succeed(one)
		burst += one
	}
	s.succeed(burst)
	s.expect(publishText("S", "", strings.Repeat("x", 10_000)), 1, `"err_code":10002`)
}

// TestBurstCannotReuseTheRoomOfOneMessage sends several messages that could each replace the same large one, before any of them is applied.
func TestBurstCannotReuseTheRoomOfOneMessage(t *testing.T) {
	value := strings.Repeat("x", 2000)
	for name, first := range map[string]string{ // order-free: each by itself
		"put":    publishText("key.a", "", value),
		"rollup": publishText("key.b", "Nats-Rollup: all", value),
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := singleStoreClient(t, func(l *jsapi.Limits) { l.Account.MaxStore = 10_000 })
			s.create("KV_b", `"subjects":["key.*"],"max_msgs_per_subject":2,"discard":"new","allow_rollup_hdrs":true`)
			s.create("LOG", `"max_msgs":-1`)
			s.succeed(publishText("key.a", "", value) + publishText("key.a", "", value[:100]) + strings.Repeat(publishText("key.c", "", value), 2))
			s.fill("LOG")

			second := publishText("key.a", "", value)
			if name == "rollup" {
				second = publishText("key.c", "", value)
			}
			s.expect(first+second, 1, `"err_code":10002`)
		})
	}
}
