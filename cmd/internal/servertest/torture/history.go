//go:build unix

package torture

import (
	"bufio"
	"encoding/json"
	"errors"
	"os"

	"weir/cmd/internal/servertest/judge"
	"weir/linearizability/history"
	"weir/sim/workload"
	"weir/sim/world"
)

// writeHistory writes findings, faults, operations, deliveries, acks and read-backs, one JSON object per line. Programs read this file,
// so its form stays. Times count from the simulator's epoch, and the first line says when the run began.
func (t *Report) writeHistory(r *run, path string) (err error) {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(file)
	defer func() { err = errors.Join(err, out.Flush(), file.Close()) }()

	// put writes an item, after it has moved the given times of the log in it to the clock of the file.
	lines, start := json.NewEncoder(out), r.log.Base.UnixNano()-world.Epoch
	put := func(what string, item any, times ...*int64) {
		for _, at := range times {
			if *at != history.Never {
				*at += start
			}
		}
		if err == nil {
			err = lines.Encode(map[string]any{what: item})
		}
	}

	put("start", start)
	for _, finding := range t.Findings {
		put("finding", finding)
	}
	for _, fault := range r.faults {
		put("fault", &fault, &fault.From, &fault.To)
	}

	seen := judge.Observations(r.log.Ops(), consumers)
	for _, op := range seen.History.Records {
		put("operation", &op, &op.Call, &op.Return)
	}
	for _, delivery := range seen.Deliveries {
		put("delivery", &delivery, &delivery.Asked, &delivery.At)
	}
	for _, ack := range seen.Acks {
		put("ack", &ack, &ack.Call, &ack.Return)
	}
	for name, final := range r.finals {
		put("final "+name, workload.Final{Final: final.Final, First: final.First, Count: final.Count})
	}
	return err
}
