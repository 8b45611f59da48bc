package integration

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"weir/model/jsapi"
	"weir/model/stream"
	"weir/node/replica"
	"weir/spec/gate"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

const (
	natsGoOptions   = `"mem_storage":true,"num_replicas":1,"flow_control":true,"idle_heartbeat":5000000000,"inactive_threshold":600000000000`
	javaKeysOptions = `"headers_only":true`
	// longListKeys are too many for a leader to select in one step.
	longListKeys = stream.LocalSelectedMax + 10
)

// fill writes the keys from 1 to n, which get these sequences in an empty bucket.
func (b *listedBucket) fill(n int) {
	writer := b.caller(b.leader)
	var text strings.Builder
	for key := 1; key <= n; key++ {
		fmt.Fprintf(&text, "PUB %s%d 0\r\n\r\n", b.prefix, key)
		if key%256 == 0 || key == n {
			writer.rig.send(writer.id, text.String())
			text.Reset()
			b.settle()
		}
	}
	b.last += n
	writer.ask("$JS.API.STREAM.INFO."+b.name, "", fmt.Sprintf(`"last_seq":%d,`, b.last))
}

var listedKey = regexp.MustCompile(`MSG \$KV\.B\.(\w+) 2 (\S+)`)

// expectEachKeyOnce reads as many deliveries as the bucket has keys, as client libraries do. They must be the keys from 1 to n, without a
// gap in the consumer sequence, and end with a pending count of 0. text is what the client has received so far.
func (b *listedBucket) expectEachKeyOnce(c *caller, text string, n int) {
	b.t.Helper()
	seen := map[string]bool{}
	for tick := 0; tick < 100; tick++ {
		for _, m := range listedKey.FindAllStringSubmatch(text, -1) {
			at, _ := jsapi.ParseAckReply(m[2])
			if seen[m[1]] || at.ConsumerSeq != uint64(len(seen)+1) {
				b.t.Fatalf("after %d of %d keys comes the key %s as %s", len(seen), n, m[1], m[2])
			}
			seen[m[1]] = true
			if len(seen) == n || at.Pending == 0 {
				if len(seen) < n {
					b.t.Fatalf("the list ends after %d of %d keys", len(seen), n)
				}
				return
			}
		}
		for _, flow := range flowSubject.FindAllString(text, -1) {
			c.publish(flow, "", "")
		}
		text = b.readFor(c, 1)
	}
	b.t.Fatalf("the list has got only %d of %d keys", len(seen), n)
}

func TestLongListShowsTheBucketAtItsStart(t *testing.T) {
	gate.Only(t, "stores many messages")

	for _, servers := range []int{1, 3} {
		b := newListedBucket(newLockstep(t, servers, ""), "KV_B", `,"max_msgs_per_subject":2`)
		b.fill(longListKeys)
		var readers []*caller
		for _, options := range []string{javaKeysOptions, natsJSKeysOptions, natsGoOptions} {
			readers = append(readers, b.openStored("last_per_subject", options))
		}
		// Without a listing, the update of the first key would take the place of the key that has lost its value.
		b.put("1", "1000", "1000")

		for _, reader := range readers {
			b.expectEachKeyOnce(reader, "", longListKeys)
		}
		b.expectFallbacks("", false)

		readers[2].ask(b.consumerAPI("DELETE", readers[2]), "", `"success":true`)
		readers[2].ask(b.consumerAPI("INFO", readers[2]), "", "consumer not found")
	}
}

// recordedKeys counts the initial values that the replicated consumers of all servers have yet to deliver.
func (b *listedBucket) recordedKeys(reader *caller) (n int) {
	name := b.consumerAPI("INFO", reader)
	name = name[strings.LastIndexByte(name, '.')+1:]
	for _, r := range b.rigs {
		r.node.Engine().EachReplica(func(_ ident.Group, member *replica.Replica) {
			if machine, ok := member.Machine().(*stream.Machine); ok && machine.ReplicatedConsumer(name) != nil {
				n += machine.ReplicatedConsumer(name).NumSelected()
			}
		})
	}
	return n
}

func TestWatcherKeepsNoKeysAfterItsLongList(t *testing.T) {
	gate.Only(t, "stores many messages")

	for _, servers := range []int{1, 3} {
		b := newListedBucket(newLockstep(t, servers, ""), "KV_B", `,"max_msgs_per_subject":2`)
		b.fill(longListKeys)
		reader := b.openStored("last_per_subject", natsGoOptions)
		b.run(10)
		if n := b.recordedKeys(reader); n != servers*longListKeys {
			t.Fatalf("%d servers hold %d keys before the list", servers, n)
		}

		b.expectEachKeyOnce(reader, "", longListKeys)
		b.run(20)
		if n := b.recordedKeys(reader); n != 0 {
			t.Errorf("%d servers hold %d keys after the list", servers, n)
		}
		b.put("late")
		if got := b.readFor(reader, 10); !strings.Contains(got, "$KV.B.late") {
			t.Errorf("after its list, the watcher has got %q", got)
		}
	}
}

func TestPositionsOfWatchersCauseNoCheckpoint(t *testing.T) {
	b := threeKeys(t, 3, 1)
	for range 90 {
		b.readFor(b.openStored("last_per_subject", natsGoOptions), 0)
	}
	before := b.rigs[b.leader].checkpointBytes()
	for range 16 {
		b.put("a")
		b.run(6)
	}
	if after := b.rigs[b.leader].checkpointBytes(); after != before {
		t.Errorf("the checkpoint has gone from %d to %d bytes", before, after)
	}
}

func TestLongListsGoOnAtTheNextLeader(t *testing.T) {
	gate.Only(t, "stores many messages")

	for name, change := range map[string]func(*listedBucket){
		"step-down": func(b *listedBucket) { b.api("LEADER.STEPDOWN", "") },
		"crash":     func(b *listedBucket) { b.kill(b.leader) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newListedBucket(newLockstep(t, 3, ""), "KV_B", `,"max_msgs_per_subject":2`)
			b.fill(longListKeys)
			var readers []*caller
			for _, options := range []string{natsGoOptions, natsJSKeysOptions, javaKeysOptions} {
				readers = append(readers, b.openStored("last_per_subject", options))
			}
			b.put("1", "2")

			// The first deliveries are lost, so the next leader has to go back. The list of Java would be sent whole.
			b.drops = func(_, _ int, f *peerwire.Frame) bool { return f.Kind == peerwire.Msg }
			for _, reader := range readers[:2] {
				b.readFor(reader, 5)
			}
			b.drops = nil
			change(b)

			for _, reader := range readers {
				b.expectEachKeyOnce(reader, "", longListKeys)
			}
		})
	}
}

func TestListWithHundredsOfFiltersShowsTheBucketAtItsStart(t *testing.T) {
	const request = `{"stream_name":"KV_B","config":{"ack_policy":"none","deliver_subject":"list.%d","deliver_policy":"last_per_subject",` +
		`"filter_subjects":[%s"$KV.B.a","$KV.B.b","$KV.B.c"],` + natsGoOptions + `}}`
	var others strings.Builder
	for key := range 900 {
		fmt.Fprintf(&others, `"$KV.B.%d",`, key)
	}

	for _, servers := range []int{1, 3} {
		b := threeKeys(t, servers, 1)
		reader := b.caller(b.leader + 1)
		reader.ask(b.consumerAPI("CREATE", reader), fmt.Sprintf(request, reader.id, &others), `"created"`)
		b.put("b")
		b.expectValues(reader, "a1/2 b2/1 c3/0 b4/0")
		b.expectFallbacks("", false)
	}
}
