// Package faultgen generates schedules of faults for property tests with pgregory.net/rapid.
//
// When a property fails, rapid shrinks the case: fewer faults that begin earlier, end sooner and hit only server 0. Only the faults needed
// for the failure remain. Check runs such a property in virtual time. To draw and run the cases yourself, use Schedules:
//
//	rapid.Check(t, func(t *rapid.T) {
//		faults := faultgen.Schedules(3, time.Minute).Draw(t, "faults")
//		rapid.SyncTest(t, func(t *rapid.T) {
//			c := weirtest.Start(t, weirtest.Servers(3))
//			c.Play(faults)
//			...
//		})
//	})
package faultgen

import (
	"time"

	"pgregory.net/rapid"

	"weir/sim/weirtest"
)

// FaultsMax is the largest number of faults in a schedule.
const FaultsMax = 20

// kinds are the kinds of faults, the simplest to understand first.
var kinds = []weirtest.Kind{
	weirtest.PowerOff, weirtest.Disconnect, weirtest.Pause, weirtest.DiskFull, weirtest.SlowDisk, weirtest.Partition, weirtest.PartitionOneWay,
}

// Schedules generates up to FaultsMax faults for a cluster with a number of servers. They begin and end within the given time, and each hits one
// server or all.
func Schedules(servers int, during time.Duration) *rapid.Generator[weirtest.Schedule] {
	return schedulesOf(kinds, servers, during)
}

func schedulesOf(kinds []weirtest.Kind, servers int, during time.Duration) *rapid.Generator[weirtest.Schedule] {
	fault := rapid.Custom(func(t *rapid.T) weirtest.Fault { return draw(t, kinds, servers, during) })
	return rapid.Custom(func(t *rapid.T) weirtest.Schedule { return rapid.SliceOfN(fault, 0, FaultsMax).Draw(t, "faults") })
}

func draw(t *rapid.T, kinds []weirtest.Kind, servers int, during time.Duration) weirtest.Fault {
	f := weirtest.Fault{Kind: rapid.SampledFrom(kinds).Draw(t, "kind")}
	f.At = span(during-time.Millisecond).Draw(t, "at")
	f.For = time.Millisecond + span(during-f.At-time.Millisecond).Draw(t, "for")
	if f.Kind == weirtest.SlowDisk {
		f.By = time.Millisecond + span(time.Second).Draw(t, "by")
	}
	if server := rapid.IntRange(0, servers).Draw(t, "server"); server < servers {
		f.Servers = []int{server}
	}
	return f
}

// span generates whole milliseconds up to a bound.
func span(most time.Duration) *rapid.Generator[time.Duration] {
	return rapid.Map(rapid.Int64Range(0, max(most.Milliseconds(), 0)), func(n int64) time.Duration { return time.Duration(n) * time.Millisecond })
}
