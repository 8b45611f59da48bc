package crossing

import (
	"testing"
	"time"

	"weir/model/marks"
	"weir/model/mqtt"
)

func TestALargeMessageGetsTheTimeThatItsLinkNeeds(t *testing.T) {
	const kB = 1000 - mqtt.LeafDeliveryOverhead
	for _, c := range []struct {
		name            string
		firstTook, want time.Duration
	}{
		{"before the first ack", 0, 100 * time.Second},
		{"after a fast kilobyte", time.Millisecond, 100_000 * fastestByte},
		{"at 4 kB/s", 250 * time.Millisecond, 25 * time.Second},
		{"after a pause of the far end", time.Minute, 100 * time.Second},
	} {
		var w Window
		first, since := marks.Position{Run: 1, Number: 1}, int64(1)
		if c.firstTook > 0 {
			w.Sent(first, kB, since)
		}
		w.Sent(marks.Position{Run: 1, Number: 2}, 99_000+kB, since)
		since += int64(c.firstTook)
		w.Settle(first, since)

		if messages, from, due := w.Awaited(); messages != 1 || from != since || time.Duration(due-from) != c.want {
			t.Errorf("%s: %d messages since %d are due after %v, want 1 since %d after %v", c.name, messages, from, time.Duration(due-from), since, c.want)
		}
	}
}
