package integration

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weir/model/meta"
	"weir/model/stream"
	"weir/node/engine"
	"weir/node/event"
	"weir/node/jetstream"
	"weir/node/monitor"
	"weir/node/replica"
	"weir/spec/gate"
	"weir/spec/ident"
)

// listedBucket is a bucket whose readers stand still until they subscribe. Each value begins with its sequence.
type listedBucket struct {
	*lockstep
	name, prefix string
	last         int
}

const (
	kvDelete = "KV-Operation: DEL\r\n"
	kvPurge  = "KV-Operation: PURGE\r\nNats-Rollup: sub\r\n"
)

func newListedBucket(l *lockstep, name, fields string) *listedBucket {
	b := &listedBucket{lockstep: l, name: name, prefix: strings.NewReplacer("KV_", "$KV.", "OBJ_", "$O.").Replace(name) + "."}
	b.configure("CREATE", fields)
	b.run(10)
	if len(l.rigs) > 1 {
		l.leader = int(l.leaderOf(name)[1] - '1')
	}
	return b
}

// threeKeys returns a bucket with the keys a, b and c.
func threeKeys(t *testing.T, servers, history int) *listedBucket {
	b := newListedBucket(newLockstep(t, servers, ""), "KV_B", fmt.Sprint(`,"max_msgs_per_subject":`, history))
	b.put("a", "b", "c")
	return b
}

func (b *listedBucket) configure(verb, fields string) {
	const config = `{"name":%q,"subjects":["%s>"],"allow_rollup_hdrs":true,"allow_msg_ttl":true,"num_replicas":%d%s}`
	b.expect(0, "$JS.API.STREAM."+verb+"."+b.name, fmt.Sprintf(config, b.name, b.prefix, len(b.rigs), fields), `"created"`)
}

func (b *listedBucket) api(endpoint, body string) {
	b.expect(b.leader, "$JS.API.STREAM."+endpoint+"."+b.name, body, `"type"`)
}

func (b *listedBucket) put(keys ...string) { b.write("", 0, keys...) }

func (b *listedBucket) write(fields string, padding int, keys ...string) {
	c, hdr := b.caller(b.leader), "NATS/1.0\r\n"+fields+"\r\n"
	for _, key := range keys {
		b.last++
		message := fmt.Sprintf("%s<%d>%s", hdr, b.last, strings.Repeat("x", padding))
		c.rig.read(c.id)
		c.rig.send(c.id, fmt.Sprintf("HPUB %s%s %s %d %d\r\n%s\r\n", b.prefix, key, c.inbox, len(hdr), len(message), message))
		c.await(fmt.Sprintf(`"seq":%d}`, b.last))
	}
}

// open creates a consumer, and returns its client, which has not subscribed yet.
func (b *listedBucket) open(policy, keys string) *caller {
	const request = `{"stream_name":%q,"config":{"ack_policy":"none","mem_storage":true,"num_replicas":1,"inactive_threshold":600000000000,
		"flow_control":true,"idle_heartbeat":5000000000,"deliver_subject":"list.%d","deliver_policy":%q,"filter_subject":%q}}`
	c := b.caller(b.leader + 1)
	c.ask(b.consumerAPI("CREATE", c), fmt.Sprintf(request, b.name, c.id, policy, b.prefix+keys), `"created"`)
	return c
}

func (b *listedBucket) list() *caller { return b.open("last_per_subject", ">") }

func (b *listedBucket) consumerAPI(verb string, c *caller) string {
	return fmt.Sprintf("$JS.API.CONSUMER.%s.%s.C%d", verb, b.name, c.id)
}

var listedValue = regexp.MustCompile(`\.(\w+) 2 \$JS\.ACK\.\S+\.(\d+) [^<]*<(\d+)>`)

// expectValues subscribes, and checks the deliveries since the last call. "a1/2" is key a with the value 1 and a pending count of 2.
func (b *listedBucket) expectValues(c *caller, want string) {
	b.t.Helper()
	b.audit()
	c.rig.send(c.id, fmt.Sprintf("SUB list.%d 2\r\n", c.id))
	b.run(3)
	b.audit()

	var got []string
	for _, m := range listedValue.FindAllStringSubmatch(c.rig.read(c.id), -1) {
		got = append(got, m[1]+m[3]+"/"+m[2])
	}
	if strings.Join(got, " ") != want {
		b.t.Fatalf("the reader has got %v, want %s", got, want)
	}
}

func (b *listedBucket) audit() {
	r := b.rigs[b.leader]
	r.node.Engine().Audit()
	r.node.Engine().EachReplica(func(_ ident.Group, member *replica.Replica) {
		if machine, ok := member.Machine().(*stream.Machine); ok {
			machine.Audit()
		}
	})
}

// expectFallbacks checks the causes that the servers have counted, and whether they hold copies.
func (b *listedBucket) expectFallbacks(want string, wantCopies bool) {
	b.t.Helper()
	var causes string
	var bytes int64
	for i, r := range b.rigs {
		if b.down[i] {
			continue
		}
		bytes += r.memoryOf("lists")
		for _, f := range (source{r}).Snapshot(monitor.Want{}).ListFallbacks {
			causes += strings.Repeat(f.Name+" ", int(f.Count))
		}
	}
	if strings.TrimSpace(causes) != want || bytes > 0 != wantCopies {
		b.t.Fatalf("the fallbacks are %q, want %q; copies take %d bytes, want any: %t", causes, want, bytes, wantCopies)
	}
}

func (b *listedBucket) wait(d time.Duration) {
	b.elapse(d)
	b.run(2)
}

func TestListShowsTheBucketAtItsStart(t *testing.T) {
	for _, c := range []struct {
		servers, history int
		later            string
	}{
		{servers: 1, history: 1, later: "c4/2 a6/1 b9/0"},
		{servers: 3, history: 3, later: "c4/4 a6/3 b7/2 b8/1 b9/0"},
	} {
		b := threeKeys(t, c.servers, c.history)
		first, second, filtered, abandoned := b.list(), b.list(), b.open("last_per_subject", "a"), b.list()
		b.write(kvDelete, 0, "c")
		b.put("a")
		b.write(kvPurge, 0, "a")
		b.put("b", "b", "b")

		b.expectValues(first, "a1/2 b2/1 c3/0 "+c.later)
		b.expectValues(second, "a1/2 b2/1 c3/0 "+c.later)
		b.expectValues(filtered, "a1/0 a6/0")
		b.expectValues(b.list(), "c4/2 a6/1 b9/0")
		b.expectFallbacks("", true)
		abandoned.ask(b.consumerAPI("DELETE", abandoned), "", `"success":true`)
		b.expectFallbacks("", false)
	}
}

func TestHistoryOutlastsTheRollupOfItsKey(t *testing.T) {
	b := threeKeys(t, 1, 5)
	b.put("a", "a")
	history, list := b.open("all", "a"), b.list()
	b.write(kvPurge, 0, "a")
	b.expectValues(history, "a1/2 a4/1 a5/0 a6/0")
	b.expectValues(list, "b2/2 c3/1 a5/0 a6/0")
	b.expectFallbacks("", false)
}

func TestListGetsNoRemovedValue(t *testing.T) {
	for _, c := range []struct{ name, endpoint, body, want, cause string }{
		{"erased", "MSG.DELETE", `{"seq":3}`, "a1/1 b4/0", "removal"},
		{"copy erased", "MSG.DELETE", `{"seq":2}`, "a1/2 c3/1 b4/0", "removal"},
		{"successor erased", "MSG.DELETE", `{"seq":4}`, "a1/1 c3/0", "removal"},
		{"key purged", "PURGE", `{"filter":"$KV.B.b"}`, "a1/1 c3/0", "removal"},
		{"copy purged", "PURGE", `{"filter":"$KV.B.b","keep":1}`, "a1/2 c3/1 b4/0", "removal"},
		{"start purged", "PURGE", `{"seq":3}`, "c3/1 b4/0", "removal"},
		{"all keys purged", "PURGE", `{"filter":"$KV.B.*"}`, "", "removal"},
		{"other keys purged", "PURGE", `{"filter":"$KV.B.d.*"}`, "a1/2 b2/1 c3/0 b4/0", ""},
	} {
		for history := 1; history <= 2; history++ {
			t.Run(fmt.Sprint(c.name, history), func(t *testing.T) {
				b := threeKeys(t, 1, history)
				reader := b.list()
				b.write(kvPurge, 0, "b")
				b.api(c.endpoint, c.body)
				b.expectValues(reader, c.want)
				b.expectFallbacks(c.cause, false)
			})
		}
	}
}

func TestListGetsNoExpiredValue(t *testing.T) {
	for _, c := range []struct {
		name, ttl, update, want string
		overwrite               bool
	}{
		{name: "expired", ttl: "2s", want: "a1/2 c3/0"},
		{name: "copy expired", ttl: "2s", overwrite: true, want: "a1/2 c3/1 b5/0"},
		{name: "max_age changed", ttl: "1h", overwrite: true, update: `,"max_age":600000000000`, want: "a1/2 c3/1 b5/0"},
		{name: "replaced by a marker", ttl: "2s", update: `,"subject_delete_marker_ttl":60000000000`, want: "a1/2 c3/0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := threeKeys(t, 1, 1)
			b.write("Nats-TTL: "+c.ttl+"\r\n", 0, "b")
			reader := b.list()
			if c.overwrite {
				b.write("Nats-TTL: 1h\r\n", 0, "b")
			}
			b.configure("UPDATE", `,"max_msgs_per_subject":1`+c.update)
			b.wait(3 * time.Second)
			b.expectValues(reader, c.want)
			b.expectFallbacks("expiry", false)
		})
	}
}

func TestListOutlastsTheExpiryOfAKey(t *testing.T) {
	for history := 1; history <= 2; history++ {
		b := newListedBucket(newLockstep(t, 1, ""), "KV_B", fmt.Sprint(`,"max_msgs_per_subject":`, history))
		b.write("Nats-TTL: 2s\r\n", 0, "a")
		b.put("b", "c")
		reader := b.list()
		b.wait(3 * time.Second)
		b.write(kvPurge, 0, "c")
		b.expectValues(reader, "b2/1 c3/0 c4/0")
		b.expectFallbacks("expiry", false)
	}
}

// The key has had a value all the time, so the list must go on to the newer value.
func TestListFallsBackWhenAReplacedValueExpires(t *testing.T) {
	b := threeKeys(t, 1, 2)
	b.write("Nats-TTL: 2s\r\n", 0, "b")
	reader := b.list()
	b.put("b")
	b.wait(3 * time.Second)
	b.expectValues(reader, "a1/2 c3/1 b5/0")
	b.expectFallbacks("expiry", false)
}

func TestListSkipsAnOutdatedDeleteMarker(t *testing.T) {
	for _, marker := range []string{kvDelete, kvPurge} {
		b := threeKeys(t, 1, 1)
		b.write(marker, 0, "a")
		b.put("d")
		list, history := b.list(), b.open("all", ">")
		b.put("a", "d")
		b.expectValues(list, "b2/3 c3/2 d5/0 a6/1 d7/0")
		b.expectValues(history, "b2/3 c3/2 a6/1 d7/0")
		b.expectFallbacks("marker marker", false)
	}
}

func TestListEndsBeforeItsSkippedMarkers(t *testing.T) {
	b := threeKeys(t, 1, 1)
	b.write(kvDelete, 0, "d", "e")
	list, history := b.list(), b.open("all", ">")
	b.put("c", "d", "e")
	b.expectValues(list, "a1/4 b2/3 c3/0 c6/2 d7/1 e8/0")
	b.expectValues(history, "a1/4 b2/3 c3/2 c6/2 d7/1 e8/0")
	b.expectFallbacks("marker marker", false)
}

func TestListWaitsForCopiesFromTheDisk(t *testing.T) {
	for _, c := range []struct {
		err         error
		want, cause string
	}{
		{want: "a1/2 b2/1 c3/0 a5/1 c6/0"},
		{err: errors.New("I/O error"), want: "b2/3 a5/1 c6/0", cause: "disk"},
	} {
		r := newRig(t, func(config *engine.Config) { config.JetStream.CacheBytes = 1 })
		l := &lockstep{cluster: &cluster{t: t, rigs: []*rig{r}}}
		b := newListedBucket(l, "KV_B", `,"max_msgs_per_subject":1`)
		b.put("a", "b", "c")
		b.write("", 100<<10, "fills.block")

		reader := b.open("last_per_subject", "*")
		r.delays = func(done *event.Completion) bool { return done.Kind == event.Fetch }
		b.put("a", "c")
		b.expectValues(reader, "")

		r.delays = nil
		r.delayed[0].Done.Err = c.err
		r.node.StepAll(r.delayed)
		b.expectValues(reader, c.want)
		b.expectFallbacks(c.cause, false)
	}
}

// Until its copy is read, nobody knows that the last message will be skipped. The list then goes on to the newer values.
func TestListCountsAFallbackForAMarkerThatWasStillOnTheDisk(t *testing.T) {
	r := newRig(t, func(config *engine.Config) { config.JetStream.CacheBytes = 1 })
	b := newListedBucket(&lockstep{cluster: &cluster{t: t, rigs: []*rig{r}}}, "KV_B", `,"max_msgs_per_subject":1`)
	b.put("a")
	b.write(kvDelete, 0, "b")
	b.write("", 100<<10, "fills.block")

	reader := b.open("last_per_subject", "*")
	b.put("a")
	r.delays = func(done *event.Completion) bool { return done.Kind == event.Fetch }
	b.put("b")
	b.expectValues(reader, "a1/1")

	r.delays = nil
	r.node.StepAll(r.delayed)
	b.expectValues(reader, "a4/1 b5/0")
	b.expectFallbacks("marker", false)
}

func TestListFallsBackWhenItsLeaderChanges(t *testing.T) {
	for cause, change := range map[string]func(*listedBucket){
		"replicated": func(b *listedBucket) { b.api("LEADER.STEPDOWN", "") },
		"failover":   func(b *listedBucket) { b.kill(b.leader) },
	} {
		b := threeKeys(t, 3, 1)
		reader := b.list()
		b.put("b")
		b.run(20)
		change(b)
		b.run(60)
		b.expectValues(reader, "a1/2 c3/1 b4/0")
		b.expectFallbacks(cause, false)
	}
}

// After the restart, no message from before the creation of the consumer is left to show that it had a listing.
func TestRestartCountsAFallbackForAListThatHadOnlyCopies(t *testing.T) {
	b := threeKeys(t, 1, 1)
	before := b.openStored("last_per_subject", natsJSOptions)
	b.put("a", "b", "c")
	b.expectFallbacks("", true)
	b.rigs[0].restart()

	after := b.caller(0)
	after.rig.send(after.id, fmt.Sprintf("SUB list.%d 2\r\n", before.id))
	b.run(10)
	after.expectDeliveries("4/1 5/2 6/3")
	b.expectFallbacks("failover", false)
}

// The server of the client restarts too, so the next leader has nothing but the record.
func TestNewLeaderCountsAFallbackForAListThatHadOnlyCopies(t *testing.T) {
	b := threeKeys(t, 3, 1)
	b.list()
	b.run(20)
	b.put("a", "b", "c")
	b.restartAll()
	b.run(60)
	b.expectFallbacks("failover", false)
}

// The values have later timestamps than the consumer, although they were stored before its creation.
func TestHandoverCountsItsFallbackAfterAClockWasSetBack(t *testing.T) {
	b := threeKeys(t, 3, 1)
	b.stepClocks(2*time.Hour, 0, 1, 2)
	b.put("a", "b", "c")
	b.stepClocks(-2*time.Hour, 0, 1, 2)
	b.put("d")
	b.list()
	b.run(20)

	b.caller(b.leader).publish("$JS.API.STREAM.LEADER.STEPDOWN."+b.name, "in", "")
	b.await(b.rigs[b.leader].replica(meta.FirstGroup + 1).Transferring)
	b.expectFallbacks("replicated", false)
}

// TestHandoverCountsItsFallbackBeforeItCanBeCommitted checks the moment after which a crash would leave the next leader an ordinary consumer.
func TestHandoverCountsItsFallbackBeforeItCanBeCommitted(t *testing.T) {
	b := threeKeys(t, 3, 1)
	b.list()
	b.put("b")
	b.run(20)

	b.caller(b.leader).publish("$JS.API.STREAM.LEADER.STEPDOWN."+b.name, "in", "")
	leader := b.rigs[b.leader].replica(meta.FirstGroup + 1) // the bucket is the second stream
	b.await(leader.Transferring)
	b.expectFallbacks("replicated", true)
}

func TestListingsEndAfterAMinute(t *testing.T) {
	b := newListedBucket(newLockstep(t, 1, ""), "OBJ_B", "")
	b.put("C.o", "C.o", "C.o", "M.a")
	list, download, slowDownload := b.open("last_per_subject", "M.>"), b.open("all", "C.o"), b.open("all", "C.o")
	b.write("Nats-Rollup: sub\r\n", 0, "M.a")
	b.wait(jetstream.ListingTimeMax)
	b.expectFallbacks("time", false)
	b.expectValues(list, "a5/0")

	// The minute of a download begins only now.
	b.api("PURGE", `{"filter":"$O.B.C.o"}`)
	b.wait(jetstream.ListingTimeMax - 5*time.Second)
	b.expectValues(download, "o1/2 o2/1 o3/0")
	b.wait(5 * time.Second)
	b.expectFallbacks("time time", false)
	b.expectValues(slowDownload, "")
}

func TestDownloadDoesNotOutlastAWiderPurge(t *testing.T) {
	for _, wider := range []string{"", `{"filter":"$O.B.C.*"}`} {
		b := newListedBucket(newLockstep(t, 1, ""), "OBJ_B", "")
		b.put("C.o", "C.o", "C.o")
		download := b.open("all", "C.o")
		b.api("PURGE", `{"filter":"$O.B.C.o"}`)
		b.api("PURGE", wider)
		b.expectValues(download, "")
		b.expectFallbacks("removal", false)
	}
}

func TestCopiesYieldToTheMemoryLimit(t *testing.T) {
	l := &lockstep{cluster: &cluster{t: t, rigs: []*rig{newRig(t, withSmallLimit)}}}
	b := newListedBucket(l, "KV_B", `,"max_msgs_per_subject":1`)
	b.write("", smallLimit/40, "a")
	reader := b.list()
	b.put("a")
	b.expectValues(reader, "a2/0")

	b.list()
	b.put("a")
	b.expectFallbacks("memory", true)
	l.rigs[0].measureHeap(90, 0)
	l.rigs[0].measureHeap(90, 0)
	b.expectFallbacks("memory memory", false)
}

func TestCopiesAreBounded(t *testing.T) {
	gate.Only(t, "stores a hundred megabytes")

	const chunk = 1<<20 - 1<<10
	l := newLockstep(t, 1, "")
	purgeDuringDownload := func(chunks, size int) *listedBucket {
		b := newListedBucket(l, fmt.Sprint("OBJ_", l.conns), `,"storage":"memory"`)
		b.write("", size, slices.Repeat([]string{"C.o"}, chunks)...)
		b.open("all", "C.o")
		b.api("PURGE", `{"filter":"`+b.prefix+`C.o"}`)
		return b
	}

	purgeDuringDownload(stream.ListingCopiesMax+1, 0).expectFallbacks("messages", false)
	purgeDuringDownload(stream.StreamCopyBytesMax/chunk+1, chunk).expectFallbacks("messages memory", false)
	for range jetstream.ServerCopyBytesMax / stream.StreamCopyBytesMax {
		purgeDuringDownload(stream.StreamCopyBytesMax/chunk, chunk).expectFallbacks("messages memory", true)
	}
	purgeDuringDownload(1, chunk).expectFallbacks("messages memory memory", true)
}
