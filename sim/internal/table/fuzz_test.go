package table

import (
	"testing"

	"weir/sim/internal/plan"
)

// Shrinking and saving encode a plan again, so whatever Decode accepts has to stay valid through that.
func FuzzDecode(f *testing.F) {
	for _, nodes := range []int{1, 3} {
		p := Generate(1, plan.Options{Nodes: nodes})
		p.Ops = p.Ops[:min(len(p.Ops), 3)] // The fuzzer makes little progress on long inputs.
		f.Add(p.Encode())
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := Decode(data)
		if err != nil {
			return
		}
		if _, err := Decode(p.Encode()); err != nil {
			t.Errorf("%v, in:\n%s", err, p.Encode())
		}
	})
}
