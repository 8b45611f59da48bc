package invariant

import (
	"testing"

	"weir/disk/checkpoint"
	"weir/model/command"
	"weir/model/effect"
	"weir/model/jsapi"
	"weir/model/meta"
	"weir/model/rules"
	"weir/model/stream"
	"weir/node/replica"
	"weir/spec/ident"
	"weir/transport/peerwire"
)

func TestPreviousReleaseReadsCheckpointsUntilTheRaise(t *testing.T) {
	raise := command.Append(command.AppendHeader(nil, 1, 1), new(command.RaiseVersionArgs{To: rules.Latest}.Command()))
	machines := map[ident.Group]replica.Machine{
		CatalogGroup: meta.New(), meta.FirstGroup: stream.New(stream.Options{Name: "S", Config: &jsapi.StreamConfig{Name: "S"}}),
	}
	for _, group := range []ident.Group{CatalogGroup, meta.FirstGroup} {
		m := machines[group]
		for i, entry := range [][]byte{nil, raise} {
			m.Apply(uint64(i+1), entry, new(effect.List))
			var sections []checkpoint.Section
			for _, id := range m.DirtySections(nil) {
				data, _ := m.AppendSection(nil, id)
				sections = append(sections, checkpoint.Section{ID: id, Data: data})
			}
			inEntry, _ := tooNewBatch(entry)
			inState := tooNewSections(group, sections)
			if raised := entry != nil; len(sections) == 0 || (inEntry != "") != raised || (inState != "") != raised {
				t.Errorf("group %d, raised %t: too new are %q and, of %d sections, %q", group, raised, inEntry, len(sections), inState)
			}
		}
	}
}

func TestPreviousReleaseKnowsNoNewFrames(t *testing.T) {
	raise := command.Append(nil, new(command.RaiseVersionArgs{To: rules.Latest}.Command()))
	for _, c := range []struct {
		frame  peerwire.Frame
		tooNew bool
	}{
		{peerwire.Frame{Kind: peerwire.Response}, false},
		{peerwire.Frame{Kind: peerwire.Response, Token: 1}, false},
		{peerwire.Frame{Kind: peerwire.TipAnswer + 1}, true},
		{peerwire.Frame{Kind: peerwire.Propose, Payload: command.Append(nil, new(meta.Form()))}, false},
		{peerwire.Frame{Kind: peerwire.Propose, Payload: raise}, true},
		{peerwire.Frame{Kind: peerwire.Request, Confirmation: []byte{2, 1}}, false},
	} {
		if what := tooNewFrame(&c.frame); (what != "") != c.tooNew {
			t.Errorf("%v with %d bytes: too new is %q", c.frame.Kind, len(c.frame.Payload), what)
		}
	}
}
