package plan

import "testing"

func TestOnlyBrokenRoutesLetTwoWrongClocksOfFivePrevail(t *testing.T) {
	for _, test := range []struct {
		name   string
		clocks []int64
		faults []Fault
		resets uint64
		agree  bool
	}{
		{name: "one wrong clock", clocks: []int64{0, 90_000}, resets: 2, agree: true},
		{name: "two ahead, and no route breaks", clocks: []int64{0, 90_000, 3_600_000}, agree: true},
		{name: "one ahead and one behind", clocks: []int64{0, -90_000, 3_600_000}, resets: 2, agree: true},
		{name: "two ahead", clocks: []int64{0, 90_000, 3_600_000}, resets: 2},
		{name: "two behind", clocks: []int64{0, -90_000}, faults: []Fault{{Kind: FaultClock, Nodes: 1, N: -90_000}}, resets: 2},
	} {
		p := &Plan{Nodes: 5, Cluster: Cluster{ClocksMillis: test.clocks, ResetPerMille: test.resets}, Faults: test.faults}
		if got := p.ClocksAgree(); got != test.agree {
			t.Errorf("%s: the clocks agree: %t, want %t", test.name, got, test.agree)
		}
	}
}
