package invariant

import "weir/node/event"

// FetchedBytes returns how many bytes of message blocks a machine has received in snapshots, over all its incarnations.
func (ch *Checker) FetchedBytes(node int) int { return ch.machines[node].fetchedBytes }

func (m *Monitor) countFetched(batch []event.Op) {
	for i := range batch {
		if op := &batch[i]; op.Kind == event.StagePart && op.Snapshot.Part != event.SectionsPart {
			m.fetchedBytes += len(op.Snapshot.Data)
		}
	}
}
