package integration

import (
	"strings"
	"testing"

	"weir/node/engine"
)

// TestUnconfirmedClockExpiresNothing sets the clock of a stream's only server an hour ahead while it is connected to at most one peer.
// Messages with half an hour to live must stay.
func TestUnconfirmedClockExpiresNothing(t *testing.T) {
	for _, story := range []struct {
		name string
		// alone isolates the server for a while, restart starts it with the wrong clock, and one gives it exactly one peer.
		alone, restart, one bool
	}{
		{name: "starts alone", alone: true, restart: true},
		{name: "starts with one other", restart: true, one: true},
		{name: "starts alone, then with one other", alone: true, restart: true, one: true},
		{name: "loses the others", alone: true},
		{name: "loses all but one", one: true},
	} {
		t.Run(story.name, func(t *testing.T) { unconfirmedClock(t, story.alone, story.restart, story.one) })
	}
}

func unconfirmedClock(t *testing.T, alone, restart, one bool) {
	c := newClusterOf(t, 3, func(*engine.Config) {})
	got := c.request(0, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["S"],"num_replicas":1,"max_age":1800000000000}`)
	if !strings.Contains(got, `"did_create":true`) {
		t.Fatal(got)
	}
	for range 20 {
		c.request(0, "S", "x")
	}
	holder := int(c.leaderOf("S")[1] - '1')
	first, second := (holder+1)%3, (holder+2)%3
	if restart {
		c.kill(holder)
	}
	if alone || !one {
		c.kill(first)
	}
	c.kill(second)
	c.rigs[holder].now.Wall += 3600e9
	if restart {
		c.rigs[holder].forgetRequestConn()
		c.restart(holder)
	}
	c.run(150)
	if alone {
		c.rigs[first].forgetRequestConn()
		c.restart(first)
		c.run(150)
	}
	if !one {
		c.rigs[second].forgetRequestConn()
		c.restart(second)
		c.run(150)
	}
	if got := c.request(first, "$JS.API.STREAM.INFO.S", ""); !strings.Contains(got, `"messages":20`) {
		t.Errorf("afterwards: %s", got)
	}
}
