package collector

import (
	"fmt"
	"time"

	"weir/node/event"
	"weir/node/monitor"
)

// No estimate covers all that can fill a server: long subjects, filters, connections, MQTT sessions. So the host measures the heap. What
// remains without the caches and queues is the retained memory, which the server cannot give up. The warning about it has to come while the
// server can still restart, which takes about a third more for the checkpoints that it reads.

const (
	// shortPercent is the part of the memory limit from which the retained memory is a problem. Under load, caches and queues need the rest.
	shortPercent = 60
	// The problem ends once the retained memory has been below relievedPercent for reliefTime. A checkpoint or a snapshot adds to it for a
	// moment, and must not turn the warning on and off.
	relievedPercent = 50
	reliefTime      = 15 * time.Second
)

// MemoryPressure is what the measurements of the heap have shown.
type MemoryPressure uint8

// The degrees of pressure.
const (
	// MemorySufficient also stands for a server without a memory limit, or without a measurement.
	MemorySufficient MemoryPressure = iota
	// MemorySuspected follows one high measurement. It proves little, because the queues may have drained between the collection and the
	// report. The host should measure again soon.
	MemorySuspected
	// MemoryShort is the problem memory_short.
	MemoryShort
)

// String names the degree.
func (p MemoryPressure) String() string { return [...]string{"sufficient", "suspected", "short"}[p] }

// heapState is what the collector knows of the heap.
type heapState struct {
	pressure MemoryPressure
	retained int64 // bytes, at the last measurement
	highAt   int64 // monotonic time of the last measurement above relievedPercent
}

// MemoryPressure returns what the measurements have shown so far.
func (v *Collector) MemoryPressure() MemoryPressure { return v.heap.pressure }

// HeapMeasured handles the input of that name, and logs when memory becomes short and when that is over.
func (v *Collector) HeapMeasured(live int64) {
	limit, heap := int64(v.step.Budget), &v.heap
	if limit <= 0 {
		return
	}

	var buffers int64
	for _, part := range v.env.Buffers() {
		buffers += part.Bytes
	}
	// Queues can outgrow their shares, for example while a stream has no leader. What they take beyond is as dangerous as an index.
	buffers = min(buffers, limit*(100-shortPercent)/100)
	heap.retained = max(live-buffers, 0)
	if heap.retained > limit*relievedPercent/100 {
		heap.highAt = v.step.Mono
	}

	switch high := heap.retained > limit*shortPercent/100; {
	case heap.pressure == MemoryShort:
		if time.Duration(v.step.Mono-heap.highAt) >= reliefTime {
			heap.pressure = MemorySufficient
			v.step.Log(event.Info, fmt.Sprintf("Memory is no longer short: the server needs about %d of its %d MiB", heap.retained>>20, limit>>20))
		}
	case !high:
		heap.pressure = MemorySufficient
	case heap.pressure == MemorySufficient:
		heap.pressure = MemorySuspected
	default:
		heap.pressure = MemoryShort
		streams, _ := (&survey{Collector: v}).residents()
		const kind = monitor.ProblemMemoryShort
		v.step.Log(event.Warn, fmt.Sprintf("Memory is running out (%s): %s. %s", kind, v.shortage(heap.retained, streams), kind.Remedy()))
	}
}

// shortage says how many bytes the server needs, and what for.
func (v *Collector) shortage(bytes int64, streams []resident) string {
	text := fmt.Sprintf("the server needs about %d of its %d MiB without caches and queues; open connections: %d",
		bytes>>20, v.step.Budget>>20, v.closed.opened-v.closed.ended)
	if len(streams) == 0 {
		return text
	}
	if account := largestUnlimited(streams); account != "" {
		text += "; the account with the most memory that its limits do not bound: " + account
	}
	return text + "; the largest streams, as estimated from their counts: " + largestStreams(streams)
}

// checkMemory reports a server that has too little of its memory limit left.
func (d *diagnosis) checkMemory() {
	limit := int64(d.step.Budget)
	if limit <= 0 {
		return
	}
	// A measurement waits for the next garbage collection, and a memory stream can grow a lot before that. The estimate follows at once.
	streams, estimate := d.residents()
	if d.heap.pressure != MemoryShort && estimate.bytes() <= limit*shortPercent/100 {
		return
	}

	d.add(monitor.Problem{
		Kind: monitor.ProblemMemoryShort, Server: d.env.Self().Server.Name,
		What:   "memory is running out: " + d.shortage(max(d.heap.retained, estimate.bytes()), streams),
		Remedy: monitor.ProblemMemoryShort.Remedy(), Command: "nats stream report",
	})
}
