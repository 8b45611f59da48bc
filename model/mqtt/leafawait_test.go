package mqtt

import (
	"slices"
	"testing"
)

const rebuiltSystem = 100

func TestBacklogWaitsForTheStreamsOfARebuiltHub(t *testing.T) {
	const alarmConn = depotConn
	readings := LinkFilter{Pattern: "reading.>", Want: WantedByStream}
	other := LinkFilter{Pattern: "other", Want: WantedByStream}
	alarms := LinkFilter{Pattern: "alarm", Want: WantedBySession}
	reading := func(to string) Op { return publishOp(deviceConn, "reading."+to, 1, 1) }
	alarm := publishOp(alarmConn, "alarm", 1, 1)
	rebuilt := openOp(hubConn)
	rebuilt.Leaf.Login.SystemHash = rebuiltSystem

	for name, test := range map[string]struct {
		// before precedes the outage, and after follows the first connection to the new hub.
		before, after []Op
		patient       bool
		// early crosses while the hub has no stream for the readings, and late afterwards.
		early, late []string
	}{
		"the stream is restored":     {late: []string{"reading.1"}},
		"the stream never comes":     {patient: true, late: []string{"reading.1"}},
		"a delivery was in flight":   {before: []Op{reading("0")}, late: []string{"reading.0", "reading.1"}},
		"another stream comes first": {after: []Op{selectOp(hubConn, other)}, late: []string{"reading.1"}},
		"publishers go on": {
			after: []Op{alarm, publishOp(alarmConn, "reading.2", 1, 1)}, early: []string{"alarm"}, late: []string{"reading.1", "reading.2"},
		},
		"the link fails again": {
			after: []Op{publishOp(deviceConn, "unwanted", 1, 1), awayOp(hubConn), reading("2"), rebuilt, selectOp(hubConn)},
			late:  []string{"reading.1", "reading.2"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture()
			f.do(connectOp(deviceConn, "meter"), connectOp(alarmConn, "smoke"), openOp(hubConn), selectOp(hubConn, readings, other, alarms))
			f.do(slices.Concat(test.before, []Op{awayOp(hubConn), reading("1"), rebuilt, selectOp(hubConn)}, test.after)...)
			f.reload(t)
			f.now += int64(MissingStreamTimeout) - 1
			f.Tick()
			if got, awaited := f.drainLeaf(hubConn), f.Leafs()[0].Leaf.Awaited; !slices.Equal(got, test.early) || awaited != readings.Pattern {
				t.Fatalf("%q cross while the queue waits for %q, want %q", got, awaited, test.early)
			}

			if test.patient {
				f.now++
				f.Tick()
			} else {
				f.do(selectOp(hubConn, readings))
			}
			if got := f.drainLeaf(hubConn); !slices.Equal(got, test.late) || f.Deadline() != 0 {
				t.Errorf("%q cross, want %q; the next deadline is %d", got, test.late, f.Deadline())
			}
		})
	}
}

func TestOnlyABacklogForAStreamOfAnotherSystemWaits(t *testing.T) {
	for name, test := range map[string]struct {
		want   Want
		system uint64
	}{
		"the same hub has deleted its stream": {WantedByStream, uint64(hubConn)},
		"only a session wanted the backlog":   {WantedBySession, rebuiltSystem},
	} {
		f := newFixture()
		reopen := openOp(hubConn)
		reopen.Leaf.Login.SystemHash = test.system
		f.do(connectOp(deviceConn, "meter"), openOp(hubConn), selectOp(hubConn, LinkFilter{Pattern: "a", Want: test.want}), awayOp(hubConn))
		f.do(publishOp(deviceConn, "a", 1, 1), reopen)
		if got := f.drainLeaf(hubConn); len(got) != 1 {
			t.Errorf("%s: %q cross", name, got)
		}
	}
}
