package delivery

import (
	"testing"
	"time"
)

func TestCopiesShareAThinLinkAndKeepItsQueueShort(t *testing.T) {
	for _, bytesPerSecond := range []int{32e3, 250e3, 12e6} {
		early, late := windowMax, copyWindowStart
		var delay time.Duration
		for range 200 {
			delay = time.Duration(early+late) * time.Second / time.Duration(bytesPerSecond)
			early, late = copyWindow.Next(early, delay, true), copyWindow.Next(late, delay, true)
		}
		if delay > 4*time.Second || early > 2*late || late > 2*early {
			t.Errorf("%d bytes/s: windows of %d and %d bytes, and a queue of %v", bytesPerSecond, early, late, delay)
		}
	}
}

func TestCopyWindowOpensOnALongLinkOnlyWhenItIsUsed(t *testing.T) {
	busy, idle := copyWindowStart, copyWindowStart
	for range 8 {
		busy, idle = copyWindow.Next(busy, 300*time.Millisecond, true), copyWindow.Next(idle, 300*time.Millisecond, false)
	}
	if busy != windowMax || idle != copyWindowStart {
		t.Errorf("the windows are %d and %d bytes", busy, idle)
	}
}
