package sysinfo

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
)

// By default Go lets the heap double between two collections, assuming that the cost of one grows with the heap. Payloads contain
// no pointers and cost almost nothing to collect, so a heap that consists of them can do with less headroom.
const (
	headroomBytesMin = 32 << 20
	headroomPerScan  = 3 // more bytes of headroom for each byte that the collector has to scan
	gcPercentStep    = 10
)

// TuneGC adapts the garbage collector's headroom to the heap after every collection. It does nothing if GOGC is set.
func TuneGC() {
	if os.Getenv("GOGC") == "" {
		retuneGC(100)
	}
}

// limitDerived is set if the runtime's memory limit comes from LimitGC, and not from the operator.
var limitDerived atomic.Bool

// LimitGC makes the garbage collector keep to MemoryBudget, since Go does not read a cgroup's limit. It does nothing if GOMEMLIMIT is set.
func LimitGC() {
	if bytes := MemoryBudget(); bytes > 0 && os.Getenv("GOMEMLIMIT") == "" {
		limitDerived.Store(true)
		debug.SetMemoryLimit(bytes)
	}
}

// LiveBytes returns the heap that the last garbage collection has found in use plus the stacks of all goroutines, and how many collections
// there have been.
func LiveBytes() (bytes int, collections uint64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/gc/cycles/total:gc-cycles"}}
	metrics.Read(samples)
	live := samples[0].Value.Uint64() + samples[1].Value.Uint64()
	return int(min(live, math.MaxInt)), samples[2].Value.Uint64()
}

func retuneGC(current int) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}}
	metrics.Read(samples)
	percent := gcPercent(samples[0].Value.Uint64(), samples[1].Value.Uint64())
	if percent != current {
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), retuneGC, percent) // runs after the next collection
}

// gcPercent returns the GOGC value for a live heap of which scanned bytes contain pointers. It is rounded up so that it rarely changes.
func gcPercent(live, scanned uint64) int {
	percent := 100 * (headroomBytesMin + headroomPerScan*scanned) / max(live, 1)
	return int(min((percent/gcPercentStep+1)*gcPercentStep, 100))
}
