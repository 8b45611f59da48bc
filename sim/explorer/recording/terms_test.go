package recording

import (
	"reflect"
	"testing"
)

func TestSkippedTermsAreRenumberedInTheirOrder(t *testing.T) {
	r := &Recording{
		States:   States{Term: []uint64{1, 1767225614, 3}},
		Messages: Messages{Term: []uint64{0, 1767225601}},
		Logs:     Logs{Terms: [][]uint64{{3, 1767225614}}},
		Texts:    []string{"votes yes in term 1767225601", "heartbeat (term 3)", "message 1767225614"},
		Findings: []Finding{{Text: "two leaders in term 1767225614"}},
	}
	want := &Recording{
		States:     States{Term: []uint64{1, 5, 3}},
		Messages:   Messages{Term: []uint64{0, 4}},
		Logs:       Logs{Terms: [][]uint64{{3, 5}}},
		Texts:      []string{"votes yes in term 4*", "heartbeat (term 3)", "message 1767225614"},
		Findings:   []Finding{{Text: "two leaders in term 5*"}},
		Renumbered: &Renumbering{First: 4, Real: []uint64{1767225601, 1767225614}},
	}

	r.renumberTerms()
	if !reflect.DeepEqual(r, want) {
		t.Errorf("got  %s\nwant %s", r.Encode(), want.Encode())
	}
}
