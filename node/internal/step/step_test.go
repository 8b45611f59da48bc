package step

import (
	"slices"
	"testing"

	"weir/node/event"
)

func TestLocalClockIsKeptApartFromClusterTime(t *testing.T) {
	var c Context
	now := event.Time{Mono: 1, Wall: 2}
	if c.Begin(now, 3); c.Now() != now || c.Wall != 3 {
		t.Errorf("local %v, cluster %d", c.Now(), c.Wall)
	}
}

func TestLogLinesAreEmittedOnce(t *testing.T) {
	var c Context
	var out event.Outputs
	c.Log(event.Warn, "line")
	c.Flush(&out)
	c.Flush(&out)
	if want := []event.LogLine{{Level: event.Warn, Text: "line"}}; !slices.Equal(out.Logs, want) {
		t.Errorf("got %v, want %v", out.Logs, want)
	}
}
