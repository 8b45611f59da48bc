package world

import "weir/disk/memfs"

const afterRareCondition moment = "after a rare condition of its storage"

// CutAfterRareConditions adds a trial power cut after each batch of disk operations during which the counter changes. The counting build
// of `make unreached` raises the counter when a rare condition fires. The run and its other trials stay as they are without the counter.
func CutAfterRareConditions(w *World, counter *uint64) { w.rareCounter = counter }

func (w *World) rareFirings() uint64 {
	if w.rareCounter == nil {
		return 0
	}
	return *w.rareCounter
}

// tryRareCut tries a cut that loses everything that is not synced, if rareFirings has changed from an earlier value.
func (m *machine) tryRareCut(earlier uint64) {
	if m.w.rareFirings() != earlier && !m.w.skipTrials && m.canKeepPromises() {
		m.reportTrial(afterRareCondition, m.trial().Cut(m.trials.promises, memfs.LoseAll))
	}
}
