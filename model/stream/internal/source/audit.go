package source

import "weir/spec/assert"

// Audit asserts that the histories are well formed.
func (t *Sources) Audit() {
	for i := range t.list {
		h := &t.list[i].history
		assert.True(ParseLineage(string(h.lineage)) == h.lineage, "the lineage of a source can be read back")

		for _, s := range h.spans {
			ascends := s.first.seq <= s.last.seq && s.first.time <= s.last.time
			assert.True(s.vague() || ascends, "sequences and timestamps do not decrease in a span", s.first.seq, s.last.seq)
			assert.True(h.retired == 0 || s.retired != 0, "the spans of a retired source are retired", h.retired)
		}
	}
}
