package integration

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"weir/model/jsapi"
	"weir/model/rules"
	"weir/node/engine"
	"weir/node/event"
)

// archiver is a single server with one message, and the reader of its consumer c, which has an ack wait of a minute.
type archiver struct {
	restoreRig
	// counts has the delivery count of each delivery so far, and reply the reply subject of the last one.
	counts []uint64
	reply  string
}

func newArchiver(t *testing.T, ackPolicy string, maxDeliver int) *archiver {
	a := &archiver{restoreRig: newRestoreRig(t)}
	a.stream("CREATE", "S", `"subjects":["s"]`)
	const format = `{"stream_name":"S","config":{"durable_name":"c","ack_policy":%q,"ack_wait":%d,"max_deliver":%d}}`
	a.must("CONSUMER.CREATE.S.c", fmt.Sprintf(format, ackPolicy, time.Minute, maxDeliver))
	a.publish("s", "a")
	a.fetch()
	return a
}

// fetch reports whether the message comes.
func (a *archiver) fetch() bool {
	a.sleep(int64(time.Second))
	got := a.pull()
	for _, m := range got {
		ack, _ := jsapi.ParseAckReply(m.reply)
		a.counts, a.reply = append(a.counts, ack.Delivered), m.reply
	}
	return len(got) > 0
}

// restartAfter stops the server in order, so that it begins with its checkpoint, and fetches once it runs again.
func (a *archiver) restartAfter(outage time.Duration) {
	a.node.Step(event.Input{Kind: event.Shutdown})
	a.settle()
	a.now.Mono += int64(outage)
	a.now.Wall += int64(outage)
	a.restart()
	a.connect()
	a.fetch()
}

// expectCounts refuses the message until it no longer comes, and compares all delivery counts.
func (a *archiver) expectCounts(want ...uint64) {
	a.t.Helper()
	for comes := true; comes && len(a.counts) <= len(want); comes = a.fetch() {
		a.pub(1, a.reply, "", "-NAK")
	}
	if !slices.Equal(a.counts, want) {
		a.t.Errorf("the delivery counts are %v, want %v", a.counts, want)
	}
}

func TestRestartsUseUpNoAttemptUnderAckAll(t *testing.T) {
	for _, c := range []struct {
		name, ackPolicy string
		maxDeliver      int
		outage          time.Duration
		want            []uint64
	}{
		{name: "brief", ackPolicy: "all", maxDeliver: 2, want: []uint64{1, 2, 3, 4, 5}},
		{name: "longer than the ack wait", ackPolicy: "all", maxDeliver: 2, outage: time.Hour, want: []uint64{1, 2, 3, 4, 5}},
		{name: "at most once", ackPolicy: "all", maxDeliver: 1, want: []uint64{1}},
		{name: "at most once, long", ackPolicy: "all", maxDeliver: 1, outage: time.Hour, want: []uint64{1}},
		{name: "explicit acks", ackPolicy: "explicit", maxDeliver: 2, want: []uint64{1, 2}},
		{name: "explicit acks, long", ackPolicy: "explicit", maxDeliver: 2, outage: time.Hour, want: []uint64{1, 2}},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := newArchiver(t, c.ackPolicy, c.maxDeliver)
			for range 3 {
				a.restartAfter(c.outage)
			}
			a.expectCounts(c.want...)
		})
	}
}

func TestBackupKeepsTheAttemptsOfRepeatedMessages(t *testing.T) {
	a := newArchiver(t, "all", 3)
	a.restartAfter(0)
	a.restartAfter(0)
	config := a.config("S")
	data, _ := a.backup("S", nil)

	a.rig = newRig(t, func(*engine.Config) {})
	a.connect()
	a.mustRestore(config, data)
	a.fetch() // the restore is one more repetition
	a.expectCounts(1, 2, 3, 4, 5, 6)
}

// The reader may never have got a message that was pending at the backup, and its ack of a newer message would cover that one too.
func TestRestoreRepeatsPendingMessagesUnderAckAll(t *testing.T) {
	for ackPolicy, want := range map[string][]uint64{"all": {1, 2}, "explicit": {2}} {
		for _, version := range []rules.Version{rules.Previous, rules.Latest} {
			a := newArchiver(t, ackPolicy, 3)
			a.publish("s", "b")
			a.now.Wall -= int64(time.Millisecond) // a delivery that seems to lie ahead of the backup must not pass for a delayed NAK
			config := a.config("S")
			data, _ := a.backup("S", nil)

			a.rig = newRig(t, func(config *engine.Config) { config.HoldVersion = version })
			a.connect()
			a.mustRestore(config, data)
			var got []uint64
			for _, m := range a.pull() {
				ack, _ := jsapi.ParseAckReply(m.reply)
				got = append(got, ack.StreamSeq)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s, version %v: the messages %v come after the restore, want %v", ackPolicy, version, got, want)
			}

			a.stream("UPDATE", "S", `"subjects":["s","t"]`)
			if a.fetch() {
				t.Errorf("%s, version %v: an update of the stream repeats messages", ackPolicy, version)
			}
		}
	}
}
