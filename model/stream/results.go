package stream

import (
	"bytes"

	"weir/model/command"
	"weir/model/rules"
	"weir/model/stream/internal/section"
	"weir/model/stream/outcomes"
	"weir/spec/ident"
)

// Results returns what became of the publishes that a process has forwarded, from its number oldest on. The report is valid until the next
// entry is applied.
func (m *Machine) Results(server ident.Server, boot, oldest uint64) outcomes.Report {
	return m.results.Report(server, boot, oldest, m.loaded, m.applied)
}

// SavesSameResults reports whether the checkpoints of two machines would hold the same results. It exists for the simulator, because the
// digest leaves the results out.
func (m *Machine) SavesSameResults(other *Machine) bool {
	own, _ := m.AppendSection(nil, section.Results)
	others, _ := other.AppendSection(nil, section.Results)
	return bytes.Equal(own, others)
}

// Loaded returns the index of the checkpoint or snapshot that this replica has loaded, or 0. It has applied all later entries itself.
func (m *Machine) Loaded() uint64 { return m.loaded }

// forwarded applies a Forwarded command.
func (m *Machine) forwarded(c *command.Command) {
	m.results.Note(c.Payload, m.entry.Out.Effects, m.applied, m.clock)
	if m.Buggify().At("forget-results", 50, m.applied) {
		m.results.Forget()
	}
	m.markResults()
	m.entry.Result()
}

// savesResults reports whether a checkpoint has the section with the results of forwarded publishes.
func (m *Machine) savesResults() bool { return m.version.Has(rules.ResultsSaved) && !m.results.Empty() }

// markResults has the next checkpoint save the results, if it may.
func (m *Machine) markResults() {
	if m.savesResults() {
		m.dirty.Add(section.Results)
	}
}
