package integration

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"weir/model/meta"
	"weir/node/engine"
	"weir/node/event"
)

// coldBucket returns a bucket with the keys a, b, c and z, of which only z is in memory.
func coldBucket(t *testing.T) *listedBucket {
	c := newClusterOf(t, 3, func(config *engine.Config) {
		config.JetStream.CacheBytes, config.JetStream.BlockBytes = 1, 16<<10
	})
	b := newListedBucket(&lockstep{cluster: c}, "KV_B", `,"max_msgs_per_subject":1`)
	b.put("a", "b", "c")
	b.write("", 64<<10, slices.Repeat([]string{"z"}, 8)...)
	b.put("z")
	return b
}

// listWhile starts a reader, and calls meanwhile while the leader reads the first keys from its disk. It returns the sorted keys that a
// client has when it stops at a pending count of 0.
func (b *listedBucket) listWhile(reader *caller, meanwhile func()) string {
	for i, r := range b.rigs {
		if !b.down[i] && r.replica(meta.FirstGroup).Serving() {
			b.leader = i
		}
	}
	leader := b.rigs[b.leader]
	leader.delays = func(done *event.Completion) bool { return done.Kind == event.Fetch }
	got := b.readFor(reader, 3)
	if len(leader.delayed) == 0 {
		b.t.Fatalf("the list waits for no read, and has got %q", got)
	}

	meanwhile()
	leader.delays = nil
	leader.node.StepAll(leader.delayed)
	got += b.readFor(reader, 10)

	keys := map[string]bool{}
	for line := range strings.Lines(got) {
		delivery, isKey := strings.CutPrefix(line, "HMSG $KV.B.")
		if !isKey {
			continue
		}
		words := strings.Fields(delivery)
		keys[words[0]] = true
		if strings.HasSuffix(words[2], ".0") {
			return strings.Join(slices.Sorted(maps.Keys(keys)), " ")
		}
	}
	b.t.Fatalf("the list does not end: %q", got)
	return ""
}

func TestListOfANewLeaderHasAKeyThatIsOverwrittenDuringItsRead(t *testing.T) {
	readers := map[string]func(*listedBucket) *caller{
		"nats.go": (*listedBucket).list,
		"nats.js": func(b *listedBucket) *caller { return b.openStored("last_per_subject", natsJSKeysOptions) },
	}
	changes := map[string]func(*listedBucket){
		"step-down": func(b *listedBucket) { b.api("LEADER.STEPDOWN", "") },
		"crash":     func(b *listedBucket) { b.kill(b.leader) },
	}
	for library, open := range readers {
		for name, changeLeader := range changes {
			t.Run(library+"/"+name, func(t *testing.T) {
				b := coldBucket(t)
				reader := open(b)
				b.run(10)
				changeLeader(b)
				b.run(60)

				if got := b.listWhile(reader, func() { b.put("b") }); got != "a b c z" {
					t.Errorf("the list has the keys %q, want a, b, c and z", got)
				}
			})
		}
	}
}

// A removal ends a listing without any change of leader, and no new listing begins.
func TestListOfNatsJSHasAKeyThatIsOverwrittenAfterItsListingHasFallenBack(t *testing.T) {
	b := coldBucket(t)
	reader := b.openStored("last_per_subject", natsJSKeysOptions)
	got := b.listWhile(reader, func() {
		b.api("MSG.DELETE", `{"seq":1,"no_erase":true}`)
		b.put("b")
	})
	if !strings.HasSuffix(got, "b c z") {
		t.Errorf("the list has the keys %q, want b, c and z among them", got)
	}
}
