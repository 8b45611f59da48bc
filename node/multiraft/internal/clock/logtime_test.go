package clock

import "testing"

func TestFloorOutlastsAClockThatIsSetBack(t *testing.T) {
	var f LogTime
	f.Raise(1000, 10)
	f.Raise(990, 20) // an entry that was applied late does not lower it
	if got := f.Time(1025, 30); got != 1025 {
		t.Errorf("the time is %d although the clock is right", got)
	}
	if got := f.Time(500, 40); got != 1030 {
		t.Errorf("the time is %d after the clock was set back", got)
	}
}
