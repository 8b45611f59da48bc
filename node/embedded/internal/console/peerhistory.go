package console

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// unknownValue stands in a Plot for a time at which the server did not answer. No measure is negative.
const unknownValue = -1

// peerHistory holds copies of the other servers' plots. A server's own history ends with its process, which is just when an operator opens
// the console to see it. The zero value is empty.
type peerHistory struct {
	mu    sync.Mutex
	lines map[line][]float32
	// consoles has the links to the servers that have lines. In a partition, a browser may reach a server that this one cannot.
	consoles map[string]string
}

// line identifies a Plot of a server.
type line struct{ server, measure string }

// record extends every line by RecordEvery, with the last value of its plot in newest, or else with unknownValue. It takes over consoles,
// which has the links to the servers that have answered.
func (h *peerHistory) record(newest []Plot, consoles map[string]string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	const valuesMax = int(remembered / RecordEvery)
	lines := map[line][]float32{}
	for of, values := range h.lines {
		if len(values) == valuesMax {
			values = values[1:]
		}
		lines[of] = append(values, unknownValue)
	}
	for _, p := range newest {
		if len(p.Values) == 0 {
			continue
		}
		of := line{p.Server, p.Measure}
		earlier := lines[of][:max(len(lines[of])-1, 0)]
		lines[of] = append(earlier, p.Values[len(p.Values)-1])
	}

	maps.DeleteFunc(lines, func(_ line, values []float32) bool { return slices.Max(values) == unknownValue })
	for of := range lines {
		if _, answered := consoles[of.server]; !answered {
			consoles[of.server] = h.consoles[of.server]
		}
	}
	h.lines, h.consoles = lines, consoles
}

// link gives the last known link to each server that has none.
func (h *peerHistory) link(servers []Server) {
	h.mu.Lock()
	defer h.mu.Unlock()

	for i, s := range servers {
		servers[i].Console = cmp.Or(s.Console, h.consoles[s.Name])
	}
}

// complete adds to the reported plots the lines of servers that sent none, and the time before the restart of those that did. A server's
// name restricts it to that server.
func (h *peerHistory) complete(plots []Plot, server string) []Plot {
	h.mu.Lock()
	defer h.mu.Unlock()

	for of, copied := range h.lines {
		if !within(server, of.server) {
			continue
		}
		i := slices.IndexFunc(plots, func(p Plot) bool { return line{p.Server, p.Measure} == of })
		if i < 0 {
			plots = append(plots, Plot{of.measure, of.server, withUnknownPresent(copied)})
		} else if forgotten := len(copied) - len(plots[i].Values); forgotten > 0 {
			plots[i].Values = slices.Concat(copied[:forgotten], plots[i].Values)
		}
	}
	slices.SortStableFunc(plots, func(a, b Plot) int { return cmp.Compare(a.Server, b.Server) })
	return plots
}

// withUnknownPresent returns a copy of the values that does not pass the last one off as current.
func withUnknownPresent(values []float32) []float32 {
	values = slices.Clone(values)
	if n := len(values); n > 0 && values[n-1] != unknownValue {
		values = append(values, unknownValue)
	}
	return values
}
