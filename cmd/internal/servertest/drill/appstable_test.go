//go:build unix

package drill

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"weir/cmd/internal/servertest/testbed"
)

func expectTaken(t *testing.T, m *meter, want string) {
	t.Helper()
	if got := m.take().String(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOnlyASuccessEndsAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m meter
		for _, err := range []error{io.EOF, io.EOF, nil} {
			m.begin()
			time.Sleep(time.Second)
			m.end(err)
		}
		time.Sleep(time.Minute)
		expectTaken(t, &m, "2/3 3.00s 3.00s")
		expectTaken(t, &m, "0/0 0.00s 0.00s")

		m.arrived()
		time.Sleep(time.Minute)
		expectTaken(t, &m, "0/1 60.00s 60.00s")
	})
}

func TestARedeliveryIsADuplicateOrLateOrPrompt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m meter
		m.delivered(1, 1)
		m.delivered(3, 1)
		expectTaken(t, &m, "0/2 0.00s 0.00s")
		if missing := m.firstMissing(); missing != 2 {
			t.Errorf("the first missing message is %d, want 2", missing)
		}

		m.noteOutage()
		m.delivered(1, 2)
		m.delivered(2, 2)
		m.delivered(3, 1)
		expectTaken(t, &m, "0/3 0.00s 0.00s, 2 twice")

		m.noteOutage()
		time.Sleep(workerAckWait)
		m.noteOutage() // of a round that the instance misses
		m.delivered(4, 2)
		m.delivered(5, 1)
		expectTaken(t, &m, "0/2 8.00s 8.00s, 1 late")
	})
}

func stalled(stall time.Duration) cell { return cell{stalls: []time.Duration{stall}} }

// columnOf returns a column with one observation, from a round whose election took two seconds.
func columnOf(app string, survives bool, c cell) column {
	return column{
		apps:         applications,
		observations: []observation{{cell: c, app: app, round: 1, survives: survives}},
		failovers:    []failover{{election: 2 * time.Second}},
	}
}

func TestPromisesToApplications(t *testing.T) {
	before := cell{tried: 100, failed: 1, stalls: []time.Duration{time.Second}}
	for _, c := range []struct {
		outage, app string
		now         cell
		wrong, late int
	}{
		{pauseOutage, "async publish", before, 1, 0},
		{stepDownOutage, "KV put", before, 1, 0},
		{killOutage, "publish", cell{tried: 100, failed: 3, stalls: []time.Duration{requestMax}}, 0, 0},
		{killOutage, "publish", cell{tried: 100, failed: 20}, 0, 1},
		{killOutage, "publish", cell{tried: 100, failed: 17, stalls: make([]time.Duration, 4)}, 0, 0}, // in four times as many rounds
		{pauseOutage, consumeApp, stalled(pauseTime), 0, 0},
		{restartOutage, consumeApp, stalled(30 * time.Second), 0, 1},
	} {
		var r Report
		previous := columnOf(c.app, false, before)
		previous.wrong = []string{"lost message"}
		r.checkApps(c.outage, columnOf(c.app, false, c.now), []column{previous})
		if len(r.Wrong) != c.wrong || len(r.Late) != c.late {
			t.Errorf("%s, %s, %v: want %d wrong and %d late, got\n%v", c.outage, c.app, c.now, c.wrong, c.late, &r)
		}
	}

	var r Report
	if r.checkApps(killOutage, column{wrong: []string{"lost message"}}, nil); r.OK() {
		t.Error("a lost message passes")
	}
}

func TestAnUndecidedHistoryOfTheTestedServerEndsTheReport(t *testing.T) {
	var r Report
	r.checkApps(killOutage, column{gaps: []string{"whether S is linearizable"}}, []column{{gaps: []string{"that of an earlier release"}}})
	if want := "not checked: kill: whether S is linearizable\n"; r.String() != want {
		t.Errorf("got %q, want %q", &r, want)
	}
}

func TestPromisesToClientsOfSurvivingServers(t *testing.T) {
	const little = time.Millisecond
	for _, c := range []struct {
		outage, app string
		seen        cell
		wrong, late int
	}{
		{outage: killOutage, app: "publish", seen: cell{failed: 1}, wrong: 1},
		{outage: killOutage, app: "request", seen: cell{failed: 1}},
		{outage: killOutage, app: "busy Fetch", seen: cell{duplicates: 1}, wrong: 1},
		{outage: killOutage, app: "busy Fetch", seen: cell{late: 100}, late: 1},
		{outage: killOutage, app: "ordered worker", seen: stalled(workerAckWait), late: 1},
		{outage: killOutage, app: "busy object get", seen: cell{failed: 1}, wrong: 1},
		{outage: killOutage, app: "KV get", seen: stalled(time.Second)},
		{outage: killOutage, app: "KV get", seen: stalled(time.Second + little), late: 1},
		{outage: stepDownOutage, app: consumeApp, seen: stalled(pauseTime), late: 1},
		{outage: silenceOutage, app: consumeApp, seen: stalled(3 * time.Second)},
		{outage: silenceOutage, app: consumeApp, seen: stalled(3*time.Second + little), late: 1},
		{outage: pauseOutage, app: consumeApp, seen: stalled(pauseTime + time.Second + little), late: 1},
	} {
		check := func(survives bool) *Report {
			own := columnOf(c.app, survives, c.seen)
			r := &Report{}
			r.checkApps(c.outage, own, nil)
			return r
		}

		if r := check(true); len(r.Wrong) != c.wrong || len(r.Late) != c.late {
			t.Errorf("%+v: got\n%v", c, r)
		}
		if r := check(false); !r.OK() {
			t.Errorf("%+v on the failed server: got\n%v", c, r)
		}
	}
}

func TestClientsOfTheFailedServerSeeNoMoreDuplicates(t *testing.T) {
	columnWith := func(counts []int) column {
		c := column{apps: applications}
		for _, n := range counts {
			c.observations = append(c.observations, observation{cell: cell{duplicates: n}, app: "busy Consume"})
		}
		return c
	}

	usual := slices.Repeat([]int{0, 5, 90, 25}, 5)
	for _, c := range []struct {
		name        string
		now, before []int
		passes      bool
	}{
		{name: "the same", now: usual, before: usual, passes: true},
		{name: "one unlucky kill", now: append([]int{500}, usual...), before: usual, passes: true},
		{name: "more lost connections", now: slices.Repeat(usual, 3), before: usual, passes: true},
		{name: "nothing to compare with", now: usual, passes: true},
		{name: "whole buffers come twice", now: slices.Repeat([]int{190}, 20), before: usual},
		{name: "one each in place of none", now: slices.Repeat([]int{1}, 20), before: make([]int, 20)},
	} {
		var r Report
		if r.checkApps(killOutage, columnWith(c.now), []column{columnWith(c.before)}); r.OK() != c.passes {
			t.Errorf("%s: got\n%v", c.name, &r)
		}
	}
}

func TestOnlyTheEndOfAnOldPullIsExcused(t *testing.T) {
	leadershipChange := jetstream.ErrConsumerLeadershipChanged.Error()
	for _, c := range []struct {
		oldPulls bool
		seen     cell
		wrong    int
	}{
		{oldPulls: true, seen: cell{failed: 2, errors: map[string]int{leadershipChange: 2}}},
		{oldPulls: false, seen: cell{failed: 2, errors: map[string]int{leadershipChange: 2}}, wrong: 1},
		{oldPulls: true, seen: cell{failed: 2, errors: map[string]int{leadershipChange: 1, "timeout": 1}}, wrong: 1},
		{oldPulls: true, seen: cell{failed: 1, errors: map[string]int{leadershipChange: 1}, duplicates: 1}, wrong: 1},
	} {
		own := columnOf(consumeApp, true, c.seen)
		own.observations[0].oldPulls = c.oldPulls

		var r Report
		if r.checkApps(restartOutage, own, nil); len(r.Wrong) != c.wrong {
			t.Errorf("%+v: got\n%v", c, &r)
		}
	}
}

func TestTableSeparatesTheClientsOfSurvivingServers(t *testing.T) {
	own := column{name: "weir", apps: []application{{name: "worker"}}, rounds: 3}
	for _, stall := range []time.Duration{3 * time.Second, time.Second, 2 * time.Second} {
		own.observations = append(own.observations, observation{cell: stalled(stall), app: "worker", survives: true})
		own.failovers = append(own.failovers, failover{Failover: testbed.Failover{PubAck: stall, Delivery: 2 * stall}})
	}
	lost := cell{tried: 5, failed: 1, errors: map[string]int{"timeout": 1}, duplicates: 2, stalls: []time.Duration{9 * time.Second}}
	own.observations = append(own.observations, observation{cell: lost, app: "worker"})

	got := formatColumns(killOutage, []column{own})
	const want = `clients of surviving servers    weir
  worker                        0/0 2.00s 3.00s
clients of the failed server    weir
  worker                        1/5 9.00s 9.00s, 2 twice
  duplicates per round          0.7
from the kill, median (range)   weir
  to the next PubAck            2s (1s to 3s)
  to the next delivery          4s (2s to 6s)
weir, worker, clients of the failed server, 1 times: timeout
`
	if !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
