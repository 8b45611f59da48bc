package crossing

import (
	"maps"
	"slices"

	"weir/model/marks"
	"weir/model/mqtt"
)

// This file keeps the filters that the other end of a leaf connection has sent. A filter is a subject pattern for which
// that end wants MQTT messages, with a mqtt.Want that says who wants them.
//
// The filters decide which messages enter this system's queue for the other end. That queue is replicated, so the
// server submits the filters to it as an operation, mqtt.SetLeafFilters. Only one server of a cluster holds the queue
// at a time, and only that server may submit them.
//
// Filters may arrive before this server holds the queue, and the server may lose and regain the queue while the
// connection lasts. The other end sends each change only once, so the server keeps a copy:
//
//	what happens                         the copy has   the server submits
//	the complete list a.>, b.> arrives   a.>, b.>       nothing, because it does not hold the queue yet
//	the server gets the queue            a.>, b.>       the whole copy (CompleteArgs)
//	the change "no more b.>" arrives     a.>            only that change (ChangeArgs)
//
// Two reports of the other end travel with the filters, and are submitted with them: how far it has received our
// messages, and which of its streams are far behind.

// wantedByNobody is the Want that withdraws a filter.
const wantedByNobody mqtt.Want = 0

// IncomingFilters holds the filters that the other end has sent. The zero value is ready to use.
type IncomingFilters struct {
	// filters is nil until the other end has sent a complete list.
	filters map[string]mqtt.Want
	// receivedPositions is the other end's report of the last messages that it has committed from our queue. The queue
	// learns from it whether the other end has lost data. It is nil once the queue has applied the report.
	receivedPositions *marks.List
	// slowStreams names, for operators, the streams at the other end that are far behind.
	slowStreams string
	// outdated is set from MarkOutdated until the other end sends a complete list again.
	outdated bool
}

// MarkOutdated says that the other end now sends its filters over a different connection, as when another server of its
// cluster has taken over. The queue gets newer filters from there, so this copy must not be submitted any more.
func (in *IncomingFilters) MarkOutdated() { in.outdated = true }

// Apply applies a FiltersFrame. It fails if the other end exceeds the bounds, or sends a change before any
// complete list.
func (in *IncomingFilters) Apply(f *Frame) error {
	if f.IsCompleteList {
		in.filters, in.outdated = map[string]mqtt.Want{}, false
	}
	if in.filters == nil {
		return ErrMalformed
	}

	if f.ReceivedPositions != nil { // most frames have no such report, and leave the last one in force
		in.receivedPositions = f.ReceivedPositions
	}
	in.slowStreams = f.SlowStreams
	for _, filter := range f.Filters {
		if filter.Want == wantedByNobody {
			delete(in.filters, filter.Pattern)
		} else {
			in.filters[filter.Pattern] = filter.Want
		}
	}
	if in.exceedsBounds() {
		return ErrMalformed
	}
	return nil
}

// exceedsBounds reports whether the other end has sent more filters than the protocol allows.
func (in *IncomingFilters) exceedsBounds() bool {
	bytes := 0
	for pattern := range in.filters { // order-free: a sum does not depend on the order
		bytes += len(pattern)
	}
	return len(in.filters) > FiltersMax || bytes > FilterBytesMax
}

// ChangeArgs returns the arguments of the operation mqtt.SetLeafFilters, which gives filters to the queue. They cover
// the frame f, which has just been applied. The result is nil if there are no current filters.
func (in *IncomingFilters) ChangeArgs(f *Frame) *mqtt.LeafArgs {
	if !in.isCurrent() {
		return nil
	}
	return &mqtt.LeafArgs{
		Filters:           f.Filters,
		IsCompleteList:    f.IsCompleteList,
		ReceivedPositions: in.receivedPositions,
		SlowStreams:       in.slowStreams,
	}
}

// CompleteArgs is like ChangeArgs, but covers all filters, which then replace those in the queue.
func (in *IncomingFilters) CompleteArgs() *mqtt.LeafArgs {
	if !in.isCurrent() {
		return nil
	}
	args := &mqtt.LeafArgs{IsCompleteList: true, ReceivedPositions: in.receivedPositions, SlowStreams: in.slowStreams}
	for _, pattern := range slices.Sorted(maps.Keys(in.filters)) {
		args.Filters = append(args.Filters, mqtt.LinkFilter{Pattern: pattern, Want: in.filters[pattern]})
	}
	return args
}

// isCurrent reports whether a complete list has come, and is not outdated.
func (in *IncomingFilters) isCurrent() bool { return in.filters != nil && !in.outdated }

// Recorded forgets the report in receivedPositions once the queue has applied it. args is a result of ChangeArgs or
// CompleteArgs whose operation has been applied.
//
// A report must not be submitted again later. It would lack the messages that have been acknowledged since, and the
// queue would conclude that the other end has lost them.
func (in *IncomingFilters) Recorded(args *mqtt.LeafArgs) {
	recorded, latest := args.ReceivedPositions, in.receivedPositions
	if recorded == nil || latest == nil {
		return
	}
	// A newer report may have arrived while the operation was pending, and has to be kept. Sum is a hash of a report.
	if recorded.Sum() == latest.Sum() {
		in.receivedPositions = nil
	}
}
