package console

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

const valuesPerHour = int(time.Hour / RecordEvery)

func TestPlotsHaveTheLastHourOfOneIncarnation(t *testing.T) {
	c := newCluster("n1", "n2")
	stream := c.add("S", "n2")
	for i := range 2 * valuesPerHour {
		if i < 2*valuesPerHour-60 {
			stream.Info.State.LastSeq += 50
		}
		c.record()
	}
	stream.Info.State.LastSeq += 70
	c.record()

	const page = "?view=stream&account=A&stream=S"
	s := getState(t, c.console("n1"), page)
	expect(t, "stored a second", s.Plots[0].Values, slices.Concat(slices.Repeat([]float32{5}, valuesPerHour-61), make([]float32, 60), []float32{7}))
	expect(t, "rate", s.Streams[0].Rate, 7)
	objects := c.console("n2").history.objects
	expect(t, "points of a constant", len(objects[object{"A", "S", ""}].series[1]), 2)

	stream.Info.Created++
	c.record()
	expect(t, "values of a new stream of that name", len(getState(t, c.console("n1"), page).Plots[0].Values), 0)

	c.streams = nil
	c.record()
	expect(t, "histories of the server and the account", len(objects), 2)
}

func TestManyBusyStreamsShareThePoints(t *testing.T) {
	const streams = 5000
	c := newCluster("n1")
	h := &c.console("n1").history
	c.record()
	names := make([]object, streams)
	for i := range names {
		names[i] = object{account: "A", stream: fmt.Sprint(i)}
	}
	for step := range uint64(60) {
		h.now += 8 * RecordEvery
		for _, of := range names {
			h.add(of, 0, streamMeasures, 80*step, step, step)
		}
		h.thin()
	}

	shared := 0
	for _, of := range names {
		for _, s := range h.objects[of].series {
			shared += len(s) - fewestPoints
		}
	}
	if shared > pointsMax {
		t.Errorf("the series share %d points", shared)
	}
	expect(t, "a steady rate", h.plots(names[0], "")[0].Values, slices.Repeat([]float32{1}, valuesPerHour))
}
