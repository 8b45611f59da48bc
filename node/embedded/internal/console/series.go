package console

import (
	"cmp"
	"slices"
	"time"
)

// remembered is how far a series goes back, and fewestPoints is what it keeps however many others there are.
const (
	remembered   = time.Hour
	fewestPoints = 4
)

// series is a line through points, the oldest first. A value that does not change takes two points, for however long.
type series []point

type point struct {
	at    time.Duration
	value float64
}

func (s series) last() point { return s[len(s)-1] }

// add appends a later point, and forgets those that the remembered time does not need.
func (s *series) add(p point) {
	points := *s
	if n := len(points); n >= 2 && points[n-1].value == p.value && points[n-2].value == p.value {
		points = points[:n-1]
	}
	points = append(points, p)

	for len(points) > 2 && points[1].at <= p.at-remembered {
		points = slices.Delete(points, 0, 1)
	}
	if cap(points) > 2*len(points)+fewestPoints {
		points = slices.Clone(points)
	}
	*s = points
}

// thin removes points where they are closest, until no more than limit remain. The first and the last two stay, and so the newest rate.
func (s *series) thin(limit int) {
	points := *s
	gapWithout := func(i int) time.Duration { return points[i+1].at - points[i-1].at }
	for len(points) > limit {
		closest := 1
		for i := 2; i < len(points)-2; i++ {
			if gapWithout(i) < gapWithout(closest) {
				closest = i
			}
		}
		points = slices.Delete(points, closest, closest+1)
	}
	*s = points
}

// valueAt interpolates. The time must not be after the last point.
func (s series) valueAt(at time.Duration) float64 {
	i, exact := slices.BinarySearchFunc(s, at, func(p point, at time.Duration) int { return cmp.Compare(p.at, at) })
	if exact || i == 0 {
		return s[i].value
	}
	before, after := s[i-1], s[i]
	return before.value + (after.value-before.value)*float64(at-before.at)/float64(after.at-before.at)
}

// resample returns values that are RecordEvery apart and end at the last point. For a counter they are its growth a second.
func (s series) resample(counter bool) []float32 {
	end := s.last().at
	span := min(end-s[0].at, remembered).Round(RecordEvery)

	values := []float32{}
	for at := end - span + RecordEvery; at <= end; at += RecordEvery {
		value := s.valueAt(at)
		if counter {
			value = max(value-s.valueAt(at-RecordEvery), 0) / RecordEvery.Seconds()
		}
		values = append(values, float32(value))
	}
	return values
}
