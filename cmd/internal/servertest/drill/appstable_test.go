//go:build unix

package drill

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyASuccessEndsAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m meter
		m.reset()
		expect := func(want string) {
			t.Helper()
			if got := m.addTo(cell{}).String(); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}

		for _, err := range []error{io.EOF, io.EOF, nil} {
			m.begin()
			time.Sleep(time.Second)
			m.end(err)
		}
		time.Sleep(time.Minute)
		expect("2/3 3.00s")

		m.arrived()
		time.Sleep(time.Minute)
		expect("2/4 60.00s")
	})
}

func TestPromisesToApplications(t *testing.T) {
	before := cell{tried: 100, failed: 1, stall: time.Second}
	for _, c := range []struct {
		outage, app string
		now         cell
		wrong, late int
	}{
		{pauseOutage, "async publish", before, 1, 0},
		{stepDownOutage, "KV put", before, 1, 0},
		{killOutage, "publish", cell{tried: 100, failed: 3, stall: requestMax}, 0, 0},
		{killOutage, "publish", cell{tried: 100, failed: 20}, 0, 1},
		{stepDownOutage, consumeApp, cell{stall: pauseTime}, 0, 1},
		{pauseOutage, consumeApp, cell{stall: pauseTime}, 0, 0},
		{restartOutage, consumeApp, cell{stall: 30 * time.Second}, 0, 1},
	} {
		var r Report
		previous := column{cells: map[string]cell{c.app: before}, wrong: []string{"lost message"}}
		r.checkApps(c.outage, column{cells: map[string]cell{c.app: c.now}}, []column{previous})
		if len(r.Wrong) != c.wrong || len(r.Late) != c.late {
			t.Errorf("%s, %s, %v: want %d wrong and %d late, got\n%v", c.outage, c.app, c.now, c.wrong, c.late, &r)
		}
	}

	var r Report
	if r.checkApps(killOutage, column{wrong: []string{"lost message"}}, nil); r.OK() {
		t.Error("a lost message passes")
	}
}
