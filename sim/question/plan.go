package question

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"weir/node/engine"
	"weir/sim/internal/keyed"
	"weir/sim/internal/plan"
)

// Setup is the time that servers get to form a cluster and create the streams. The clock of a question begins at the first multiple of it at
// which all streams are served.
const Setup = 10 * time.Second

// SetupTimeout ends a set-up that is stuck. On the slowest network and disks, each stream and consumer takes several seconds.
const SetupTimeout = 10 * time.Minute

// Plan returns the run of a seed. It holds the question as text, with the seed's random faults written out.
func (q *Question) Plan(seed uint64) *plan.Plan {
	p := &plan.Plan{
		V: plan.Version, Seed: seed, Tie: "fifo", Nodes: q.Servers, HealMillis: (Setup + q.Duration).Milliseconds(),
		Cluster: plan.Cluster{
			TickMillis: engine.TickNanosDefault / int64(ms), ElectionTicks: engine.ElectionTicksDefault,
			Ordered: true, ReadLease: q.ReadLease, LazyMillis: q.SyncInterval.Milliseconds(),
		},
		Disk:      plan.Disk{WorkMeanMicros: q.SyncTime.Microseconds(), SectorBytes: 4096},
		Scenarios: []plan.Scenario{{Name: plan.Application, Alone: true, Text: q.withRandomFaults(seed).String()}},
	}
	p.Cluster.LatencyMinMicros, p.Cluster.LatencyMeanMicros = jitter(q.Latency)
	p.Net.LatencyMinMicros, p.Net.LatencyMeanMicros = jitter(q.ClientLatency)
	p.Disk.SyncMinMicros, p.Disk.SyncMeanMicros = jitter(q.SyncTime)
	return p
}

// jitter divides a mean delay into a fixed part and the mean of an exponential part, in microseconds.
func jitter(mean time.Duration) (fixed, random int64) {
	random = mean.Microseconds() / 5
	return mean.Microseconds() - random, random
}

// Of returns the question of a plan, or nil if it has no valid one.
func Of(p *plan.Plan) *Question {
	s := p.Scenario(plan.Application)
	if s == nil {
		return nil
	}
	q, err := Parse([]byte(s.Text))
	if err != nil {
		return nil
	}
	return q
}

func (q *Question) withRandomFaults(seed uint64) *Question {
	kinds := []string{PowerCut, Kill, Restart, Pause, SlowDisk, Disconnect}
	if q.Servers > 1 {
		kinds = append(kinds, Partition, SlowNetwork)
	}

	drawn, r, millis := q.clone(), keyed.Key(seed).Rand("random faults"), int(q.Duration/ms)
	drawn.RandomFaults = 0
	for range q.RandomFaults {
		f := Fault{Kind: keyed.Pick(r, kinds...), Targets: []string{strconv.Itoa(r.Between(1, q.Servers))}}
		f.At = time.Duration(r.Below(millis*3/4)) * ms
		f.For = min(time.Duration(r.LogBetween(100, 5000))*ms, q.Duration-f.At)
		f.By = time.Duration(r.LogBetween(10, 500)) * ms
		drawn.Faults = append(drawn.Faults, f)
	}
	return drawn
}

// String returns the question as a file, without the settings that have their defaults.
func (q *Question) String() string {
	lines, heading := changed(q.settings()), ""
	add := func(list string, settings []setting) {
		if list != heading {
			lines, heading = append(lines, list+":"), list
		}
		lines = append(lines, fmt.Sprintf("  - {%s}", strings.Join(changed(settings), ", ")))
	}

	for _, s := range q.Streams {
		add(map[bool]string{false: "streams", true: "buckets"}[s.Bucket], s.settings())
	}
	for _, c := range q.Clients {
		add("clients", c.settings(q.Servers))
	}
	for _, f := range q.Faults {
		add("faults", f.settings(q.Servers))
	}
	return strings.Join(lines, "\n") + "\n"
}

func changed(settings []setting) (pairs []string) {
	for _, s := range settings {
		if text := s.get(); text != s.initial {
			pairs = append(pairs, s.key+": "+text)
		}
	}
	return pairs
}
