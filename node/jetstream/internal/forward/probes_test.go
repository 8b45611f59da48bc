package forward

import "testing"

func TestProbeWaitsLessTheMoreIsQueuedBehindItsWindow(t *testing.T) {
	backlog := &queue{bytes: 1600}
	for queued, want := range map[uint64]int{0: 1600, windowBytesMin: 800, 3 * windowBytesMin: 400, queueBytesMax: 100} {
		wait := turn{backlog: backlog, parts: wholeParts - int(queuedParts(queued, windowBytesMin))}
		if got, _ := wait.Congestion(); got != want {
			t.Errorf("with %d bytes queued it waits for %d, want %d", queued, got, want)
		}
	}
}
