package faultgen

import (
	"time"

	"pgregory.net/rapid"

	"weir/sim/weirtest"
)

// Some bugs need a message that is held up for seconds while the rest of the program goes on undisturbed. A worker's write waits in a paused
// server, another worker takes over the job, and then the old write lands on the newer ones. Among a dozen faults that seldom happens,
// because the other faults stop the second worker too, or destroy the waiting write.

// These tables are part of the format of failure files, like those of drawAim.
var (
	// Mostly the faults that hold a message without losing it.
	loneKinds = rapid.SampledFrom([]weirtest.Kind{
		weirtest.Pause, weirtest.Pause, weirtest.Partition, weirtest.Pause, weirtest.Pause, weirtest.PartitionOneWay, weirtest.Pause, weirtest.PowerOff,
	})
	// Mostly requests, because only they change data when they arrive late.
	loneMessages = rapid.SampledFrom([]weirtest.Message{
		weirtest.Request, weirtest.Request, weirtest.Request, weirtest.Ack, weirtest.Request, weirtest.Request, weirtest.Delivery, weirtest.Answer,
	})
	// In percent of the window.
	loneLengths = rapid.SampledFrom([]int{50, 100, 70, 100})
)

// drawLoneFault draws a fault that hits the server of a message's client, early in the window, and lasts for most of it.
func drawLoneFault(t *rapid.T, during time.Duration) weirtest.Fault {
	f := weirtest.Fault{Kind: loneKinds.Draw(t, "kind"), Aim: weirtest.Aim{
		Message:   loneMessages.Draw(t, "message"),
		ItsServer: true,
		Lasts:     max(fraction(during, loneLengths.Draw(t, "length"), 100), time.Millisecond),
	}}
	// The time passes the start of the program, and the count reaches each step of a job. rapid prefers small numbers, so a sum of two
	// spreads the counts more evenly than one would.
	f.At = fraction(during, rapid.IntRange(0, steps/4-1).Draw(t, "step"), steps)
	f.Aim.Skip = skips.Draw(t, "skip") + rapid.IntRange(0, 7).Draw(t, "more")
	f.For = max(during-f.At, time.Millisecond)
	return f
}
